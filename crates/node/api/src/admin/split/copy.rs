//! Copies a parent and its branches into their children, and puts these in its place.
//!
//! The parent's leader does it. Whoever leads next begins a new attempt, which lifts the seal and
//! outdates every command of the earlier one; or finds the parent retired, and only finishes.

use std::sync::Arc;
use std::time::Duration;

use engram_cluster::control::{
    ClusterMap, ControlCommand, PartitionRecord, SpaceRecord, SplitChange,
};
use engram_cluster::routing::transactions::Unsettled;
use engram_cluster::routing::{Refusal, WriteError};
use engram_core::command::{Applied, OpOutcome, PartitionCommand};
use engram_core::partition::{Partition, SplitPage, SplitSource, SplitSourceError};
use engram_core::split::{SplitCommand, SplitOutcome, SplitStage, SplitState};
use engram_core::storage::StorageError;
use engram_core::types::{PartitionId, SpaceId};
use futures::future::try_join_all;

use crate::WAIT_DEFAULT;
use crate::admin::AdminRoom;
use crate::base::failure::Failure;

/// The parent is sealed after a round with at most so many changed records, or after so many rounds.
const SEAL_KEYS_MAX: usize = 2_000;
const ROUNDS_MAX: u32 = 8;
/// How long a command may take. A sealed parent serves again after that.
const COMMAND_WAIT: Duration = Duration::from_secs(4);
/// Children read all their records when they open. They get the time that this rate takes for all of them.
const OPEN_BYTES_PER_SECOND: u64 = 2 << 20;

/// Why an attempt has ended early. The next one starts by itself.
#[derive(Debug, thiserror::Error)]
pub(super) enum CopyError {
    #[error("this node no longer leads the partition, or has no replica of it")]
    NotLeader,
    #[error("a later attempt has begun")]
    Outdated,
    #[error("the space is a device of a sync; unregister it, and the split goes on")]
    Device,
    #[error(transparent)]
    Parent(#[from] Refusal),
    #[error(transparent)]
    Child(#[from] WriteError),
    #[error(transparent)]
    Source(#[from] SplitSourceError),
    #[error(transparent)]
    Storage(#[from] StorageError),
    #[error(transparent)]
    Control(#[from] Failure),
    #[error(transparent)]
    Transactions(#[from] Unsettled),
}

/// One partition of the family.
struct Member {
    parent: Arc<Partition>,
    children: Vec<PartitionRecord>,
    /// Pages that each child has taken.
    pages: Vec<u64>,
}

/// The split of one parent.
pub(super) struct Copying {
    services: AdminRoom,
    space: SpaceId,
    place: PartitionRecord,
    /// The root first, and each branch behind its parent.
    members: Vec<Member>,
}

fn outcome_of(applied: &Applied) -> Result<SplitState, Option<SplitState>> {
    match applied.outcomes.first() {
        Some((_, OpOutcome::Split(SplitOutcome::Done(state)))) => Ok(*state),
        Some((_, OpOutcome::Split(SplitOutcome::Outdated(state)))) => Err(Some(*state)),
        _ => Err(None),
    }
}

impl Copying {
    /// `None` unless this node has a replica of each member.
    pub fn of(
        services: &AdminRoom,
        map: &ClusterMap,
        root: &SpaceRecord,
        place: PartitionRecord,
    ) -> Option<Self> {
        let member = |space: &SpaceRecord| {
            let id = space.partitions_within(place.slots).next()?.id;
            let children = space.splits().pending.get(&id)?.clone();
            Some(Member {
                parent: services.base.router().here().partition(id)?,
                pages: vec![0; children.len()],
                children,
            })
        };
        Some(Self {
            services: services.clone(),
            space: root.config.space,
            members: map.family(root).map(member).collect::<Option<_>>()?,
            place,
        })
    }

    pub async fn run(mut self) -> Result<(), CopyError> {
        let begin = SplitCommand::Begin { attempt: None };
        let attempt = match outcome_of(&self.propose(self.place.id, begin).await?) {
            Ok(state) => {
                self.copy(state.attempt).await?;
                state.attempt
            }
            Err(Some(state)) if state.stage == SplitStage::Retired => state.attempt,
            Err(_) => return Err(CopyError::Outdated),
        };
        self.tell_parents(SplitCommand::Retire { attempt }).await?;
        let router = self.services.base.router();
        for member in &self.members {
            // The other replicas follow after the switch. A failure here is made up for then.
            if let Err(reason) = router
                .pass_overlay(member.parent.id(), &member.children)
                .await
            {
                tracing::debug!(reason, "edge changes are not passed on yet");
                break;
            }
        }
        let switch = ControlCommand::Split(self.space, SplitChange::Switch(self.place.id));
        (self.services.control(switch, router.deadline(WAIT_DEFAULT))).await?;
        metrics::counter!("engram_splits_total").increment(1);
        Ok(())
    }

    /// Leaves the parents sealed and the children complete.
    async fn copy(&mut self, attempt: u64) -> Result<(), CopyError> {
        self.tell_parents(SplitCommand::Begin {
            attempt: Some(attempt),
        })
        .await?;
        self.check_no_device()?;
        // A branch of an earlier attempt cannot open once its parent is emptied.
        for member in self.members.iter().rev() {
            let resets = member
                .children
                .iter()
                .map(|it| (*it, SplitCommand::Reset { attempt }));
            self.tell_children(resets.collect(), WAIT_DEFAULT).await?;
        }
        let parents = Vec::from_iter(self.members.iter().map(|it| Arc::clone(&it.parent)));
        let slots = self.members[0].children.iter().map(|it| it.slots).collect();
        let mut source = SplitSource::new(Arc::clone(&parents[0]), parents[1..].to_vec(), slots);
        source = self.send_round(source, attempt).await?;
        for _ in 0..ROUNDS_MAX {
            let changed = source.next_round()?;
            source = self.send_round(source, attempt).await?;
            if changed <= SEAL_KEYS_MAX {
                break;
            }
        }
        let clock = Arc::clone(&self.services.base.seams().clock);
        let sealed_at = clock.monotonic();
        Box::pin(self.seal(attempt)).await?;
        self.check_no_device()?;
        source.next_round()?;
        self.send_round(source, attempt).await?;
        self.open_children(attempt).await?;
        let sealed_for = clock.monotonic().saturating_sub(sealed_at);
        metrics::histogram!("engram_split_sealed_seconds").record(sealed_for);
        tracing::info!(partition = %self.place.id, ?sealed_for, "partition copied into its children");
        Ok(())
    }

    /// Children inherit no locks and no decisions. All members are drained first, since a sealed one answers no Decide.
    async fn seal(&self, attempt: u64) -> Result<(), CopyError> {
        let mut draining = Vec::with_capacity(self.members.len());
        for member in &self.members {
            draining.push(
                self.services
                    .base
                    .router()
                    .drain(&member.parent, COMMAND_WAIT),
            );
        }
        let _drained = try_join_all(draining).await?;
        self.tell_parents(SplitCommand::Seal { attempt }).await
    }

    async fn send_round(
        &mut self,
        mut source: SplitSource,
        attempt: u64,
    ) -> Result<SplitSource, CopyError> {
        loop {
            let router = self.services.base.router();
            if !router.here().leads(self.place.group) {
                return Err(CopyError::NotLeader);
            }
            let page;
            (page, source) = router
                .seams()
                .blocking(move || (source.next_page(), source))
                .await;
            let Some(SplitPage {
                member, records, ..
            }) = page?
            else {
                return Ok(source);
            };
            let Member {
                children, pages, ..
            } = &mut self.members[member];
            let parts = records.into_iter().zip(children.iter().zip(pages));
            let parts = parts.filter(|(records, _)| !records.is_empty());
            let fills = Vec::from_iter(parts.map(|(records, (child, pages))| {
                let page = std::mem::replace(pages, *pages + 1);
                (
                    *child,
                    SplitCommand::Fill {
                        attempt,
                        page,
                        records,
                    },
                )
            }));
            self.tell_children(fills, COMMAND_WAIT).await?;
        }
    }

    async fn open_children(&self, attempt: u64) -> Result<(), CopyError> {
        for member in &self.members {
            let (origin, fork) = (member.parent.split_origin(), member.parent.fork());
            let forked =
                fork.and_then(|fork| self.members.iter().find(|it| it.parent.id() == fork.parent));
            let opens = member.children.iter().enumerate().map(|(index, child)| {
                let forked_from = forked.map(|forked| forked.children[index].id);
                (
                    *child,
                    SplitCommand::Open {
                        attempt,
                        origin,
                        forked_from,
                    },
                )
            });
            let reading = Duration::from_secs(member.parent.status().bytes / OPEN_BYTES_PER_SECOND);
            self.tell_children(opens.collect(), COMMAND_WAIT + reading)
                .await?;
        }
        Ok(())
    }

    fn check_no_device(&self) -> Result<(), CopyError> {
        for member in &self.members {
            if member.parent.is_device()? {
                return Err(CopyError::Device);
            }
        }
        Ok(())
    }

    /// Through the replica here, which has therefore applied it on return.
    async fn propose(
        &self,
        parent: PartitionId,
        command: SplitCommand,
    ) -> Result<Applied, Refusal> {
        let here = self.services.base.router().here();
        here.propose(parent, PartitionCommand::Split(command), COMMAND_WAIT)
            .await
    }

    async fn tell_parents(&self, command: SplitCommand) -> Result<(), CopyError> {
        for member in &self.members {
            let applied = self.propose(member.parent.id(), command.clone()).await?;
            if applied
                .outcomes
                .iter()
                .any(|(_, it)| it.lock_holder().is_some())
            {
                return Err(Unsettled::Locked(member.parent.id()).into());
            }
            outcome_of(&applied).map_err(|_| CopyError::Outdated)?;
        }
        Ok(())
    }

    async fn tell_children(
        &self,
        commands: Vec<(PartitionRecord, SplitCommand)>,
        wait: Duration,
    ) -> Result<(), CopyError> {
        let router = self.services.base.router();
        let deadline = router.deadline(wait);
        let send =
            |(child, command)| router.command(child, PartitionCommand::Split(command), deadline);
        let answers = try_join_all(Vec::from_iter(commands.into_iter().map(send))).await?;
        match answers.iter().all(|applied| outcome_of(applied).is_ok()) {
            true => Ok(()),
            false => Err(CopyError::Outdated),
        }
    }
}
