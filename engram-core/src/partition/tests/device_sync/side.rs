//! A hub or a device in one partition, and the steps of a sync between the two.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;

use super::super::support::{P, bytes_of, config, id, relation};
use crate::command::{Op, OpOutcome, PartitionCommand, Write};
use crate::device_sync::{
    DeviceId, Fetch, Model, Page, Pending, Place, Push, Receive, Received, SyncCommand,
    SyncOutcome, Verdict,
};
use crate::filter::Filter;
use crate::history::{Choice, EdgeImage, HistoryCommand, MemoryImage, Policy};
use crate::keys;
use crate::partition::Partition;
use crate::partition::records::read::edge_image;
use crate::storage::{Batch, Durability, Family, MemoryStorage, Order, Storage};
use crate::types::{ClientId, EdgeKey, Hlc, Sequence, SlotRange};

/// Counts commands and is their time. It also gives ids.
pub type Clock = Rc<Cell<u64>>;

/// Small pages, so that a sync takes several.
const SHARES: usize = 400;

pub struct Side {
    storage: Arc<dyn Storage>,
    pub partition: Arc<Partition>,
    clock: Clock,
    /// Of the process that has the directory open.
    client: ClientId,
    pub device: DeviceId,
    lineage: u64,
    pub filter: Option<Filter>,
    pub policy: Policy,
    pub place: Place,
    pub own_pushes: Vec<u64>,
}

pub fn always(choice: Choice) -> Policy {
    Policy {
        rules: vec![("*".into(), choice)],
        ..Policy::default()
    }
}

fn next(clock: &Clock) -> u64 {
    clock.set(clock.get() + 2);
    clock.get()
}

fn unique(clock: &Clock) -> [u8; 16] {
    u128::from(next(clock)).to_le_bytes()
}

impl Side {
    /// A space without a role.
    pub fn new(clock: &Clock) -> Self {
        let (storage, mut batch): (Arc<dyn Storage>, _) =
            (Arc::new(MemoryStorage::new()), Batch::new());
        let shape = (config(), SlotRange::ALL);
        let partition =
            Partition::create_with_history(Arc::clone(&storage), P, shape, Hlc(0), &mut batch);
        storage.write(batch, Durability::Sync).expect("writes");
        Self {
            storage,
            partition,
            clock: Rc::clone(clock),
            client: ClientId(unique(clock)),
            device: DeviceId::HUB,
            lineage: next(clock),
            filter: None,
            policy: Policy::default(),
            place: Place::default(),
            own_pushes: Vec::new(),
        }
    }

    pub fn into_hub(self) -> Self {
        assert_eq!(self.command(SyncCommand::BecomeHub), SyncOutcome::Done);
        self
    }

    /// Also gives a device a new identity.
    pub fn register(&mut self) {
        self.device = DeviceId(unique(&self.clock));
        let (lineage, device) = (self.lineage, self.device);
        while self.command(SyncCommand::BecomeDevice { lineage, device }) == SyncOutcome::Again {}
    }

    /// The directory as another process opens a copy of it.
    pub fn copy(&self) -> Self {
        let (storage, mut stream): (Arc<dyn Storage>, _) =
            (Arc::new(MemoryStorage::new()), Vec::new());
        let snapshot = self.partition.snapshot().expect("is taken");
        snapshot.write_to(&mut stream).expect("is written");
        let partition = Partition::install(
            Arc::clone(&storage),
            P,
            &mut stream.as_slice(),
            Batch::new(),
        );
        Self {
            storage,
            partition: partition.expect("installs"),
            clock: Rc::clone(&self.clock),
            client: ClientId(unique(&self.clock)),
            filter: self.filter.clone(),
            policy: self.policy.clone(),
            place: self.place.clone(),
            own_pushes: self.own_pushes.clone(),
            ..*self
        }
    }

    pub fn apply(&self, command: impl FnOnce(Hlc) -> PartitionCommand) -> Vec<OpOutcome> {
        let command = command(Hlc::from_millis(next(&self.clock)));
        let applied = self
            .partition
            .apply(&command, &bytes_of(&command), Batch::new());
        let outcomes = applied.expect("applies").outcomes.into_iter();
        outcomes.map(|(_, outcome)| outcome).collect()
    }

    pub fn write(&self, ops: Vec<Op>) {
        self.apply(|stamp| {
            PartitionCommand::Write(Write {
                client: self.client,
                counter: stamp.millis(),
                retried: false,
                stamp,
                ops: (0..).zip(ops).collect(),
            })
        });
    }

    pub fn trim_history(&self) {
        let command = HistoryCommand::Trim {
            retention_millis: 0,
        };
        self.apply(|stamp| PartitionCommand::History { stamp, command });
    }

    pub fn command(&self, command: SyncCommand) -> SyncOutcome {
        match self
            .apply(|stamp| PartitionCommand::Sync { stamp, command })
            .pop()
        {
            Some(OpOutcome::Sync(outcome)) => outcome,
            other => panic!("{other:?}"),
        }
    }

    pub fn resolve(&self, policy: Policy) {
        let outcome = self.command(SyncCommand::Resolve {
            policy,
            after: None,
        });
        assert!(
            matches!(outcome, SyncOutcome::Resolved(_, None)),
            "{outcome:?}"
        );
    }

    /// The first `items` of each kind of what is pending.
    pub fn page_to_push(&self, id: u64, items: usize) -> Push {
        let Pending {
            mut memories,
            mut edges,
            ..
        } = self.partition.pending(0).expect("reads");
        memories.truncate(items);
        edges.truncate(items);
        for memory in &mut memories {
            memory.state.prepare(&config(), None).expect("is valid");
        }
        edges.iter().for_each(|op| op.check().expect("is valid"));
        let device = self.device;
        Push {
            device,
            id,
            memories,
            edges,
        }
    }

    pub fn take_push(&self, push: &Push) -> Vec<Verdict> {
        match self.command(SyncCommand::Push(Model::of(&config()), push.clone())) {
            SyncOutcome::Pushed(pushed) => pushed.verdicts.into_iter().map(|(_, it)| it).collect(),
            other => panic!("{other:?}"),
        }
    }

    fn fetch(&self, hub: &Self, mut asked: Fetch) -> Page {
        let mut all = Page::default();
        while !asked.is_empty() {
            let mut page = hub
                .partition
                .fetch(self.filter.as_ref(), asked, SHARES)
                .expect("reads");
            asked = std::mem::take(&mut page.rest);
            all.append(page);
        }
        all
    }

    /// What the device makes of the verdicts on its push.
    pub fn answer_to(&self, hub: &Self, push: &Push, verdicts: &[Verdict]) -> Receive {
        let (mut receive, mut asked) = (Receive::default(), Fetch::default());
        for (state, verdict) in push.memories.iter().map(|it| &it.state).zip(verdicts) {
            match verdict {
                Verdict::Accept | Verdict::Unchanged => {
                    receive
                        .accepted
                        .push((state.hash, state.slot, state.version.vector.clone()));
                }
                Verdict::NeedsBody => receive.wanted.push((state.hash, state.slot)),
                Verdict::Stale | Verdict::Conflict => asked.memories.push((state.hash, state.slot)),
            }
        }
        let last = BTreeMap::from_iter(push.edges.iter().map(|op| (&op.key, op)));
        asked
            .edges
            .extend(last.values().map(|op| (op.key.clone(), op.slot)));
        let page = self.fetch(hub, asked);
        receive.memories = page.memories;
        let acknowledged = page
            .edges
            .into_iter()
            .map(|edge| (last[&edge.key].id.tick, edge));
        receive
            .edges
            .extend(acknowledged.map(|(tick, edge)| (edge, tick)));
        receive
    }

    /// The next page of a pull, the place behind it, and whether more waits.
    pub fn page_to_pull(&self, hub: &Self) -> (Receive, Place, bool) {
        let asked = (self.filter.as_ref(), &self.own_pushes[..]);
        let (mut page, place, has_more) = hub
            .partition
            .pull(asked, self.place.clone(), SHARES)
            .expect("reads");
        let rest = self.fetch(hub, std::mem::take(&mut page.rest));
        page.append(rest);
        (receive_of(page), place, has_more)
    }

    pub fn receive(&self, hub: &Self, mut receive: Receive) -> Received {
        (receive.lineage, receive.policy) = (self.lineage, self.policy.clone());
        receive
            .edges
            .iter()
            .for_each(|(edge, _)| edge.check().expect("is valid"));
        let SyncOutcome::Received(mut received) =
            self.command(SyncCommand::Receive(Model::of(&config()), receive))
        else {
            panic!("it is refused");
        };
        if !received.incomplete.is_empty() {
            let memories = std::mem::take(&mut received.incomplete);
            let page = self.fetch(
                hub,
                Fetch {
                    memories,
                    ..Fetch::default()
                },
            );
            received.add(self.receive(hub, receive_of(page)));
        }
        received
    }

    /// Pushes everything once, and returns the verdicts.
    pub fn push(&mut self, hub: &Self) -> Vec<Verdict> {
        let push = self.page_to_push(next(&self.clock), usize::MAX);
        let verdicts = hub.take_push(&push);
        self.receive(hub, self.answer_to(hub, &push, &verdicts));
        self.own_pushes.push(push.id);
        verdicts
    }

    pub fn pull(&mut self, hub: &Self) {
        loop {
            let (receive, place, has_more) = self.page_to_pull(hub);
            self.receive(hub, receive);
            self.place = place;
            if !has_more {
                return self.own_pushes.clear();
            }
        }
    }

    pub fn sync(&mut self, hub: &Self) {
        self.push(hub);
        self.pull(hub);
        self.push(hub);
    }

    /// Without the version, which each side counts by itself.
    pub fn memory(&self, name: &str) -> Option<MemoryImage> {
        let timeline = self.partition.view().timeline();
        let mut image = timeline
            .memory(id(name).hash(), timeline.sequence)
            .expect("reads")?;
        image.memory.version = Sequence(0);
        Some(image)
    }

    pub fn content(&self, name: &str) -> Option<String> {
        self.memory(name).map(|image| image.memory.content)
    }

    pub fn edge(&self, from: &str, to: &str) -> Option<EdgeImage> {
        let key = EdgeKey::of(&id(from), &id(to), &relation("r"));
        edge_image(&*self.storage, P, &key).expect("reads")
    }

    /// Pending memories, pending operations and conflicts.
    pub fn unsynced(&self) -> [u64; 3] {
        let status = self.partition.device_status().expect("reads");
        [
            status.pending_memories,
            status.pending_edges,
            status.conflicts,
        ]
    }

    pub fn stores_anywhere(&self, text: &str) -> bool {
        let range = keys::partition_records(P);
        let scan = |family| {
            self.storage
                .scan(family, &range.start, &range.end, Order::Ascending)
        };
        let mut values = [Family::Memories, Family::Edges]
            .into_iter()
            .flat_map(scan)
            .map(|it| it.expect("reads").1);
        values.any(|value| value.windows(text.len()).any(|it| it == text.as_bytes()))
    }

    pub fn assert_scrubs(&self) {
        self.partition.assert_usage_is_kept();
        let (found, view) = self.partition.recompute_digests().expect("recomputes");
        assert_eq!(found, view.digests());
    }
}

fn receive_of(page: Page) -> Receive {
    Receive {
        memories: page.memories,
        edges: page.edges.into_iter().map(|edge| (edge, 0)).collect(),
        ..Receive::default()
    }
}
