//! The client's copy of the cluster map: the primary of each partition, and the nodes that share its reads.
//!
//! Only a shortcut: any node forwards what is not its own, so a missing or stale map costs a hop
//! and never an answer. Learned when a space is first used, again after a hint or a failure, and
//! when it has grown old.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use engram_proto::v1;
use engram_types::model::{HashSlot, SlotRange};
use parking_lot::RwLock;
use tokio::sync::Mutex;

use crate::machine::Deadline;

/// Age at which a map is learned again.
const MAP_AGE_MAX: Duration = Duration::from_secs(30);
/// Shortest time between two attempts to learn the map of one space.
const LEARN_INTERVAL: Duration = Duration::from_millis(250);
/// Pause after an attempt that failed.
const LEARN_PAUSE: Duration = Duration::from_secs(1);
/// Spaces whose maps are kept.
const SPACES_MAX: usize = 1_024;

/// A read of a whole space learns its map only after so many, so that a short program makes no further call.
const READS_BEFORE_LEARNING: u32 = 8;

#[derive(Default)]
pub(crate) struct Routes {
    spaces: RwLock<HashMap<String, SpaceRoutes>>,
    /// Reads of spaces whose map is not known.
    unrouted: RwLock<HashMap<String, u32>>,
    /// Moves on with each read that several nodes can answer.
    turn: AtomicUsize,
    /// Held by the one caller that learns; the others go unrouted meanwhile.
    pub(crate) learning: Mutex<()>,
}

struct SpaceRoutes {
    layout: Arc<v1::Layout>,
    /// The nodes that hold the most partitions.
    widest: Vec<u64>,
    /// When to learn again; moved to now by a hint or failure.
    learn_at: Deadline,
    /// Not before this, whatever happens.
    not_before: Deadline,
}

/// Where a request goes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Found {
    /// A client address; none if any node is as good.
    Route(Option<String>),
    /// The map is missing or stale.
    Learn,
}

impl Routes {
    /// For a call on one slot, or on the whole space. Reads take turns only where the space has read replicas.
    pub(crate) fn find(&self, space: &str, slot: Option<HashSlot>, is_read: bool) -> Found {
        let spaces = self.spaces.read();
        let routes = match spaces.get(space) {
            None if slot.is_none() && is_read && !self.is_read_often(space) => {
                return Found::Route(None);
            }
            Some(it) if !(it.learn_at.passed() && it.not_before.passed()) => it,
            _ => return Found::Learn,
        };
        let layout = &*routes.layout;
        let owns = |it: &&v1::PartitionLayout| slot.is_some_and(|slot| range_of(it).contains(slot));
        let nodes = match (
            layout.partitions.iter().find(owns),
            is_read && layout.read_replicas > 0,
        ) {
            (Some(owner), true) => [&owner.voters[..], &owner.read_replicas].concat(),
            (Some(owner), false) => vec![owner.primary],
            (None, true) => routes.widest.clone(),
            (None, false) if is_read => Vec::new(),
            (None, false) => {
                let mut primaries = layout.partitions.iter().map(|it| it.primary);
                let first = primaries.next();
                Vec::from_iter(first.filter(|first| primaries.all(|it| it == *first)))
            }
        };
        let addresses = Vec::from_iter(nodes.iter().filter_map(|node| layout.addresses.get(node)));
        let turn = self
            .turn
            .fetch_add(usize::from(addresses.len() > 1), Ordering::Relaxed);
        Found::Route(
            turn.checked_rem(addresses.len())
                .map(|at| addresses[at].clone()),
        )
    }

    fn is_read_often(&self, space: &str) -> bool {
        let mut unrouted = self.unrouted.write();
        if unrouted.len() >= SPACES_MAX {
            unrouted.clear();
        }
        let reads = unrouted.entry(space.to_owned()).or_default();
        *reads = reads.saturating_add(1);
        *reads > READS_BEFORE_LEARNING
    }

    /// The map of `space` is to be learned again.
    pub(crate) fn stale(&self, space: &str) {
        if let Some(routes) = self.spaces.write().get_mut(space) {
            routes.learn_at = Deadline::after(Duration::ZERO);
        }
    }

    /// Goes on with what is known of `space` for a while, since nobody could say more.
    pub(crate) fn not_learned(&self, space: &str) {
        let known = self
            .spaces
            .read()
            .get(space)
            .map(|it| Arc::clone(&it.layout));
        self.keep(
            space,
            known.unwrap_or_default(),
            Duration::ZERO,
            LEARN_PAUSE,
        );
    }

    pub(crate) fn forget(&self, space: &str) {
        self.spaces.write().remove(space);
    }

    /// Takes over what the cluster answered; an empty layout keeps unrouted calls from asking at once again.
    pub(crate) fn learned(&self, space: &str, layout: v1::Layout) {
        self.keep(space, Arc::new(layout), MAP_AGE_MAX, LEARN_INTERVAL);
    }

    fn keep(&self, space: &str, layout: Arc<v1::Layout>, age: Duration, pause: Duration) {
        let mut held = BTreeMap::<u64, usize>::new();
        for partition in &layout.partitions {
            let nodes = partition.voters.iter().chain(&partition.read_replicas);
            for node in nodes.filter(|node| layout.addresses.contains_key(node)) {
                *held.entry(*node).or_default() += 1;
            }
        }
        let most = held.values().copied().max();
        held.retain(|_, count| Some(*count) == most);
        let routes = SpaceRoutes {
            layout,
            widest: held.into_keys().collect(),
            learn_at: Deadline::after(age),
            not_before: Deadline::after(pause),
        };
        let mut spaces = self.spaces.write();
        if spaces.len() >= SPACES_MAX {
            spaces.clear();
        }
        spaces.insert(space.to_owned(), routes);
    }
}

fn range_of(partition: &v1::PartitionLayout) -> SlotRange {
    let [start, end] = [partition.slot_start, partition.slot_end].map(|it| it as u16);
    SlotRange { start, end }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn partition(slots: SlotRange, primary: u64) -> v1::PartitionLayout {
        v1::PartitionLayout {
            slot_start: slots.start.into(),
            slot_end: slots.end.into(),
            primary,
            ..Default::default()
        }
    }

    fn layout_of(nodes: &[u64], partitions: &[v1::PartitionLayout]) -> v1::Layout {
        let addresses = nodes.iter().map(|id| (*id, format!("n{id}:7400")));
        v1::Layout {
            partitions: partitions.to_vec(),
            addresses: addresses.collect(),
            ..Default::default()
        }
    }

    #[test]
    fn a_memory_is_routed_to_the_primary_of_its_slot() {
        let routes = Routes::default();
        assert_eq!(
            routes.find("s", Some(HashSlot::of("a")), false),
            Found::Learn
        );
        let slots = SlotRange::split_evenly(3);
        let partitions: Vec<v1::PartitionLayout> = slots
            .iter()
            .zip([1, 2, 3])
            .map(|(range, node)| partition(*range, node))
            .collect();
        routes.learned("s", layout_of(&[1, 2, 3], &partitions));
        for id in ["a", "b", "dog.n.02084071", "{tag}x", "{tag}y"] {
            let slot = HashSlot::of(id);
            let owner = slots
                .iter()
                .position(|range| range.contains(slot))
                .expect("covered");
            let expected = format!("n{}:7400", owner + 1);
            assert_eq!(
                routes.find("s", Some(HashSlot::of(id)), false),
                Found::Route(Some(expected))
            );
        }
        assert_eq!(
            routes.find("other", Some(HashSlot::of("a")), false),
            Found::Learn
        );
    }

    #[test]
    fn a_write_to_the_whole_space_is_routed_only_if_one_node_leads_all_of_it() {
        let routes = Routes::default();
        assert_eq!(routes.find("s", None, false), Found::Learn);
        for (primaries, expected) in [([2, 2], Some("n2:7400".into())), ([1, 2], None)] {
            let halves = SlotRange::split_evenly(2).into_iter().zip(primaries);
            let halves = Vec::from_iter(halves.map(|(slots, node)| partition(slots, node)));
            routes.learned("s", layout_of(&[1, 2], &halves));
            assert_eq!(routes.find("s", None, false), Found::Route(expected));
            assert_eq!(routes.find("s", None, true), Found::Route(None));
        }
    }

    #[test]
    fn a_partition_without_primary_is_unrouted() {
        let routes = Routes::default();
        routes.learned("s", layout_of(&[1], &[partition(SlotRange::ALL, 0)]));
        assert_eq!(
            routes.find("s", Some(HashSlot::of("a")), false),
            Found::Route(None)
        );
    }

    #[test]
    fn what_is_known_is_used_while_no_more_can_be_learned() {
        let routes = Routes::default();
        routes.not_learned("new");
        assert_eq!(
            routes.find("new", Some(HashSlot::of("a")), false),
            Found::Route(None)
        );
        routes.learned("s", layout_of(&[1], &[partition(SlotRange::ALL, 1)]));
        routes.not_learned("s");
        assert_eq!(
            routes.find("s", Some(HashSlot::of("a")), false),
            Found::Route(Some("n1:7400".into()))
        );
    }

    #[test]
    fn a_stale_map_is_used_until_it_may_be_learned_again() {
        let routes = Routes::default();
        routes.learned("s", layout_of(&[1], &[partition(SlotRange::ALL, 1)]));
        routes.stale("s");
        assert_eq!(
            routes.find("s", Some(HashSlot::of("a")), false),
            Found::Route(Some("n1:7400".into()))
        );
        routes.forget("s");
        assert_eq!(
            routes.find("s", Some(HashSlot::of("a")), false),
            Found::Learn
        );
    }

    #[test]
    fn reads_take_turns_among_the_nodes_that_hold_what_they_need() {
        let halves = SlotRange::split_evenly(2)
            .into_iter()
            .map(|it| partition(it, 1));
        let mut layout = layout_of(&[1, 2, 3], &Vec::from_iter(halves));
        for (partition, readers) in layout.partitions.iter_mut().zip([vec![2, 3], vec![2]]) {
            (partition.voters, partition.read_replicas) = (vec![1], readers);
        }
        layout.read_replicas = 2;
        let routes = Routes::default();
        routes.learned("s", layout);
        let asked = |slot, is_read| {
            let found = (0..6).map(|_| format!("{:?}", routes.find("s", slot, is_read)));
            found.collect::<std::collections::BTreeSet<_>>().len()
        };
        let first = Some(HashSlot(0));
        assert_eq!(
            [asked(first, true), asked(first, false), asked(None, true)],
            [3, 1, 2]
        );
    }
}
