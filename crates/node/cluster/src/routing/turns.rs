//! Keeps a device's push from entering the log between the context of a removal and the removal. A push merges its
//! evidence with that of earlier ones, which the removal would then spare.

use std::time::Duration;

use engram_core::command::{PartitionCommand, Write};
use engram_core::device_sync::SyncCommand;
use engram_core::types::PartitionId;
use tokio::sync::{RwLock, RwLockReadGuard, RwLockWriteGuard};

use super::refusal::Refusal;
use crate::seams::Seams;

/// Partitions share so many locks, by their ids.
const LOCKS: usize = 64;

const STILL_WAITING: &str =
    "the deadline passed while a sync or a removal was ahead of the request";

pub(super) struct Turns([RwLock<()>; LOCKS]);

/// To be held until the command is in the log.
#[derive(Default)]
pub(super) struct Turn<'a> {
    _removal: Option<RwLockReadGuard<'a, ()>>,
    _push: Option<RwLockWriteGuard<'a, ()>>,
}

impl Default for Turns {
    fn default() -> Self {
        Self(std::array::from_fn(|_| RwLock::default()))
    }
}

impl Turns {
    /// Removals go on beside each other, a push alone. Other commands do not wait.
    pub(super) async fn take(
        &self,
        seams: &Seams,
        partition: PartitionId,
        command: &PartitionCommand,
        wait: Duration,
    ) -> Result<Turn<'_>, Refusal> {
        let removes = |write: &Write| write.ops.iter().any(|(_, op)| op.needs_context());
        let is_push = match command {
            _ if command.write().is_some_and(removes) => false,
            PartitionCommand::Sync {
                command: SyncCommand::Push(..),
                ..
            } => true,
            _ => return Ok(Turn::default()),
        };
        let lock = &self.0[partition.0 as usize % LOCKS];
        let turn = async {
            let (_removal, _push) = match is_push {
                true => (None, Some(lock.write().await)),
                false => (Some(lock.read().await), None),
            };
            Turn { _removal, _push }
        };
        let taken = seams.timeout(wait, turn).await;
        taken.map_err(|_| Refusal::Overloaded(STILL_WAITING.into()))
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;
    use std::sync::Arc;

    use async_trait::async_trait;
    use bytes::Bytes;
    use engram_core::command::{Dissociate, Op};
    use engram_core::device_sync::{Model, Push};
    use engram_core::types::{
        ClientId, EdgeContext, GroupId, Hlc, MemoryId, NodeId, Relation, Release, SlotRange,
    };
    use tokio::sync::{Semaphore, watch};

    use super::super::fakes::{Held, Solitary, config, partition, system_seams};
    use super::super::tests::{GROUP, HERE, PLACE, map};
    use super::*;
    use crate::config::BackupCuts;
    use crate::consensus::ProposeError;
    use crate::control::ClusterMap;
    use crate::routing::Here;

    /// Leads every group. It counts the entries that it is given, and lets none into its log.
    struct Stalled(Semaphore);

    #[async_trait]
    impl Solitary for Stalled {
        const LEADER: Option<NodeId> = Some(HERE);

        async fn append(&self, _: GroupId, _: Bytes) -> Result<Bytes, ProposeError> {
            self.0.add_permits(1);
            std::future::pending().await
        }
    }

    fn removal() -> PartitionCommand {
        let removal = Op::Dissociate(Dissociate {
            from: MemoryId::new("a").unwrap(),
            to: MemoryId::new("b").unwrap(),
            relation: Relation::new("r").unwrap(),
            context: EdgeContext::default(),
        });
        PartitionCommand::Write(Write {
            client: ClientId([1; 16]),
            counter: 1,
            retried: false,
            stamp: Hlc::default(),
            ops: vec![(0, removal)],
        })
    }

    fn push() -> PartitionCommand {
        PartitionCommand::Sync {
            stamp: Hlc::default(),
            command: SyncCommand::Push(Model::of(&config()), Push::default()),
        }
    }

    #[tokio::test]
    async fn a_push_does_not_overtake_a_removal_that_has_its_context() {
        let log = Arc::new(Stalled(Semaphore::new(0)));
        let map = ClusterMap {
            release: Release::THIRD,
            ..map()
        };
        let (_map, watched) = watch::channel(Arc::new(map));
        let held = Held(vec![(GROUP, partition(PLACE.id, SlotRange::ALL))]);
        let here = Here::new(
            system_seams(),
            HERE,
            watched,
            log.clone(),
            Arc::new(held),
            BackupCuts::default(),
        );
        let (short, long) = (Duration::from_millis(50), Duration::from_secs(600));
        {
            let mut removing = pin!(here.propose(PLACE.id, removal(), long));
            tokio::select! {
                ended = &mut removing => panic!("the removal ended: {ended:?}"),
                proposed = log.0.acquire() => proposed.unwrap().forget(),
            }
            tokio::select! {
                ended = here.propose(PLACE.id, push(), short) => {
                    assert_eq!(ended.unwrap_err().to_string(), STILL_WAITING);
                }
                _ = log.0.acquire() => panic!("the push overtook the removal"),
            }
        }
        tokio::select! {
            ended = here.propose(PLACE.id, push(), long) => panic!("the push ended: {ended:?}"),
            _ = log.0.acquire() => {}
        }
    }
}
