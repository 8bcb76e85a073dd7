//! The gate that a leader's proposals pass, and the holds that shut it.
//!
//! A hold first turns away Prepares, so that the locks drain, and then delays the other proposals too. A Prepare cannot
//! be delayed, because its other parts may be the locks that the same hold waits for in another partition.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use engram_core::command::{InternalCommand, PartitionCommand};
use engram_core::transaction::TransactionId;
use engram_core::types::PartitionId;
use parking_lot::Mutex;
use tokio::sync::Notify;

use crate::routing::{Here, Refusal};

const STILL_HELD: &str = "its writes are paused for a snapshot or a contended statement";

/// What a proposal means to a hold.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    Prepare,
    Change,
    /// It ends or extends a lock, or changes no record.
    Exempt,
}

impl Kind {
    fn of(command: &PartitionCommand) -> Self {
        match (command, command.internal()) {
            (PartitionCommand::Split(_), _) => Self::Exempt,
            (_, Some(InternalCommand::Prepare(_))) => Self::Prepare,
            (_, Some(InternalCommand::PreparePiece(_, it))) if it.number == 0 => Self::Prepare,
            (
                _,
                None
                | Some(
                    InternalCommand::SetCodes { .. }
                    | InternalCommand::EraseVersions(_)
                    | InternalCommand::AnnounceIdProperties { .. },
                ),
            ) => Self::Change,
            (
                _,
                Some(
                    InternalCommand::Decide { .. }
                    | InternalCommand::Resolve { .. }
                    | InternalCommand::PreparePiece(..)
                    | InternalCommand::DeleteDecisions(_)
                    | InternalCommand::Directory(_)
                    | InternalCommand::Claimed(_),
                ),
            ) => Self::Exempt,
        }
    }
}

struct Terms {
    passes: Option<TransactionId>,
    delays_changes: bool,
}

#[derive(Default)]
struct Gate {
    /// Proposals that have passed and are not answered yet, by [`Kind`].
    in_flight: [usize; 3],
    holds: BTreeMap<u64, Terms>,
    changed: Option<Arc<Notify>>,
}

impl Gate {
    /// Counts the proposal as in flight, if it may pass.
    fn enter(&mut self, kind: Kind, id: Option<TransactionId>) -> bool {
        let is_open = match kind {
            Kind::Prepare => self.holds.is_empty(),
            Kind::Change => !self.holds.values().any(|hold| hold.delays_changes),
            Kind::Exempt => true,
        };
        let passes = is_open || id.is_some() && self.holds.values().any(|hold| hold.passes == id);
        self.in_flight[kind as usize] += usize::from(passes);
        passes
    }

    fn wake(&mut self) {
        if let Some(changed) = self.changed.take() {
            changed.notify_waiters();
        }
    }
}

/// Has an entry only for partitions with holds or proposals. Cheap to clone.
#[derive(Clone, Default)]
pub(super) struct Gates(Arc<Mutex<BTreeMap<PartitionId, Gate>>>);

impl Gates {
    fn with<T>(&self, partition: PartitionId, step: impl FnOnce(&mut Gate) -> T) -> T {
        let mut gates = self.0.lock();
        let gate = gates.entry(partition).or_default();
        let result = step(gate);
        if gate.holds.is_empty() && gate.in_flight == [0; 3] {
            gates.remove(&partition);
        }
        result
    }

    /// Repeats `step` whenever a hold or a proposal ends, until it succeeds. It must succeed on an idle gate.
    async fn until(&self, partition: PartitionId, step: impl Fn(&mut Gate) -> bool) {
        let subscribe = |gate: &mut Gate| {
            (!step(gate)).then(|| Arc::clone(gate.changed.get_or_insert_default()).notified_owned())
        };
        while let Some(changed) = self.with(partition, subscribe) {
            changed.await;
        }
    }

    pub(super) async fn until_open(&self, partition: PartitionId) {
        self.until(partition, |gate| gate.holds.is_empty()).await;
    }

    /// Turns away all Prepares but that of `passes`.
    pub(super) fn hold(&self, partition: PartitionId, passes: Option<TransactionId>) -> LocalHold {
        let number = self.with(partition, |gate| {
            let number = gate.holds.last_key_value().map_or(0, |(last, _)| last + 1);
            let terms = Terms {
                passes,
                delays_changes: false,
            };
            gate.holds.insert(number, terms);
            number
        });
        LocalHold {
            gates: self.clone(),
            partition,
            number,
        }
    }
}

/// Ends when it is dropped.
pub(super) struct LocalHold {
    gates: Gates,
    partition: PartitionId,
    number: u64,
}

impl LocalHold {
    async fn until_answered(&self, kind: Kind) {
        let is_answered = |gate: &mut Gate| gate.in_flight[kind as usize] == 0;
        self.gates.until(self.partition, is_answered).await;
    }

    /// After this, the partition gets no new lock.
    pub(super) async fn until_prepares_are_answered(&self) {
        self.until_answered(Kind::Prepare).await;
    }

    /// Delays further changes, and waits for those that are on their way.
    pub(super) async fn delay_changes(&self) {
        self.gates.with(self.partition, |gate| {
            if let Some(terms) = gate.holds.get_mut(&self.number) {
                terms.delays_changes = true;
            }
        });
        self.until_answered(Kind::Change).await;
    }
}

impl Drop for LocalHold {
    fn drop(&mut self) {
        self.gates.with(self.partition, |gate| {
            gate.holds.remove(&self.number);
            gate.wake();
        });
    }
}

/// A proposal between the gate and its answer.
pub(in crate::routing) struct InFlight<'a> {
    gates: &'a Gates,
    partition: PartitionId,
    kind: Kind,
}

impl Drop for InFlight<'_> {
    fn drop(&mut self) {
        self.gates.with(self.partition, |gate| {
            gate.in_flight[self.kind as usize] -= 1;
            if gate.in_flight[self.kind as usize] == 0 {
                gate.wake();
            }
        });
    }
}

impl Here {
    /// Waits until no hold delays the command. `None` for a Prepare that a hold turns away.
    pub(in crate::routing) async fn pass_holds(
        &self,
        partition: PartitionId,
        command: &PartitionCommand,
        wait: Duration,
    ) -> Result<Option<InFlight<'_>>, Refusal> {
        let (gates, kind) = (&self.transactions().gates, Kind::of(command));
        let id = command.write().map(TransactionId::of);
        let enter = move |gate: &mut Gate| gate.enter(kind, id);
        if !gates.with(partition, enter) {
            metrics::counter!("engram_held_writes_total").increment(1);
            if kind == Kind::Prepare {
                return Ok(None);
            }
            let entered = Box::pin(self.seams().timeout(wait, gates.until(partition, enter))).await;
            entered.map_err(|_| Refusal::Overloaded(STILL_HELD.into()))?;
        }
        Ok(Some(InFlight {
            gates,
            partition,
            kind,
        }))
    }
}
