//! A plain write that gains unique values of edges, or of memories in a space of several partitions (ADR 0055).
//!
//! ```text
//! turned back with its claims -> reserve them in its partition -> enter them in the directory, if that is open
//! -> ask all partitions -> write with their verdicts
//! ```
//!
//! What must hold: every partition is asked after the reservation, and the verdicts count only while that lasts. So of two
//! writers of one value, at least one meets the other's lock or memory.

use std::collections::BTreeMap;
use std::time::Duration;

use engram_cluster::control::PartitionRecord;
use engram_cluster::routing::{Deadline, Pauses, Refusal, WriteError};
use engram_core::command::{Applied, InternalCommand, OpOutcome, PartitionCommand, Write};
use engram_core::keys::decode;
use engram_core::partition::{Claim, ClaimAnswer, Lock, Partition, ReadError};
use engram_core::transaction::{ClaimVerdict, Claimed, Prepare, TransactionId};
use engram_core::types::HashSlot;

use super::Base;
use super::directory::digests_in;
use super::failure::Failure;
use super::partition_read::PartitionRead;
use super::reads::linearizable;
use super::views::unavailable;
use super::writes::write_of;

/// How long a write waits before it asks again about a lock on its unique values.
const CLAIM_PAUSE_MAX: Duration = Duration::from_millis(100);

/// Claims, and their reservation.
#[derive(Clone, serde::Serialize, serde::Deserialize)]
pub(crate) struct ClaimsQuery(Vec<Claim>, TransactionId);

impl PartitionRead for ClaimsQuery {
    fn answer(&self, partition: &Partition) -> Result<ClaimAnswer, Refusal> {
        Ok(partition
            .answer_claims(&self.0, self.1)
            .map_err(ReadError::from)?)
    }

    /// It reports the locks. Two writers would otherwise wait for each other.
    fn awaits(&self, _: &Lock) -> bool {
        false
    }
}

/// The encoded claims with which a partition has turned a write back.
pub(super) fn claims_in(applied: &Applied) -> Option<Vec<u8>> {
    match &applied.outcomes.first()?.1 {
        OpOutcome::Unclaimed(claims) => Some(claims.clone()),
        _ => None,
    }
}

/// How asking the partitions under one reservation has ended.
enum Asked {
    Settled(Vec<ClaimVerdict>),
    /// This partition has answered with an older lock.
    GivesWay(PartitionRecord, ClaimAnswer),
    Unsettled,
}

/// The claims of one write, through all its attempts.
struct Claimant<'a> {
    base: &'a Base,
    place: PartitionRecord,
    /// By their digests.
    claims: BTreeMap<u128, Claim>,
    age: u64,
    /// An earlier attempt got no answer, and may still apply.
    may_be_applied: bool,
    deadline: Deadline,
}

impl Base {
    /// Applies a write that its partition has answered with `applied`, which lists claims.
    pub(super) async fn write_claimed(
        &self,
        place: PartitionRecord,
        write: &mut Write,
        mut applied: Applied,
        deadline: Deadline,
    ) -> Result<Applied, WriteError> {
        let mut claimant = Claimant {
            base: self,
            place,
            claims: BTreeMap::new(),
            age: self.router().seams().clock.wall_millis(),
            may_be_applied: write.retried,
            deadline,
        };
        // It comes back again if the reservation has lapsed, or if a record or the schema has changed meanwhile.
        while let Some(encoded) = claims_in(&applied) {
            let claims = decode::<Vec<Claim>>(&encoded).map_err(|it| claimant.error(&it))?;
            claimant
                .claims
                .extend(claims.into_iter().map(|it| (it.digest(), it)));
            let settled = claimant.settle().await;
            let (reservation, verdicts) = settled.map_err(|it| claimant.error(&it))?;
            let claimed = Box::new(Claimed {
                reservation,
                verdicts,
                write: write.clone(),
            });
            let mut command = PartitionCommand::from(InternalCommand::Claimed(claimed));
            let result = Box::pin(self.router().pursue(place, &mut command, deadline)).await;
            write.retried |= command.write().is_some_and(|it| it.retried);
            if !result.as_ref().is_ok_and(|it| claims_in(it).is_none()) {
                claimant.release(reservation).await;
            }
            applied = result.map_err(|error| match claimant.may_be_applied {
                true => claimant.error(&error),
                false => error,
            })?;
            claimant.may_be_applied = write.retried;
        }
        Ok(applied)
    }
}

impl Claimant<'_> {
    fn error(&self, cause: &dyn std::fmt::Display) -> WriteError {
        let (partition, leader) = (self.place.id, None);
        let cause = format!("its unique values could not be checked in all partitions: {cause}");
        match self.may_be_applied {
            true => WriteError::Unknown {
                partition,
                waited: Default::default(),
                cause,
                leader,
            },
            false => WriteError::NotApplied {
                partition,
                cause,
                leader,
            },
        }
    }

    /// If this fails, the leader releases the reservation later.
    async fn release(&self, id: TransactionId) {
        let abort = InternalCommand::Decide { id, commit: false };
        drop(self.propose(abort).await);
    }

    async fn propose(&self, command: InternalCommand) -> Result<Applied, WriteError> {
        let command = PartitionCommand::from(command);
        Box::pin(
            self.base
                .router()
                .command(self.place, command, self.deadline),
        )
        .await
    }

    /// Reserves the claims and gets a verdict on each. At the deadline, the next proposal fails.
    async fn settle(&self) -> Result<(TransactionId, Vec<ClaimVerdict>), Failure> {
        let (seams, mut pauses) = (self.base.seams(), Pauses::default());
        loop {
            if let Some(id) = self.reserve().await? {
                let asked = match self.ask(id).await {
                    Ok(Asked::Settled(verdicts)) => return Ok((id, verdicts)),
                    asked => asked,
                };
                self.release(id).await;
                if let Asked::GivesWay(place, lock) = asked? {
                    self.outwait(id, place, &lock).await;
                    continue;
                }
            }
            pauses.pause(seams, self.deadline).await;
        }
    }

    fn query(&self, id: TransactionId) -> ClaimsQuery {
        ClaimsQuery(self.claims.values().cloned().collect(), id)
    }

    async fn pause(&self, pauses: &mut Pauses) {
        let seams = self.base.seams();
        seams
            .clock
            .sleep(pauses.next(seams).min(CLAIM_PAUSE_MAX))
            .await;
    }

    /// Waits while a partition reports an older lock. Reserving again meanwhile would keep its holder waiting.
    async fn outwait(&self, id: TransactionId, place: PartitionRecord, lock: &ClaimAnswer) {
        let (router, mut pauses) = (self.base.router(), Pauses::default());
        let map = router.map();
        let Some((space, _)) = map.partition(place.id) else {
            return;
        };
        let reading = linearizable(space, self.deadline);
        while !self.deadline.has_passed(router.seams()) {
            self.pause(&mut pauses).await;
            let part = self.base.read_one(&reading, place, self.query(id)).await;
            if !part.is_ok_and(|it| it.answer == *lock) {
                return;
            }
        }
    }

    async fn enter(&self, reserved: &Applied) -> Result<(), Refusal> {
        if digests_in(reserved)?.is_none() {
            return Ok(());
        }
        let of_nodes = self.claims.iter().filter(|it| !it.1.is_on_edges());
        let entries = Vec::from_iter(of_nodes.map(|it| (*it.0, self.place.id)));
        (self.base.enter_gains(self.place, entries, self.deadline)).await
    }

    /// `None` if the partition takes no locks at the moment, or the home of a value takes no entry.
    async fn reserve(&self) -> Result<Option<TransactionId>, Failure> {
        let write = write_of(self.base.requester(None)?, Vec::new());
        let id = TransactionId::of(&write);
        let prepare = Prepare {
            age: self.age,
            home: HashSlot(self.place.slots.start),
            others: Vec::new(),
            reserved: Claim::reserved(self.claims.values()),
            edges: Vec::new(),
            write,
        };
        let applied = self
            .propose(InternalCommand::Prepare(Box::new(prepare)))
            .await?;
        if applied
            .outcomes
            .first()
            .is_some_and(|it| it.1 == OpOutcome::DONE)
        {
            let Err(refusal) = self.enter(&applied).await else {
                return Ok(Some(id));
            };
            self.release(id).await;
            let map = self.base.router().map();
            return match map.partition(self.place.id) {
                Some((space, _)) if self.base.router().lacks_a_partition(space) => {
                    Err(unavailable(self.place.id, refusal.to_string()))
                }
                _ => Ok(None),
            };
        }
        self.base
            .router()
            .await_admission(&[self.place], self.deadline)
            .await;
        Ok(None)
    }

    /// Waits for younger locks. A partition that has answered is not asked again: whoever locks a value there later
    /// meets the reservation.
    async fn ask(&self, id: TransactionId) -> Result<Asked, Failure> {
        let (router, mut pauses) = (self.base.router(), Pauses::default());
        let map = router.map();
        let Some((space, _)) = map.partition(self.place.id) else {
            return Ok(Asked::Unsettled);
        };
        let reading = linearizable(space, self.deadline);
        let (mut pending, mut holders) = (space.partitions.clone(), BTreeMap::new());
        while !self.deadline.has_passed(router.seams()) {
            let reads = Vec::from_iter(pending.iter().map(|it| (*it, self.query(id))));
            let answers = self
                .base
                .read_each(&reading, reads, &mut Default::default())
                .await;
            if answers.is_err() && self.base.was_split(space) {
                break;
            }
            for (place, answer) in std::mem::take(&mut pending).into_iter().zip(answers?) {
                match answer {
                    ClaimAnswer::Taken(taken) => {
                        holders.extend(taken.into_iter().map(|it| (it.claim, it.holder)));
                    }
                    ClaimAnswer::Locked(age, other) if (self.age, id) < (age, other) => {
                        pending.push(place)
                    }
                    ClaimAnswer::Locked(..) => return Ok(Asked::GivesWay(place, answer)),
                    ClaimAnswer::Expiring => return Ok(Asked::Unsettled),
                }
            }
            if pending.is_empty() {
                let verdicts = self.claims.keys().map(|claim| ClaimVerdict {
                    claim: *claim,
                    holder: holders.remove(claim).flatten(),
                });
                return Ok(Asked::Settled(verdicts.collect()));
            }
            self.pause(&mut pauses).await;
        }
        Ok(Asked::Unsettled)
    }
}
