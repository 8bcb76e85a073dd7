//! The calls that a sync makes to the device's own space.

use std::collections::BTreeSet;

use engram_cluster::control::SpaceRecord;
use engram_cluster::routing::Deadline;
use engram_core::device_sync::{
    DeviceRead, EdgeOp, MemoryState, Model, Pending, Receive, Received, SyncCommand, SyncOutcome,
    SyncQuestion, Ticks,
};
use engram_core::history::Policy;
use engram_core::limits::{SYNC_PAGE_BYTES, sync_page_items_max};
use engram_core::types::MemoryHash;
use engram_proto::v1;

use super::incoming::Copies;
use super::{Shares, asked, check_items, invalid, not_relinked, respond, same_model};
use crate::base::failure::Failure;
use crate::base::input;
use crate::base::reads::{Reading, linearizable, unfit};
use crate::base::token::Positions;
use crate::history::HistoryRoom;
use crate::memories::pipeline::{Chunks, Intent, Repair};

/// Longest registration of a device, in bytes.
const LINK_BYTES_MAX: usize = 256 << 10;

fn not_reattached(cause: impl std::fmt::Display) -> Failure {
    Failure::Incomplete {
        what: "the conflicts are decided, but their incoming associations follow with the next sync",
        cause: cause.to_string(),
    }
}

fn check_policy(policy: &Policy) -> Result<(), Failure> {
    check_items(policy.rules.len() + policy.by_memory.len())
}

impl HistoryRoom {
    pub(crate) async fn read_device(
        &self,
        request: v1::SyncRequest,
        deadline: Deadline,
    ) -> Result<v1::SyncResponse, Failure> {
        let read: DeviceRead = asked(&request)?;
        let space = self.synced_space(&request.space, deadline).await?;
        let reading = linearizable(&space, deadline);
        Ok(match read {
            DeviceRead::Status => respond(&(
                self.base.device_status(&reading).await?,
                Model::of(&space.config),
            )),
            DeviceRead::Pending(ticks) => respond(&self.pending(&reading, ticks).await?),
            DeviceRead::Conflicts(after) => {
                let (mut page, next) = self.memories.sync_conflicts(&reading, after).await?;
                // The console cannot hash, so it resolves a conflict by this field.
                for conflict in &mut page {
                    if let Some(edge) = &conflict.edge {
                        conflict.ours.hash = MemoryHash::of(&edge.name());
                    }
                }
                respond(&(page, next))
            }
            DeviceRead::Records(after) => respond(&self.sync_records(&reading, after).await?),
        })
    }

    /// The answer is a `SyncOutcome`; after `Again`, the client goes on.
    pub(crate) async fn write_device(
        &self,
        request: v1::SyncRequest,
        deadline: Deadline,
    ) -> Result<v1::SyncResponse, Failure> {
        let command: SyncCommand = match asked(&request) {
            Ok(command) => command,
            Err(refusal) => {
                // A resolution that is followed by documents settles these.
                let Ok((SyncCommand::Resolve { .. }, documents)) = asked(&request) else {
                    return Err(refusal);
                };
                return Box::pin(self.settle(&request.space, documents, deadline)).await;
            }
        };
        let space = self.synced_space(&request.space, deadline).await?;
        let outcome = match command {
            SyncCommand::SaveLink { ref link, .. } => {
                input::at_most("the registration", "bytes", link.len(), LINK_BYTES_MAX)?;
                self.command_sync(space.partitions[0], command, deadline)
                    .await?
            }
            SyncCommand::BecomeDevice { .. } | SyncCommand::Unregister => {
                let outcomes = self.command_all(&space, &command, deadline).await?;
                let unfinished = outcomes.into_iter().find(|it| *it == SyncOutcome::Again);
                unfinished.unwrap_or(SyncOutcome::Done)
            }
            SyncCommand::Receive(model, receive) => {
                same_model(&Model::of(&space.config), &model)?;
                SyncOutcome::Received(self.receive(&space, (&model, receive), deadline).await?)
            }
            SyncCommand::Resolve { policy, .. } => {
                let resolved = Box::pin(self.resolve_and_relink(&space, &policy, deadline)).await?;
                SyncOutcome::Resolved(resolved, None)
            }
            SyncCommand::Rejoin(rejoin) => {
                self.rejoin(&space, rejoin, deadline).await?;
                SyncOutcome::Done
            }
            SyncCommand::Restore(records) => {
                self.restore_sync_records(&space, records, deadline).await?;
                SyncOutcome::Done
            }
            _ => return Err(invalid("the command is not one for a device")),
        };
        Ok(respond(&outcome))
    }

    /// Answers with the documents that still have a conflict, and the ids of those that lack chunks.
    async fn settle(
        &self,
        space: &str,
        mut documents: Vec<MemoryHash>,
        deadline: Deadline,
    ) -> Result<v1::SyncResponse, Failure> {
        check_items(documents.len())?;
        let space = self.synced_space(space, deadline).await?;
        let reading = linearizable(&space, deadline);
        let open = self.memories.documents_in_conflict(&reading).await?;
        let open = BTreeSet::from_iter(open.iter().map(|id| MemoryHash::of(id)));
        let open = Vec::from_iter(documents.extract_if(.., |hash| open.contains(&*hash)));
        let repair = Repair::of_chunks(Chunks::Listed(&documents));
        let positions = &mut Positions::default();
        let incomplete = self.memories.repair(&reading, repair, positions).await?;
        Ok(respond(&(open, incomplete)))
    }

    /// A page. It goes on through the partitions, so that a purge arrives together with its names.
    async fn pending(
        &self,
        reading: &Reading<'_>,
        mut ticks: Ticks,
    ) -> Result<(Pending, Ticks), Failure> {
        let (mut page, mut bytes, is_first) = (Pending::default(), 0, ticks.is_empty());
        if is_first {
            Box::pin(self.settle_incoming(reading, Copies::MayGo)).await?;
        }
        for place in &reading.space.partitions {
            let items = page.memories.len() + page.edges.len();
            page.has_more |= items >= sync_page_items_max() || bytes >= SYNC_PAGE_BYTES / 4;
            if page.has_more {
                break;
            }
            let question = SyncQuestion::Pending(ticks.get(&place.id).copied().unwrap_or(0));
            let part: Pending = self.base.ask_sync(reading, *place, &question).await?;
            ticks.insert(place.id, part.next);
            let memories = part.memories.iter().map(|it| it.state.bytes());
            bytes += (memories.chain(part.edges.iter().map(EdgeOp::bytes))).sum::<usize>();
            (page.next, page.has_more) = (part.next, part.has_more);
            page.memories.extend(part.memories);
            page.edges.extend(part.edges);
        }
        // The hub may have accepted forgets since the first page.
        if !is_first && !page.has_more {
            page.has_more = Box::pin(self.settle_incoming(reading, Copies::Wait)).await?;
        }
        Ok((page, ticks))
    }

    async fn receive(
        &self,
        space: &SpaceRecord,
        (model, mut receive): (&Model, Receive),
        deadline: Deadline,
    ) -> Result<Received, Failure> {
        use std::mem::take;
        let (accepted, wanted) = (take(&mut receive.accepted), take(&mut receive.wanted));
        let (mut memories, edges) = (take(&mut receive.memories), take(&mut receive.edges));
        check_items(accepted.len() + wanted.len() + memories.len() + edges.len())?;
        check_policy(&receive.policy)?;
        let reading = linearizable(space, deadline);
        Box::pin(self.screen_received(&reading, &mut memories)).await?;
        Box::pin(self.contest_incoming(&reading, &memories)).await?;
        let dropped = Box::pin(self.dropped_by(&reading, &memories)).await?;
        let arriving = self
            .memories
            .arriving_semantics(&reading, memories.iter().collect(), None);
        let arriving = Box::pin(arriving).await?;
        let mut decided = Box::pin(self.contested(&reading, &memories)).await?;
        let mut intent = self.memories.intend(space, &decided).await;
        // The intent has only what is safe if no conflict is decided. The call will know that one was.
        let documents = memories.iter().filter_map(|state| state.document());
        decided.spares_conflicts = false;
        decided.maybe_stale = Vec::from_iter(documents.map(ToString::to_string));
        let mut shares = Shares::new(space, receive);
        for version in accepted {
            shares.of(version.1)?.accepted.push(version);
        }
        for memory in wanted {
            shares.of(memory.1)?.wanted.push(memory);
        }
        for state in self.prepare_states(space, memories, |state| state).await? {
            shares.of(state.slot)?.memories.push(state);
        }
        for edge in edges {
            edge.0.check()?;
            shares.of(edge.0.slot)?.edges.push(edge);
        }
        let shares = shares.into_iter();
        let commands =
            shares.map(|(place, receive)| (place, SyncCommand::Receive(model.clone(), receive)));
        let commands = Vec::from_iter(commands);
        let lost_links = Box::pin(self.spread_purges(&reading, &commands)).await?;
        let mut received = Received::default();
        for outcome in self.command_each(commands, deadline).await? {
            let SyncOutcome::Received(part) = outcome else {
                return Err(unfit("the changes of a sync"));
            };
            received.add(part);
        }
        let purged = Box::pin(self.purge_dropped(&reading, dropped)).await;
        purged.map_err(|cause| Failure::Incomplete {
            what: "the changes are stored, but history has parts of purged memories",
            cause: cause.to_string(),
        })?;
        self.repair_synced(&reading, lost_links).await?;
        // They count as merged, so that the sync pushes them.
        received.merged += Box::pin(self.memories.follow_arrived(&reading, &arriving)).await?;
        if received.resolved > 0 {
            let settled = Box::pin(self.settle_incoming(&reading, Copies::Wait)).await;
            settled.map_err(not_reattached)?;
            self.repair_synced(&reading, (decided, intent)).await?;
        } else {
            self.memories.discard(&mut intent).await;
        }
        Ok(received)
    }

    /// The repair of the memories that the device has changed and the hub has forgotten or rewritten. Asked first:
    /// no read shows the links of one that has lost against a forget.
    async fn contested(
        &self,
        reading: &Reading<'_>,
        states: &[MemoryState],
    ) -> Result<Repair<'static>, Failure> {
        if reading.space.text.is_none() {
            return Ok(Default::default());
        }
        let asked = Vec::from_iter(states.iter().map(|it| (it.hash, it.slot)));
        let mut versions = self.memories.sync_versions(reading, &asked).await?;
        versions.retain(|_, it| it.is_pending);
        let (mut repair, mut forgotten) = (Repair::default(), Vec::new());
        for state in states.iter().filter(|it| versions.contains_key(&it.hash)) {
            (repair.maybe_stale).extend(state.document().map(ToString::to_string));
            if state.image.is_none() && !state.is_outside {
                forgotten.push(state.hash);
            }
        }
        let positions = &mut Positions::default();
        repair.stale =
            BTreeSet::from_iter(self.memories.ids_of(reading, &forgotten, positions).await?);
        repair.unlinked = self.memories.targets_of(reading, &forgotten).await?;
        repair.spares_conflicts = true;
        Ok(repair)
    }

    pub(super) async fn repair_synced(
        &self,
        reading: &Reading<'_>,
        repair: (Repair<'_>, Intent),
    ) -> Result<(), Failure> {
        let positions = &mut Positions::default();
        let repaired = self.memories.fulfil(reading, repair, positions).await;
        repaired.map_err(not_relinked)
    }

    /// Each side of a conflict has linked its own text, and the links of both have combined.
    async fn resolve_and_relink(
        &self,
        space: &SpaceRecord,
        policy: &Policy,
        deadline: Deadline,
    ) -> Result<u64, Failure> {
        let reading = linearizable(space, deadline);
        let before = self.memories.documents_in_conflict(&reading).await?;
        let hashes = Vec::from_iter(before.iter().map(|id| MemoryHash::of(id)));
        let mut repair = Repair::of_names(self.memories.targets_of(&reading, &hashes).await?);
        (repair.stale, repair.spares_conflicts) = (before, true);
        let intent = self.memories.intend(space, &repair).await;
        let resolved = self.resolve_conflicts(space, policy, deadline).await?;
        let settled = Box::pin(self.settle_incoming(&reading, Copies::Wait)).await;
        settled.map_err(not_reattached)?;
        self.repair_synced(&reading, (repair, intent)).await?;
        Ok(resolved)
    }

    async fn resolve_conflicts(
        &self,
        space: &SpaceRecord,
        policy: &Policy,
        deadline: Deadline,
    ) -> Result<u64, Failure> {
        check_policy(policy)?;
        let mut total = 0;
        for place in &space.partitions {
            let mut after: Option<MemoryHash> = None;
            loop {
                let policy = policy.clone();
                let outcome =
                    self.command_sync(*place, SyncCommand::Resolve { policy, after }, deadline);
                let outcome = outcome.await.map_err(|cause| match total {
                    0 => cause,
                    _ => Failure::Incomplete {
                        what: "not all conflicts were decided",
                        cause: cause.to_string(),
                    },
                })?;
                let SyncOutcome::Resolved(resolved, next) = outcome else {
                    return Err(unfit("a resolution"));
                };
                (total, after) = (total + resolved, next);
                if after.is_none() {
                    break;
                }
            }
        }
        Ok(total)
    }
}
