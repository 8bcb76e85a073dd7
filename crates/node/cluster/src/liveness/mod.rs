//! Liveness of node pairs: a heartbeat of about 200 ms in the stream that all groups share, so that
//! a dead primary is noticed long before SWIM declares its node down.
//!
//! [`Watch`] decides, as a pure step; [`Heartbeats`] beats. What must hold: a loss is reported once
//! per loss, and never decides who leads. A node that stays silent on every way becomes unreachable,
//! which only makes calls fail sooner.

mod clocks;
mod ways;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use engram_core::storage::Fullness;
use engram_core::types::NodeId;
use engram_proto::peer::NodeVitals;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;

use crate::consensus::{self, Consensus};
use crate::control::ControlPlane;
use crate::membership::{Liveness, LivenessView};
use crate::seams::{Seams, next_look};
use crate::transport::{Pulse, Way};

#[cfg(test)]
pub(crate) use crate::transport::clocks::TimeUnknown;
pub use crate::transport::clocks::{Clocks, expiry};
pub(crate) use crate::transport::clocks::{TOO_LATE, time_left};

/// Between two beats to the same node.
pub const BEAT_PERIOD: Duration = Duration::from_millis(200);
/// A node that has not answered for this long counts as lost.
pub(crate) const LOSS_AFTER: Duration = Duration::from_millis(800);
/// A node that is lost for this long counts as unreachable.
const UNREACHABLE_AFTER: Duration = Duration::from_secs(2);

/// What a node says of itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Vitals {
    /// Drawn at each process start.
    pub incarnation: u64,
    /// Replicas there that stopped or lost leadership since then.
    pub lost_replicas: u64,
    /// Its time since then.
    pub monotonic_millis: u64,
    /// Data groups of which it has a replica, or remains of one.
    pub replicas: u64,
    /// A write to its disk has failed: it answers, and none of its replicas runs.
    pub store_failed: bool,
}

/// What a step found.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// Nothing new.
    Steady,
    /// It answers again, or for the first time.
    Found,
    /// It is silent, or another process answers in its place.
    Lost(Loss),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Loss {
    Silent,
    Restarted,
    /// The node lives, but replicas there stopped or lost leadership.
    Replicas,
}

/// What is known of one other node.
#[derive(Clone, Debug)]
pub struct Watch {
    last_answer: Duration,
    vitals: Option<Vitals>,
    silent: bool,
    /// When the silence was first noticed. A pause of this process before then does not count against the node.
    lost_at: Duration,
    is_unreachable: bool,
}

impl Watch {
    /// Of a node that was not heard of yet: until it answers, its silence is no loss.
    #[must_use]
    pub fn new(now: Duration) -> Self {
        Self {
            last_answer: now,
            vitals: None,
            silent: false,
            lost_at: now,
            is_unreachable: false,
        }
    }

    pub fn answered(&mut self, now: Duration, vitals: Vitals) -> Verdict {
        (self.last_answer, self.is_unreachable) = (now, false);
        let was_silent = std::mem::take(&mut self.silent);
        match self.vitals.replace(vitals) {
            None => Verdict::Found,
            Some(before) if before.incarnation != vitals.incarnation => {
                Verdict::Lost(Loss::Restarted)
            }
            Some(before) if before.lost_replicas != vitals.lost_replicas => {
                Verdict::Lost(Loss::Replicas)
            }
            Some(_) if was_silent => Verdict::Found,
            Some(_) => Verdict::Steady,
        }
    }

    pub fn passed(&mut self, now: Duration) -> Verdict {
        let overdue = now.saturating_sub(self.last_answer) >= LOSS_AFTER;
        if overdue && !self.silent {
            (self.silent, self.lost_at) = (true, now);
            // Also of a node that never answered: this process may have started after its death.
            return Verdict::Lost(Loss::Silent);
        }
        self.is_unreachable = self.silent && now >= self.lost_at + UNREACHABLE_AFTER;
        Verdict::Steady
    }

    #[must_use]
    pub fn is_alive(&self) -> bool {
        self.vitals.is_some() && !self.silent
    }

    /// Whether the node has said lately that its store has failed.
    fn has_failed(&self) -> bool {
        !self.silent && self.vitals.is_some_and(|vitals| vitals.store_failed)
    }

    /// Whether the node has said lately that it has no replica of any data group.
    #[must_use]
    pub fn is_bare(&self) -> bool {
        let vitals = self.vitals.filter(|_| !self.silent);
        vitals.is_some_and(|vitals| vitals.replicas == 0)
    }
}

/// The heartbeats of this node. Cheap to clone.
#[derive(Clone)]
pub struct Heartbeats {
    shared: Arc<Shared>,
}

struct Shared {
    seams: Seams,
    plane: ControlPlane,
    consensus: Consensus,
    incarnation: u64,
    lost_replicas: AtomicU64,
    watches: Mutex<BTreeMap<NodeId, Watch>>,
    /// The certificate expiry that each node reported last, this node included.
    certificates: Mutex<BTreeMap<NodeId, u64>>,
    /// The other nodes whose last answer said that their disk is full.
    full: Mutex<BTreeSet<NodeId>>,
}

impl Heartbeats {
    #[must_use]
    pub fn new(seams: Seams, plane: ControlPlane, consensus: Consensus) -> Self {
        let mut bytes = [0; 8];
        seams.entropy.fill(&mut bytes);
        let incarnation = u64::from_le_bytes(bytes);
        let (lost_replicas, watches) = (AtomicU64::new(0), Mutex::new(BTreeMap::new()));
        let shared = Shared {
            seams,
            plane,
            consensus,
            incarnation,
            lost_replicas,
            watches,
            certificates: Mutex::default(),
            full: Mutex::default(),
        };
        Self {
            shared: Arc::new(shared),
        }
    }

    /// A replica here stopped or lost leadership: the others learn it with the next beat.
    pub fn count_lost_replica(&self) {
        self.shared.lost_replicas.fetch_add(1, Ordering::Relaxed);
    }

    /// When a node's TLS certificate expires, in Unix milliseconds; 0 if it has reported none.
    #[must_use]
    pub fn certificate_expiry(&self, node: NodeId) -> u64 {
        let certificates = self.shared.certificates.lock();
        certificates.get(&node).copied().unwrap_or(0)
    }

    /// Records a node's certificate expiry. That of this node goes out with its heartbeats.
    pub fn set_certificate_expiry(&self, node: NodeId, millis: u64) {
        self.shared.certificates.lock().insert(node, millis);
    }

    /// Whether the node answered lately.
    #[must_use]
    pub fn is_alive(&self, node: NodeId) -> bool {
        node == self.shared.plane.local()
            || self
                .shared
                .watches
                .lock()
                .get(&node)
                .is_some_and(Watch::is_alive)
    }

    /// The nodes whose disks are full, this one included.
    #[must_use]
    pub fn full_nodes(&self) -> BTreeSet<NodeId> {
        let mut full = self.shared.full.lock().clone();
        full.retain(|node| self.is_alive(*node));
        if self.is_full() {
            full.insert(self.shared.plane.local());
        }
        full
    }

    /// Whether this node's disk has so many bytes to spare.
    #[must_use]
    pub fn has_room_for(&self, bytes: u64) -> bool {
        let room = self.shared.consensus.recent_room();
        room.is_none_or(|room| room.spare_bytes >= bytes)
    }

    fn is_full(&self) -> bool {
        self.shared.consensus.fullness() != Fullness::Roomy
    }

    /// Takes the nodes for dead whose stores have failed or whose disks are full: they answer, and are no place for a replica.
    #[must_use]
    pub fn without_failed(&self, mut view: LivenessView) -> LivenessView {
        if self.shared.consensus.has_failed() {
            view.insert(self.shared.plane.local(), Liveness::Dead);
        }
        view.extend(self.full_nodes().into_iter().map(|it| (it, Liveness::Dead)));
        let watches = self.shared.watches.lock();
        let failed = watches.iter().filter(|(_, watch)| watch.has_failed());
        view.extend(failed.map(|(node, _)| (*node, Liveness::Dead)));
        view
    }

    /// What a node last said of itself; `None` while it is silent.
    fn pulse_of(&self, node: NodeId) -> Option<consensus::Pulse> {
        if node == self.shared.plane.local() {
            return Some(consensus::Pulse {
                incarnation: self.shared.incarnation,
                lost_replicas: self.shared.lost_replicas.load(Ordering::Relaxed),
            });
        }
        let watches = self.shared.watches.lock();
        let vitals = watches.get(&node).filter(|watch| !watch.silent)?.vitals?;
        Some(consensus::Pulse {
            incarnation: vitals.incarnation,
            lost_replicas: vitals.lost_replicas,
        })
    }

    /// Whether a node has nothing left that the cluster could lose with it.
    #[must_use]
    pub fn is_bare(&self, node: NodeId) -> bool {
        if node == self.shared.plane.local() {
            return self.shared.consensus.data_groups() == 0;
        }
        let watches = self.shared.watches.lock();
        watches.get(&node).is_some_and(Watch::is_bare)
    }

    /// Beats to all nodes of the map until `stop`.
    pub async fn run(self, stop: CancellationToken) {
        let local = self.shared.plane.local();
        let mut beating: BTreeMap<NodeId, CancellationToken> = BTreeMap::new();
        let mut watch = self.shared.plane.watch();
        loop {
            let map = watch.borrow_and_update().clone();
            beating.retain(|node, pair| {
                let stays = map.nodes.contains_key(node);
                if !stays {
                    pair.cancel();
                    self.shared.watches.lock().remove(node);
                    self.shared.certificates.lock().remove(node);
                }
                stays
            });
            for node in map.nodes.keys().copied().filter(|node| *node != local) {
                beating.entry(node).or_insert_with(|| {
                    let pair = stop.child_token();
                    let beats = self.clone().watch_over(node, pair.clone());
                    self.shared.seams.spawn("heartbeat", beats);
                    pair
                });
            }
            tokio::select! {
                biased;
                () = stop.cancelled() => return,
                changed = watch.changed() => if changed.is_err() { return },
            }
        }
    }

    async fn watch_over(self, node: NodeId, stop: CancellationToken) {
        let search = Notify::new();
        tokio::select! {
            biased;
            () = self.beat_to(node, &search, stop) => {}
            () = self.find_ways(node, &search) => {}
        }
    }

    async fn beat_to(&self, node: NodeId, search: &Notify, stop: CancellationToken) {
        let clock = &self.shared.seams.clock;
        let start = Watch::new(clock.monotonic());
        self.shared.watches.lock().insert(node, start);
        while !stop.is_cancelled() {
            let begun = clock.monotonic();
            let answer = self.beat(node).await;
            let now = clock.monotonic();
            let (verdict, watch) = match self.shared.watches.lock().get_mut(&node) {
                Some(watch) => match answer {
                    Some(vitals) => (watch.answered(now, vitals), watch.clone()),
                    None => (watch.passed(now), watch.clone()),
                },
                None => return,
            };
            self.report(node, verdict);
            self.note_reach(node, watch.is_unreachable);
            if watch.silent || self.shared.consensus.peers().way(node) != Way::Direct {
                search.notify_one();
            }
            let rest = next_look(begun, BEAT_PERIOD).saturating_sub(now);
            tokio::select! {
                biased;
                () = stop.cancelled() => return,
                () = clock.sleep(rest) => {}
            }
        }
    }

    fn note_reach(&self, node: NodeId, is_unreachable: bool) {
        let (peers, plane) = (self.shared.consensus.peers(), &self.shared.plane);
        if peers.set_unreachable(node, is_unreachable) && is_unreachable && plane.is_cut_off() {
            tracing::warn!("this node cannot reach a majority of the cluster");
            for other in plane.map().nodes.keys() {
                if peers.is_unreachable(*other) {
                    peers.abandon_connections(*other);
                }
            }
        }
    }

    fn report(&self, node: NodeId, verdict: Verdict) {
        match verdict {
            Verdict::Steady => {}
            Verdict::Found => tracing::info!(peer = node.0, "heartbeat found"),
            Verdict::Lost(loss) => {
                metrics::counter!("engram_heartbeat_losses_total").increment(1);
                tracing::warn!(peer = node.0, ?loss, "heartbeat lost");
                self.shared.consensus.on_node_lost(node);
            }
        }
    }

    async fn beat(&self, node: NodeId) -> Option<Vitals> {
        let link = self.shared.consensus.link(node);
        let vitals = link.beat(self.vitals(), LOSS_AFTER).await?;
        self.set_certificate_expiry(node, vitals.certificate_expires_millis);
        match link.is_disk_full() {
            true => self.shared.full.lock().insert(node),
            false => self.shared.full.lock().remove(&node),
        };
        Some(Vitals {
            incarnation: vitals.incarnation,
            lost_replicas: vitals.lost_replicas,
            monotonic_millis: vitals.monotonic_millis,
            replicas: vitals.replicas,
            store_failed: vitals.store_failed,
        })
    }
}

impl Pulse for Heartbeats {
    fn vitals(&self) -> NodeVitals {
        NodeVitals {
            incarnation: self.shared.incarnation,
            lost_replicas: self.shared.lost_replicas.load(Ordering::Relaxed),
            monotonic_millis: self.shared.seams.clock.monotonic().as_millis() as u64,
            replicas: self.shared.consensus.data_groups() as u64,
            store_failed: self.shared.consensus.has_failed(),
            certificate_expires_millis: self.certificate_expiry(self.shared.plane.local()),
            // The transport sets it.
            disk_full: false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(millis: u64) -> Duration {
        Duration::from_millis(millis)
    }

    fn vitals(incarnation: u64, lost_replicas: u64) -> Vitals {
        Vitals {
            incarnation,
            lost_replicas,
            monotonic_millis: 0,
            replicas: 0,
            store_failed: false,
        }
    }

    #[test]
    fn silence_is_a_loss_once() {
        let mut watch = Watch::new(at(0));
        assert_eq!(watch.answered(at(100), vitals(1, 0)), Verdict::Found);
        assert_eq!(watch.answered(at(300), vitals(1, 0)), Verdict::Steady);
        assert_eq!(watch.passed(at(1_099)), Verdict::Steady);
        assert!(watch.is_alive());
        assert_eq!(watch.passed(at(1_100)), Verdict::Lost(Loss::Silent));
        assert_eq!(watch.passed(at(1_300)), Verdict::Steady);
        assert!(!watch.is_alive());
        assert_eq!(watch.answered(at(1_500), vitals(1, 0)), Verdict::Found);
        assert_eq!(watch.passed(at(2_300)), Verdict::Lost(Loss::Silent));
    }

    #[test]
    fn a_pause_of_this_process_makes_nobody_unreachable() {
        let mut watch = Watch::new(at(0));
        let passed = |millis| {
            watch.passed(at(millis));
            watch.is_unreachable
        };
        assert_eq!([60_000, 61_999, 62_000].map(passed), [false, false, true]);
        watch.answered(at(62_100), vitals(1, 0));
        assert!(!watch.is_unreachable);
    }

    #[test]
    fn a_node_that_never_answers_is_lost_too() {
        let mut watch = Watch::new(at(0));
        assert_eq!(watch.passed(at(799)), Verdict::Steady);
        assert_eq!(watch.passed(at(800)), Verdict::Lost(Loss::Silent));
        assert!(!watch.is_alive());
    }

    #[test]
    fn a_restart_between_two_beats_is_a_loss() {
        let mut watch = Watch::new(at(0));
        watch.answered(at(100), vitals(1, 5));
        assert_eq!(
            watch.answered(at(300), vitals(2, 0)),
            Verdict::Lost(Loss::Restarted)
        );
        assert_eq!(watch.answered(at(500), vitals(2, 0)), Verdict::Steady);
        assert_eq!(
            watch.answered(at(700), vitals(2, 1)),
            Verdict::Lost(Loss::Replicas)
        );
    }
}
