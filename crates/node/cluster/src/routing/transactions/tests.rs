//! One node that leads two partitions and applies each entry at once. Time passes only when a test says so.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use engram_core::command::{Associate, InternalCommand, Op, OpOutcome, PartitionCommand, Write};
use engram_core::partition::Partition;
use engram_core::storage::{Batch, StorageError};
use engram_core::transaction::{Prepare, TransactionId, WriteKeys};
use engram_core::types::{
    ClientId, GroupId, HashSlot, Hlc, MemoryId, NodeId, PartitionId, Relation, Release, SlotRange,
    SpaceId, Unit,
};
use engram_proto::convert::{decode_group_command, encode_applied};
use engram_proto::peer::GetQuery;
use futures::FutureExt as _;
use parking_lot::Mutex;
use tokio::sync::{Notify, watch};

use super::{HOLD_MAX, HoldTerms};
use crate::config::BackupCuts;
use crate::consensus::ProposeError;
use crate::control::PartitionRecord;
use crate::routing::fakes::{NoClocks, NoLinks, Solitary, partition, system_seams};
use crate::routing::snapshots::{SnapshotReply, SnapshotRequest};
use crate::routing::tests::{GET, GROUP, HERE, map};
use crate::routing::wire::Ask as _;
use crate::routing::{Deadline, Dialer, Here, Locals, ReadAt, Router, WAIT_MAX};
use crate::seams::{BoxFuture, Clock, Seams, Tasks};

const WALL_MILLIS: u64 = 1_700_000_000_000;
const HOME: PartitionRecord = place(0, 0, SlotRange::ALL.end / 2);
const OTHER: PartitionRecord = place(1, SlotRange::ALL.end / 2, SlotRange::ALL.end);

const fn place(number: u64, start: u16, end: u16) -> PartitionRecord {
    PartitionRecord {
        id: PartitionId(9 + number),
        group: GROUP,
        slots: SlotRange { start, end },
    }
}

struct Node {
    replicas: [Arc<Partition>; 2],
    advances: Arc<Notify>,
    now: watch::Sender<Duration>,
    /// The partition whose entries are refused.
    down: Mutex<Option<PartitionId>>,
    system: Seams,
}

#[async_trait]
impl Clock for Node {
    fn wall_millis(&self) -> u64 {
        WALL_MILLIS
    }

    fn monotonic(&self) -> Duration {
        *self.now.borrow()
    }

    async fn sleep(&self, duration: Duration) {
        let (until, mut now) = (self.monotonic() + duration, self.now.subscribe());
        drop(now.wait_for(|now| *now >= until).await);
    }
}

impl Tasks for Node {
    fn spawn(&self, name: &'static str, future: BoxFuture<()>) {
        self.system.tasks.spawn(name, future);
    }

    fn spawn_blocking(&self, work: Box<dyn FnOnce() + Send>) {
        work();
    }

    fn cores(&self) -> usize {
        1
    }
}

impl Locals for Node {
    fn partition(&self, id: PartitionId) -> Option<Arc<Partition>> {
        self.replicas.iter().find(|it| it.id() == id).cloned()
    }

    fn partitions(&self) -> Vec<(GroupId, Arc<Partition>)> {
        self.replicas.clone().map(|it| (GROUP, it)).into()
    }

    fn kept_stamp(&self) -> Result<Option<Hlc>, StorageError> {
        Ok(None)
    }

    fn keep_stamp(&self, _: Hlc) -> Result<(), StorageError> {
        Ok(())
    }

    fn advances(&self, _: PartitionId) -> Arc<Notify> {
        Arc::clone(&self.advances)
    }
}

#[async_trait]
impl Solitary for Node {
    const LEADER: Option<NodeId> = Some(HERE);

    async fn append(&self, group: GroupId, entry: Bytes) -> Result<Bytes, ProposeError> {
        let (id, command) = decode_group_command(Release::FIFTH, &entry).unwrap();
        if *self.down.lock() == Some(id) {
            self.now.send_modify(|now| *now += WAIT_MAX);
            return Err(ProposeError::NoReplica { group });
        }
        let replica = Locals::partition(self, id).unwrap();
        replica.set_release(Release::FIFTH);
        let applied = replica.apply(&command, &entry, Batch::new()).unwrap();
        self.advances.notify_waiters();
        Ok(encode_applied(&applied))
    }
}

struct Rig {
    node: Arc<Node>,
    router: Router,
}

fn id(counter: u64) -> TransactionId {
    let client = ClientId([1; 16]);
    TransactionId { client, counter }
}

/// Adds evidence to the partition's edge with this target.
fn write(place: PartitionRecord, counter: u64, target: &str) -> Write {
    let mut ids = (0..1_000).map(|number| MemoryId::new(format!("m{number}").as_str()).unwrap());
    let edge = Associate {
        from: ids.find(|id| place.slots.contains(id.hash_slot())).unwrap(),
        to: MemoryId::new(target).unwrap(),
        relation: Relation::new("r").unwrap(),
        weight: Unit::ONE,
        confidence: Unit::ONE,
    };
    Write {
        client: id(counter).client,
        counter,
        retried: false,
        stamp: Hlc::default(),
        ops: vec![(0, Op::Associate(edge))],
    }
}

impl Rig {
    fn new() -> Self {
        let node = Arc::new(Node {
            replicas: [HOME, OTHER].map(|it| partition(it.id, it.slots)),
            advances: Arc::default(),
            now: watch::Sender::new(Duration::ZERO),
            down: Mutex::default(),
            system: system_seams(),
        });
        let seams = Seams {
            clock: node.clone(),
            tasks: node.clone(),
            ..node.system.clone()
        };
        let mut map = map();
        map.release = Release::FIFTH;
        map.groups.get_mut(&GROUP).unwrap().replicas = vec![HERE];
        map.spaces.get_mut(&SpaceId(1)).unwrap().partitions = vec![HOME, OTHER];
        let (_, map) = watch::channel(Arc::new(map));
        let here = Here::new(
            seams.clone(),
            HERE,
            map.clone(),
            node.clone(),
            node.clone(),
            BackupCuts::default(),
        );
        let remote = Arc::new(Dialer::new(
            seams.clone(),
            Arc::new(NoLinks),
            Arc::new(NoClocks),
        ));
        let router = Router::new(seams, map, node.clone(), remote, here.with_readers(&[GET]));
        Self { node, router }
    }

    /// Transaction 1 has locked an edge in each partition.
    async fn prepared() -> Self {
        let rig = Self::new();
        for place in [HOME, OTHER] {
            assert_eq!(rig.prepare(place, 1, "locked").await, OpOutcome::DONE);
        }
        rig
    }

    fn deadline(&self) -> Deadline {
        self.router.deadline(WAIT_MAX)
    }

    fn advance(&self, time: Duration) {
        self.node.now.send_modify(|now| *now += time);
    }

    async fn send(&self, place: PartitionRecord, command: PartitionCommand) -> OpOutcome {
        let applied = Box::pin(self.router.command(place, command, self.deadline())).await;
        applied.unwrap().outcomes.remove(0).1
    }

    async fn write(&self, counter: u64, target: &str) -> OpOutcome {
        self.send(HOME, PartitionCommand::Write(write(HOME, counter, target)))
            .await
    }

    async fn prepare(&self, place: PartitionRecord, counter: u64, target: &str) -> OpOutcome {
        let prepare = Prepare {
            age: WALL_MILLIS,
            home: HashSlot(HOME.slots.start),
            others: vec![HashSlot(OTHER.slots.start)],
            reserved: WriteKeys::default(),
            edges: Vec::new(),
            write: write(place, counter, target),
        };
        self.send(place, InternalCommand::Prepare(Box::new(prepare)).into())
            .await
    }

    async fn commit(&self) -> OpOutcome {
        let (id, commit) = (id(1), true);
        self.send(HOME, InternalCommand::Decide { id, commit }.into())
            .await
    }

    async fn recover(&self, place: PartitionRecord) -> bool {
        let due = self.router.here().survey_transactions();
        let replica = due.iter().find(|it| it.id() == place.id).unwrap();
        self.router.recover(replica).await.is_ok()
    }

    /// The edges, locks and decisions of each partition.
    fn counts(&self) -> [(u64, usize, usize); 2] {
        let replicas = self.node.replicas.each_ref();
        replicas.map(|it| (it.status().edges, it.locks().len(), it.decision_count()))
    }
}

#[tokio::test]
async fn writes_and_fresh_reads_wait_for_a_lock() {
    let rig = Rig::prepared().await;
    let query = GetQuery::default().into_read_query();
    let read = |at: &'static ReadAt| Box::pin(rig.router.read(HOME, &query, at, rig.deadline()));
    let (mut fresh, mut locked) = (
        read(&ReadAt::Linearizable),
        Box::pin(rig.write(2, "locked")),
    );
    assert!((&mut fresh).now_or_never().is_none());
    assert!((&mut locked).now_or_never().is_none());
    read(&ReadAt::Stale).await.unwrap();
    assert_eq!(rig.write(3, "apart").await, OpOutcome::EdgeChanged);
    assert_eq!(rig.prepare(HOME, 4, "locked").await, OpOutcome::CONFLICT);
    assert_eq!(rig.prepare(HOME, 5, "later").await, OpOutcome::DONE);
    assert_eq!(rig.commit().await, OpOutcome::DONE);
    fresh.await.unwrap();
    assert_eq!(locked.await, OpOutcome::EdgeChanged);
}

#[tokio::test]
async fn an_old_lock_follows_its_home_and_is_reported_while_that_is_down() {
    for is_committed in [false, true] {
        let rig = Rig::prepared().await;
        if is_committed {
            assert_eq!(rig.commit().await, OpOutcome::DONE);
        }
        *rig.node.down.lock() = Some(HOME.id);
        for is_old in [false, true] {
            assert_eq!(rig.recover(OTHER).await, !is_old);
            let locks = rig.router.locks_of(OTHER, ReadAt::Stale, rig.deadline());
            assert_eq!(locks.await.unwrap()[0].is_overdue, is_old);
            rig.advance(Duration::from_secs(2));
        }
        *rig.node.down.lock() = None;
        assert!(rig.recover(OTHER).await);
        let edges = u64::from(is_committed);
        assert_eq!(
            rig.counts(),
            [(edges, 0, usize::from(is_committed)), (edges, 0, 0)]
        );
        assert_eq!(rig.commit().await == OpOutcome::DONE, is_committed);
    }
}

#[tokio::test]
async fn a_turn_whose_caller_has_gone_ends_without_expiring() {
    let rig = Rig::new();
    let turn = || Box::pin(rig.router.turn(HOME, [1].into(), rig.deadline()));
    let first = turn().await.unwrap();
    assert!(turn().now_or_never().is_none());
    drop(first);
    assert!(turn().await.is_some());
}

#[tokio::test]
async fn a_decision_stays_until_every_part_is_applied() {
    let rig = Rig::prepared().await;
    assert_eq!(rig.commit().await, OpOutcome::DONE);
    *rig.node.down.lock() = Some(OTHER.id);
    assert!(!rig.recover(HOME).await);
    assert_eq!(rig.counts(), [(1, 0, 1), (0, 1, 0)]);
    *rig.node.down.lock() = None;
    let drained = rig
        .router
        .drain(&rig.node.replicas[0], WAIT_MAX)
        .await
        .unwrap();
    assert_eq!(rig.counts(), [(1, 0, 0); 2]);
    assert!(rig.prepare(HOME, 2, "next").await.lock_holder().is_some());
    drop(drained);
    assert_eq!(rig.prepare(HOME, 3, "next").await, OpOutcome::DONE);
}

#[tokio::test]
async fn a_hold_drains_the_locks_and_then_delays_writes_until_it_ends() {
    for expires in [false, true] {
        let rig = Rig::prepared().await;
        let terms = HoldTerms {
            lasts: HOLD_MAX,
            passes: Some(id(5)),
        };
        let mut holding = Box::pin(rig.router.hold(&[HOME], terms, rig.deadline()));
        assert!((&mut holding).now_or_never().is_none());
        assert!(rig.prepare(HOME, 2, "next").await.lock_holder().is_some());
        assert_eq!(rig.write(3, "apart").await, OpOutcome::EdgeChanged);
        assert_eq!(rig.commit().await, OpOutcome::DONE);
        let hold = holding.await;
        assert!(hold.is_quiet());
        let mut delayed = Box::pin(rig.write(4, "apart"));
        let mut admitted = Box::pin(rig.router.await_admission(&[HOME], rig.deadline()));
        assert!((&mut delayed).now_or_never().is_none());
        assert!((&mut admitted).now_or_never().is_none());
        assert_eq!(rig.write(5, "apart").await, OpOutcome::EdgeChanged);
        match expires {
            true => rig.advance(HOLD_MAX),
            false => drop(hold),
        }
        admitted.await;
        assert_eq!(delayed.await, OpOutcome::EdgeChanged);
    }
}

#[tokio::test]
async fn a_caller_that_opens_a_view_in_the_old_way_learns_of_the_upgrade() {
    let (rig, query) = (Rig::new(), SnapshotRequest::Pin(None).into_read_query());
    let read = rig
        .router
        .read(HOME, &query, &ReadAt::Linearizable, rig.deadline());
    let reply = SnapshotRequest::unwrap_answer(Box::pin(read).await.unwrap().answer);
    assert!(
        matches!(reply, Some(SnapshotReply::Pinned(..))),
        "{reply:?}"
    );
}
