//! Compares a device with a hub that does not have its token, because one of the two was restored.
//!
//! The device queues the memories that the hub has lost, and pushes what it has lost of associations. If
//! only the device is an older copy, it finds nothing. It takes its new identity afterwards, so a
//! comparison that was interrupted starts again.

use std::collections::{BTreeMap, BTreeSet};

use engram_types::device_sync::{
    DeviceId, DeviceRead, Fetch, HubRead, MemoryState, Page, Place, Places, Push, Pushed, Receive,
    RecordsAfter, Rejoin, Resending, SharedEdge, Standing, SyncCommand, SyncOutcome, SyncRecords,
    Tick,
};
use engram_types::model::{EdgeKey, Hlc, MemoryHash};
use engram_types::text::is_name_link;

use super::calls::Method;
use super::link::Linked;
use crate::error::{Error, ErrorKind};
use crate::memories::SpaceClient;

pub(super) fn other_hub() -> Error {
    let message = "the space is registered with another cluster, or with a space that was dropped";
    let error = Error::new(ErrorKind::Conflict, "ALREADY_REGISTERED", message);
    error.with_hint("engram sync unregister, or a new directory")
}

pub(super) struct Comparison<'a> {
    pub space: &'a SpaceClient,
    pub hub: &'a SpaceClient,
    pub linked: &'a Linked,
}

/// What the hub has of the subjects of one page.
#[derive(Default)]
struct Fetched {
    /// Each with the time of its creation, and without its image.
    memories: BTreeMap<MemoryHash, (MemoryState, Option<Hlc>)>,
    edges: BTreeMap<EdgeKey, SharedEdge>,
}

/// The memories whose lost associations the device does not send.
#[derive(Default)]
struct Yielding {
    /// One side has purged them, and the other has yet to follow.
    purged: BTreeSet<MemoryHash>,
    /// One side has forgotten them and the other has changed them. The conflict decides their out-edges.
    contested: BTreeSet<MemoryHash>,
    /// Neither side has them. Their out-edges would enter the hub's history, where no purge could find them.
    forgotten: BTreeSet<MemoryHash>,
}

impl Yielding {
    fn includes(&self, edge: &SharedEdge) -> bool {
        let key = &edge.key;
        // The link from a later chunk to a name holds a word of the chunk's document.
        let chunk = edge.source().filter(|_| is_name_link(&key.relation));
        let document = chunk.and_then(|id| id.as_str().rsplit_once('#'));
        document.is_some_and(|(id, _)| self.purged.contains(&MemoryHash::of(id)))
            || self.contested.contains(&key.from)
            || self.forgotten.contains(&key.from)
            || self.purged.contains(&key.from)
            || self.purged.contains(&key.to)
    }
}

impl Comparison<'_> {
    /// Makes a hub know the device again, under a token that the device does not have.
    pub async fn readmit(&self) -> Result<(), Error> {
        let mut call = self.linked.link.check_in();
        (call.token, call.next_token) = (0, self.space.client.inner.source.random());
        let call = (&self.linked.model, call);
        let outcome = self.hub.exchange::<SyncOutcome>(Method::CheckIn, &call);
        outcome.await.map(drop)
    }

    /// Whether the hub has another identity of this device, as an older copy of it would.
    pub async fn knows_namesake(&self) -> Result<bool, Error> {
        let (link, mut devices) = (&self.linked.link, self.hub.devices().await?);
        devices.retain(|it| it.name == link.name && it.filter == link.filter);
        Ok(!devices.is_empty() && devices.iter().all(|it| it.retired_millis == 0))
    }

    /// Returns the number of operations on associations that it has pushed.
    pub async fn run(&self) -> Result<u64, Error> {
        let (horizon, seen) = self.horizon().await?;
        let (mut after, mut pushed, mut yielding) = (None, 0, Yielding::default());
        loop {
            let (mut page, next) = self.records(after).await?;
            page.edges.clear();
            self.queue_memories(&page, (horizon, seen), &mut yielding)
                .await?;
            after = next;
            if after.is_none() {
                break;
            }
        }
        // An association depends on both of its ends, which may be in different partitions.
        loop {
            let (mut page, next) = self.records(after).await?;
            page.memories.clear();
            page.edges.retain(|(edge, _)| edge.tick > horizon);
            pushed += self.push_edges(&page, horizon, &yielding).await?;
            after = next;
            if after.is_none() {
                return Ok(pushed);
            }
        }
    }

    /// A tick up to which the hub has kept all that the device got from it, and the last check-in that it remembers.
    async fn horizon(&self) -> Result<(Tick, Tick), Error> {
        let link = &self.linked.link;
        let (devices, id) = (self.hub.devices().await?, link.device.to_string());
        let device = devices.iter().find(|it| it.id == id);
        // A device that was only just admitted again has no earlier check-in.
        let seen = device.filter(|it| it.seen_millis > it.registered_millis);
        let seen = seen.map(|it| Hlc::from_millis(it.seen_millis as u64).0);
        if seen.is_none() && !self.is_related().await? {
            return Ok((0, 0));
        }
        let pulled = link.places.values().map(|place| match place {
            Place::Changes { tick, .. } => *tick,
            _ => 0,
        });
        let read = HubRead::Horizon(pulled.max().unwrap_or(0));
        let call = (link.device, &self.linked.model, read);
        let kept: Tick = self.hub.exchange(Method::Pull, &call).await?;
        let seen = seen.unwrap_or(0);
        Ok((kept.max(seen), seen))
    }

    /// Whether the hub knows an earlier identity of the device, or both hold a memory of one origin. Fails if
    /// they only use the same ids: their versions cannot be compared then.
    pub async fn is_related(&self) -> Result<bool, Error> {
        let mut devices = self.hub.devices().await?;
        // A hub that has only admitted an identity may be a foreign one.
        devices.retain(|it| it.seen_millis > it.registered_millis);
        let ids = Vec::from_iter(devices.iter().filter_map(|it| DeviceId::parse(&it.id)));
        if ids.iter().any(|id| self.linked.link.is_namesake(*id)) {
            return Ok(true);
        }
        let (mut after, mut overlaps) = (None, false);
        loop {
            let (mut page, next) = self.records(after).await?;
            page.edges.clear();
            page.memories.retain(|it| it.times.is_some());
            let fetched = self.fetch(&page).await?;
            for ours in &page.memories {
                if let Some((_, Some(created))) = fetched.memories.get(&ours.hash) {
                    if ours
                        .times
                        .is_some_and(|(it, _)| it.millis() == created.millis())
                    {
                        return Ok(true);
                    }
                    overlaps = true;
                }
            }
            after = next;
            if after.is_none() {
                break;
            }
        }
        if !overlaps {
            return Ok(false);
        }
        Err(other_hub())
    }

    async fn records(&self, after: RecordsAfter) -> Result<(SyncRecords, RecordsAfter), Error> {
        self.space.read_device(&DeviceRead::Records(after)).await
    }

    /// Without the filter: what the hub has lost may be what brought a memory inside it.
    async fn fetch(&self, page: &SyncRecords) -> Result<Fetched, Error> {
        let (mut asked, mut fetched) = (Fetch::default(), Fetched::default());
        asked
            .memories
            .extend(page.memories.iter().map(|it| (it.hash, it.slot)));
        asked
            .edges
            .extend(page.edges.iter().map(|(it, _)| (it.key.clone(), it.slot)));
        while !asked.is_empty() {
            let page = self.fetch_page(asked).await?;
            for mut state in page.memories {
                let created = state.image.take().map(|it| it.into_memory().memory.created);
                fetched.memories.insert(state.hash, (state, created));
            }
            fetched
                .edges
                .extend(page.edges.into_iter().map(|it| (it.key.clone(), it)));
            asked = page.rest;
        }
        Ok(fetched)
    }

    async fn queue_memories(
        &self,
        page: &SyncRecords,
        (horizon, seen): (Tick, Tick),
        yielding: &mut Yielding,
    ) -> Result<(), Error> {
        let fetched = self.fetch(page).await?;
        let mut by_horizon = BTreeMap::<Tick, Vec<_>>::new();
        for ours in &page.memories {
            let theirs = fetched.memories.get(&ours.hash);
            let (theirs, created) = theirs.ok_or_else(|| Error::unfit("a fetch"))?;
            // Only up to its check-in has the device certainly been offered the hub's writes.
            let is_behind = ours.standing(&theirs.version, seen) == Standing::Behind;
            let tick = if is_behind { seen } else { horizon };
            let standing = ours.standing_by_descent(&theirs.version, tick, Standing::Diverged);
            let (here, there) = (ours.version.purged_millis, theirs.version.purged_millis);
            if there > here || here > there && ours.times.is_none() {
                yielding.purged.insert(ours.hash);
            } else if standing == Standing::Diverged && ours.times.is_some() != created.is_some() {
                yielding.contested.insert(ours.hash);
            } else if ours.base.is_some() && ours.times.is_none() && created.is_none() {
                yielding.forgotten.insert(ours.hash);
            }
            if standing != Standing::Kept || ours.has_lost_offer(&theirs.version, horizon) {
                let memories = by_horizon.entry(tick).or_default();
                memories.push((ours.hash, ours.slot, theirs.version.clone()));
            }
        }
        for (horizon, memories) in by_horizon {
            let lineage = self.linked.link.lineage;
            let command = SyncCommand::Rejoin(Rejoin {
                lineage,
                horizon,
                memories,
            });
            self.space.write_device(&command).await?;
        }
        Ok(())
    }

    async fn push_edges(
        &self,
        page: &SyncRecords,
        horizon: Tick,
        yielding: &Yielding,
    ) -> Result<u64, Error> {
        let (link, fetched) = (&self.linked.link, self.fetch(page).await?);
        let (mut push, mut replaced) = (Push::default(), Fetch::default());
        for (ours, has_removal) in &page.edges {
            let theirs = fetched.edges.get(&ours.key);
            let theirs = theirs.ok_or_else(|| Error::unfit("a fetch"))?;
            let how = Resending {
                horizon,
                has_removal: *has_removal,
                has_filter: !link.filter.is_empty(),
                yields: yielding.includes(ours),
            };
            push.edges.extend(ours.resend(theirs, how));
        }
        if push.edges.is_empty() {
            return Ok(0);
        }
        (push.device, push.id) = (link.device, self.space.client.inner.source.random());
        let call = (&self.linked.model, &push);
        self.hub.exchange::<Pushed>(Method::Push, &call).await?;
        let replacing = push.edges.iter().filter(|op| op.removal.is_some());
        replaced
            .edges
            .extend(replacing.map(|op| (op.key.clone(), op.slot)));
        // The evidence has new ticks on the hub, by which a later removal must name it.
        while !replaced.is_empty() {
            let (page, mut receive) = (self.fetch_page(replaced).await?, Receive::default());
            receive.lineage = link.lineage;
            receive
                .edges
                .extend(page.edges.into_iter().map(|edge| (edge, 0)));
            let command = SyncCommand::Receive(self.linked.model.clone(), receive);
            self.space.write_device(&command).await?;
            replaced = page.rest;
        }
        Ok(push.edges.len() as u64)
    }

    async fn fetch_page(&self, asked: Fetch) -> Result<Page, Error> {
        let call = (
            self.linked.link.device,
            &self.linked.model,
            HubRead::Fetch(asked),
        );
        let (page, ..): (Page, Places, bool) = self.hub.exchange(Method::Pull, &call).await?;
        Ok(page)
    }
}
