//! A partition and its branches in one store, as a group has them.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;

use super::super::support::{P, bytes_of, config, write};
use crate::checkpoint::MemoryFiles;
use crate::command::{Op, OpOutcome, PartitionCommand};
use crate::history::{
    Change, Fork, HistoryCommand, HistoryOutcome, MergeKind, MergeProgress, MergeSpec, PinId,
    Policy, Position,
};
use crate::partition::{ChangeQuery, Parents, Partition, PartitionOptions, Verify};
use crate::storage::{Batch, Durability, MemoryStorage, Storage};
use crate::types::{ClientId, Decay, Hlc, PartitionId, Sequence, SlotRange, SpaceConfig};

pub const MERGER: ClientId = ClientId([5; 16]);

pub struct Family {
    pub storage: Arc<dyn Storage>,
    pub partitions: BTreeMap<PartitionId, Arc<Partition>>,
    pub files: Mutex<BTreeMap<PartitionId, MemoryFiles>>,
    /// Counts commands, and is the time of each.
    pub clock: u64,
}

impl Family {
    pub fn new() -> Self {
        Self::with(Decay::None, SlotRange::ALL)
    }

    pub fn with(decay: Decay, slots: SlotRange) -> Self {
        let (storage, mut batch): (Arc<dyn Storage>, _) =
            (Arc::new(MemoryStorage::new()), Batch::new());
        let shape = (SpaceConfig { decay, ..config() }, slots);
        let root =
            Partition::create_with_history(Arc::clone(&storage), P, shape, Hlc(0), &mut batch);
        storage.write(batch, Durability::Sync).expect("writes");
        Self {
            storage,
            partitions: [(P, root)].into(),
            files: Mutex::default(),
            clock: 0,
        }
    }

    pub fn get(&self, id: PartitionId) -> &Arc<Partition> {
        &self.partitions[&id]
    }

    /// The time of the last command.
    pub fn millis(&self) -> u64 {
        1_000 + self.clock
    }

    pub fn apply(&self, id: PartitionId, command: &PartitionCommand) -> Vec<OpOutcome> {
        let applied = self
            .get(id)
            .apply(command, &bytes_of(command), Batch::new());
        let outcomes = applied.expect("applies").outcomes.into_iter();
        outcomes.map(|(_, outcome)| outcome).collect()
    }

    pub fn write(&mut self, id: PartitionId, ops: Vec<Op>) -> Vec<OpOutcome> {
        self.clock += 1;
        self.apply(id, &write(self.clock, ops))
    }

    pub fn command(&mut self, id: PartitionId, command: HistoryCommand) -> HistoryOutcome {
        self.clock += 1;
        let stamp = Hlc::from_millis(self.millis());
        match &self.apply(id, &PartitionCommand::History { stamp, command })[..] {
            [OpOutcome::History(outcome)] => *outcome,
            other => panic!("{other:?}"),
        }
    }

    pub fn pin(&mut self, id: PartitionId, at: Option<Sequence>) -> (PinId, Sequence) {
        let pin = self.clock;
        match self.command(id, HistoryCommand::Pin { pin, at }) {
            HistoryOutcome::Pinned(sequence) => (pin, sequence),
            other => panic!("{other:?}"),
        }
    }

    pub fn fork(&mut self, parent: PartitionId, at: Option<Sequence>) -> PartitionId {
        let (pin, at) = self.pin(parent, at);
        let (id, mut batch) = (
            PartitionId(P.0 + self.partitions.len() as u64),
            Batch::new(),
        );
        let decay = self.get(parent).view().state.config.decay;
        let (shape, stamp) = (
            (
                SpaceConfig { decay, ..config() },
                Fork::new((parent, at), pin),
            ),
            Hlc::from_millis(self.millis()),
        );
        let branch = self.get(parent).create_branch(id, shape, stamp, &mut batch);
        assert!(batch.bytes() < 1_024, "a fork copies nothing");
        self.storage.write(batch, Durability::Sync).expect("writes");
        self.partitions.insert(id, branch.expect("forks"));
        id
    }

    pub fn spec(&self, source: PartitionId, policy: Policy) -> MergeSpec {
        let kind = MergeKind::From((source, self.get(source).sequence()));
        MergeSpec {
            job: self.clock + 1,
            ..MergeSpec::new(kind, policy, MERGER)
        }
    }

    pub fn run(&mut self, target: PartitionId, spec: &MergeSpec) -> MergeProgress {
        loop {
            match self.command(target, HistoryCommand::Merge(spec.clone())) {
                HistoryOutcome::Merged(progress) if progress.next.is_none() => return progress,
                HistoryOutcome::Merged(_) => {}
                other => panic!("{other:?}"),
            }
        }
    }

    pub fn merge(
        &mut self,
        source: PartitionId,
        target: PartitionId,
        policy: Policy,
    ) -> MergeProgress {
        self.run(target, &self.spec(source, policy))
    }

    pub fn revert(&mut self, id: PartitionId, to: Sequence) -> MergeProgress {
        let until = self.get(id).sequence();
        let spec = MergeSpec {
            kind: MergeKind::Revert { to, until },
            ..self.spec(id, Policy::default())
        };
        self.run(id, &spec)
    }

    pub fn changes(
        &self,
        id: PartitionId,
        after: Sequence,
    ) -> Vec<(Arc<Change>, Option<Vec<f32>>)> {
        let (mut changes, mut query) = (Vec::new(), ChangeQuery::default());
        (query.after, query.with_embedding) = (Position::after(after), true);
        loop {
            let page = self.get(id).changes(&query).expect("is kept");
            changes.extend(page.changes);
            query.after = page.next;
            if !page.has_more {
                return changes;
            }
        }
    }

    pub fn reopen(&mut self) {
        for id in Vec::from_iter(self.partitions.keys().copied()) {
            let parents = |parent| self.partitions.get(&parent).cloned();
            let among = (PartitionOptions::default(), &parents as Parents<'_>);
            let (storage, files) = (
                Arc::clone(&self.storage),
                self.files.lock().remove(&id).unwrap_or_default(),
            );
            let open = Partition::open_checkpointed(
                storage,
                id,
                (&files, Verify::AtFirstUse),
                None,
                among,
            );
            self.files.lock().insert(id, files);
            self.partitions.insert(id, open.expect("opens").partition);
        }
    }

    /// Goes on in another store, through snapshots.
    pub fn move_away(&mut self) {
        self.storage = Arc::new(MemoryStorage::new());
        self.files.lock().clear();
        for id in Vec::from_iter(self.partitions.keys().copied()) {
            let mut stream = Vec::new();
            let snapshot = self.get(id).snapshot().expect("is taken");
            snapshot.write_to(&mut stream).expect("is written");
            let parents = |parent| self.partitions.get(&parent).cloned();
            let among = (PartitionOptions::default(), &parents as Parents<'_>);
            let (storage, source) = (Arc::clone(&self.storage), &mut stream.as_slice());
            let installed = Partition::install_among(storage, id, source, Batch::new(), among);
            self.partitions.insert(id, installed.expect("installs"));
        }
    }

    pub fn run_jobs(&self) {
        for partition in self.partitions.values() {
            while let Some(job) = partition.next_job() {
                let linked = partition.run(&job);
                drop(job);
                partition.commit(linked).expect("commits");
            }
            partition.let_go().expect("deletes");
            if let Some(job) = partition.graph_job() {
                partition.commit_graph(job.build().expect("builds"));
            }
            let mut files = self.files.lock();
            let files = files.entry(partition.id()).or_default();
            partition.checkpoint(files).expect("is written");
        }
    }

    pub fn assert_scrubs(&self) {
        for partition in self.partitions.values() {
            partition.assert_usage_is_kept();
            let (found, view) = partition.recompute_digests().expect("recomputes");
            assert_eq!(found, view.digests(), "partition {}", partition.id());
        }
    }
}
