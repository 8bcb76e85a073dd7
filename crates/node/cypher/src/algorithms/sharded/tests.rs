//! Compares every division of a graph into shards with the whole graph, and counts rounds and bytes.

use std::cell::Cell;
use std::rc::Rc;

use proptest::collection::vec;
use proptest::prelude::*;

use super::places::Division;
use super::wire::{add_sums, put_sums};
use super::*;
use crate::algorithms::tests::{Edge, allowance, graph, graphs, topology, unlimited};
use crate::algorithms::{self, PageRank};
use crate::value::Path;
use crate::{ErrorKind, Value};

const BOTH: Ways = Ways {
    forward: true,
    backward: true,
};
const BACKWARD: Ways = Ways {
    forward: false,
    backward: true,
};

/// The first keys are far apart, as hashes are. Those of a larger graph crowd into the last range.
fn key(node: usize) -> Key {
    (node.min(15) as Key) << 124 | node as Key
}

/// A node's handle is its number, and a relation's name is the position of its edge.
struct Numbers;

impl Sharded for Numbers {
    fn is_spread(&self) -> bool {
        true
    }

    fn load(
        &self,
        _: &Projection,
        _: Ordered,
        _: &mut dyn Meter,
    ) -> Result<Option<Box<dyn Shards + '_>>> {
        Ok(None)
    }

    fn key(&self, node: NodeId) -> Key {
        key(node.0 as usize)
    }

    fn handles(&self, nodes: &mut dyn Iterator<Item = (u16, Key)>) -> Result<Vec<NodeId>> {
        Ok(nodes.map(|it| NodeId(it.1 as u64)).collect())
    }

    fn relationship(&self, _: [NodeId; 2], relation: &str) -> Result<RelationshipId> {
        Ok(RelationshipId(relation.parse().unwrap()))
    }
}

#[derive(Clone, Copy, Default)]
struct Costs {
    rounds: usize,
    /// From shard to shard, in the rounds of PageRank.
    pushed_bytes: usize,
    pushes: usize,
    read_bytes: usize,
}

/// Also passes each order through its encoding.
struct Counted(InProcess, Rc<Cell<Costs>>);

impl Shards for Counted {
    fn count(&self) -> usize {
        self.0.count()
    }

    fn step_some(
        &mut self,
        shards: Range<usize>,
        order: &Order,
        meter: &mut dyn Meter,
    ) -> Result<Totals> {
        let sent = Order::decode(&order.encode())?;
        let (totals, mut costs) = (
            self.0.step_some(shards.clone(), &sent, meter)?,
            self.1.get(),
        );
        costs.rounds += 1;
        if matches!(order, Order::Push { .. } | Order::Turn(_)) {
            costs.pushes += 1;
            costs.pushed_bytes += self.0.sent[shards]
                .iter()
                .flatten()
                .map(Vec::len)
                .sum::<usize>();
        }
        self.1.set(costs);
        Ok(totals)
    }

    fn read(&mut self, from: &[(usize, usize)], len: usize) -> Result<Vec<Vec<u8>>> {
        let (pages, mut costs) = (self.0.read(from, len)?, self.1.get());
        costs.read_bytes += pages.iter().map(Vec::len).sum::<usize>();
        self.1.set(costs);
        Ok(pages)
    }
}

/// `homes` has the shard of each node. Targets beyond them do not exist.
fn divide(homes: &[usize], edges: &[Edge]) -> (Box<dyn Shards>, Rc<Cell<Costs>>) {
    let count = homes.iter().max().map_or(1, |it| it + 1);
    let shard = |number: usize| {
        let home = |node: usize| homes.get(node).copied().unwrap_or((number + 1) % count);
        let own = (0..homes.len()).filter(|it| homes[*it] == number);
        let mut shard = Shard {
            keys: own.map(key).collect(),
            ghosts: vec![Vec::new(); count],
            ..Shard::default()
        };
        shard.parts = vec![0; shard.keys.len()];
        let mut edges = Vec::from_iter(
            edges
                .iter()
                .enumerate()
                .filter(|it| homes[it.1.0] == number),
        );
        edges.retain(|it| it.1.1 < homes.len() || count > 1);
        edges.sort_by_key(|it| it.1.0);
        for (_, edge) in edges.iter().filter(|it| home(it.1.1) != number) {
            shard.ghosts[home(edge.1)].push(key(edge.1));
        }
        for keys in &mut shard.ghosts {
            keys.sort_unstable();
            keys.dedup();
        }
        let slots = shard.keys.iter().chain(shard.ghosts.iter().flatten());
        let slots =
            std::collections::BTreeMap::from_iter(slots.map(|it| *it as u64 as usize).zip(0_u32..));
        for (position, (source, target, weight)) in edges {
            shard.edges.push(slots[source], slots[target], *weight);
            shard.edges.relations.push(shard.relations.len() as u32);
            shard.relations.push(position.to_string().into());
        }
        shard
    };
    let (shards, costs) = (
        InProcess::new((0..count).map(shard).collect()),
        Rc::default(),
    );
    (Box::new(Counted(shards, Rc::clone(&costs))), costs)
}

/// Checks that the nodes ascend.
fn values(mut rows: NodeRows<'_>) -> Vec<Value> {
    let (mut all, mut nodes) = (Vec::new(), Vec::new());
    loop {
        let batch = rows.next_batch(true, &mut unlimited()).unwrap();
        if batch.1.is_empty() {
            assert!(nodes.is_sorted_by(|a: &NodeId, b| a.0 < b.0) && nodes.len() == all.len());
            return all;
        }
        nodes.extend(batch.0);
        all.extend(batch.1);
    }
}

fn settings(ways: Ways) -> Settings {
    Settings {
        damping: 0.85,
        tolerance: 1e-10,
        ways,
        sources: Vec::new(),
        top: None,
    }
}

fn scores(homes: &[usize], edges: &[Edge], settings: &Settings) -> (Vec<f64>, Costs) {
    let (shards, costs) = divide(homes, edges);
    let rows = page_rank((shards, Handles::Of(&Numbers)), settings, &mut unlimited());
    let scores = values(rows.unwrap().unwrap());
    (
        scores.iter().map(|it| it.as_number().unwrap()).collect(),
        costs.get(),
    )
}

fn swept(
    homes: &[usize],
    edges: &[Edge],
    division: Division,
    settings: &Settings,
) -> (Vec<u64>, Costs) {
    let (shards, costs) = divide(homes, edges);
    let division = Division {
        hosts: division.hosts.min(shards.count() as u32),
        ..division
    };
    let rows = swept_page_rank(
        (shards, Handles::Of(&Numbers)),
        division,
        settings,
        &mut unlimited(),
    );
    let scores = values(rows.unwrap().unwrap());
    let bits = scores.iter().map(|it| it.as_number().unwrap().to_bits());
    (bits.collect(), costs.get())
}

/// The bits of the default PageRank on one partition.
fn unsharded(count: usize, edges: &[Edge], settings: &Settings) -> Vec<u64> {
    let (graph, meter) = (graph(count, edges), &mut unlimited());
    let graph = match (settings.ways.forward, settings.ways.backward) {
        (_, false) => graph,
        (false, true) => graph.reversed(meter).unwrap(),
        (true, true) => graph.undirected(meter).unwrap(),
    };
    let settings = PageRank {
        damping: settings.damping,
        tolerance: settings.tolerance,
        sources: settings.sources.iter().map(|it| *it as u32).collect(),
    };
    let scores = algorithms::page_rank(&graph, &settings, meter).unwrap();
    scores.into_iter().map(f64::to_bits).collect()
}

/// Half of the edges end at a few hubs, some of which have more than the largest class of in-degrees.
fn skewed(count: usize, draw: &mut impl FnMut(usize) -> usize) -> Vec<Edge> {
    let mut target = || {
        let below = [count, 1 + draw(30)][draw(2)];
        (draw(count * 9 / 10), draw(below), 1.0)
    };
    (0..5 * count).map(|_| target()).collect()
}

fn components(homes: &[usize], edges: &[Edge]) -> (Vec<u32>, Costs) {
    let (shards, costs) = divide(homes, edges);
    let rows = weak_components((shards, Handles::Of(&Numbers)), &mut unlimited());
    let numbers = values(rows.unwrap());
    (
        numbers
            .iter()
            .map(|it| it.as_number().unwrap() as u32)
            .collect(),
        costs.get(),
    )
}

/// With edges to a node that does not exist, whose weight would be an error.
fn with_dangling(count: usize, edges: &[Edge]) -> Vec<Edge> {
    [edges, &[(0, count, -1.0), (count - 1, count + 1, 1.0)]].concat()
}

fn draws() -> impl FnMut(usize) -> usize {
    let mut state = 1_u64;
    move |below| {
        state = state
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1);
        (state >> 33) as usize % below
    }
}

proptest! {
    #[test]
    fn page_rank_has_the_same_bits_on_any_shards(
        (count, edges) in graphs(),
        homes in vec(0..4_usize, 12),
        sources in vec(any::<bool>(), 0..3),
        (way, damping) in (0..3_usize, prop_oneof![Just(0.0), Just(0.85), Just(0.99)]),
        scale in prop_oneof![Just(1.0), Just(0.1), Just(1e-200)],
    ) {
        let edges = Vec::from_iter(edges.iter().map(|it| (it.0, it.1, it.2 * scale)));
        let sources = Vec::from_iter((0..count as u32).zip(sources).filter(|it| it.1).map(|it| it.0));
        let settings = Settings {
            damping,
            sources: sources.iter().map(|it| key(*it as usize)).collect(),
            ..settings([Ways::FORWARD, BACKWARD, BOTH][way])
        };
        let reordered = Vec::from_iter(with_dangling(count, &edges).into_iter().rev());
        let whole = scores(&vec![0; count], &edges, &settings).0;
        prop_assert_eq!(&scores(&homes[..count], &reordered, &settings).0, &whole);

        let (graph, meter) = (graph(count, &edges), &mut unlimited());
        let graph = [graph.clone(), graph.reversed(meter)?, graph.undirected(meter)?];
        let exact = PageRank { damping, tolerance: 1e-13, sources };
        let exact = algorithms::page_rank(&graph[way], &exact, meter)?;
        let error: f64 = exact.iter().zip(&whole).map(|(a, b)| (a - b).abs()).sum();
        prop_assert!(error < 2e-10 / (1.0 - damping), "{}", error);
    }

    #[test]
    fn sweeps_have_the_bits_of_one_partition(
        (count, edges) in graphs(),
        // Sums of these depend on their order. Without them, half of the graphs have no weights.
        factors in prop_oneof![Just(vec![1.0; 30]), vec(prop_oneof![Just(1.0), 0.0..9.0], 30)],
        homes in vec(0..5_usize, 12),
        (hosts, laps) in (1..6_u32, 1..4_u32),
        sources in vec(any::<bool>(), 0..6),
        (way, damping) in (0..3_usize, prop_oneof![Just(0.0), Just(0.85), Just(0.97)]),
    ) {
        let edges = Vec::from_iter(edges.iter().zip(factors).map(|(it, factor)| (it.0, it.1, it.2 * factor)));
        let settings = Settings {
            damping,
            sources: (0..count).zip(sources).filter(|it| it.1).map(|it| key(it.0)).collect(),
            ..settings([Ways::FORWARD, BACKWARD, BOTH][way])
        };
        let found = swept(&homes[..count], &with_dangling(count, &edges), Division { hosts, laps }, &settings);
        prop_assert_eq!(found.0, unsharded(count, &edges, &settings));
    }

    #[test]
    fn components_are_those_of_the_whole_graph(
        count in 1..60_usize,
        ends in vec((0..60_usize, 0..60_usize), 0..60),
        homes in vec(0..6_usize, 60),
    ) {
        let edges = Vec::from_iter(ends.iter().map(|it| (it.0 % count, it.1 % count, 1.0)));
        let whole = algorithms::weak_components(&graph(count, &edges), &mut unlimited())?;
        prop_assert_eq!(components(&homes[..count], &with_dangling(count, &edges)).0, whole);
    }

    #[test]
    fn gathering_gives_the_arrays_of_the_whole_graph((count, edges) in graphs(), homes in vec(0..4_usize, 12)) {
        let shards = divide(&homes[..count], &with_dangling(count, &edges)).0;
        let (gathered, relations) = gather(shards, &Numbers, true, &mut unlimited())?;
        let whole = topology(count, &edges);
        prop_assert_eq!(&gathered.nodes, &whole.nodes);
        prop_assert_eq!((&gathered.offsets, &gathered.targets), (&whole.offsets, &whole.targets));
        for (at, expected) in whole.relationships.iter().enumerate() {
            let (source, target, weight) = edges[expected.0 as usize];
            prop_assert_eq!(gathered.weights.get(at).copied().unwrap_or(1.0), weight);
            let mut path = Path::new(vec![whole.nodes[target], whole.nodes[source]], vec![gathered.relationships[at]]);
            relations.resolve(&mut path, &whole.nodes)?;
            prop_assert_eq!(&path.relationships[0], expected);
        }
    }

    #[test]
    fn sums_of_any_width_arrive_unchanged(sums in vec(any::<i64>(), 0..200), shift in 0..64_u32) {
        let sums = Vec::from_iter(sums.iter().map(|it| it >> shift));
        let (mut message, mut arrived) = (Vec::new(), vec![0; sums.len()]);
        put_sums(&sums, &mut message);
        let slots = Vec::from_iter(0..sums.len() as u32);
        add_sums(&message, &slots, &mut arrived)?;
        prop_assert_eq!(&arrived, &sums);
        prop_assert!(message.pop().is_none() || add_sums(&message, &slots, &mut arrived).is_err());
    }
}

#[test]
fn a_round_sends_about_two_bytes_for_each_distinct_target() {
    let (count, mut draw) = (4000, draws());
    let homes = Vec::from_iter((0..count).map(|_| draw(4)));
    let edges = Vec::from_iter((0..10 * count).map(|_| (draw(count), draw(count / 10), 1.0)));
    let crossing = edges.iter().filter(|it| homes[it.0] != homes[it.1]);
    let targets =
        std::collections::BTreeSet::from_iter(crossing.map(|it| (homes[it.0], it.1))).len();
    let top = Some(Top {
        count: 10,
        descends: true,
    });
    let (best, costs) = scores(
        &homes,
        &edges,
        &Settings {
            top,
            ..settings(Ways::FORWARD)
        },
    );
    assert!(
        costs.pushes <= 25 && costs.rounds == costs.pushes + 5,
        "{}",
        costs.rounds
    );
    assert!(
        costs.pushed_bytes <= costs.pushes * targets * 3,
        "{}",
        costs.pushed_bytes
    );
    assert_eq!(costs.read_bytes, 4 * 10 * 26);
    let mut all = scores(&homes, &edges, &settings(Ways::FORWARD)).0;
    all.sort_by(|a, b| b.total_cmp(a));
    assert!(all[..10].iter().all(|it| best.contains(it)));
}

#[test]
fn sweeps_over_hubs_have_the_bits_of_one_partition() {
    let (count, mut draw) = (1500, draws());
    let homes = Vec::from_iter((0..count).map(|_| draw(7)));
    let plain = skewed(count, &mut draw);
    let weighted = Vec::from_iter(plain.iter().map(|it| (it.0, it.1, draw(50) as f64 / 7.0)));
    for (ways, hosts, laps) in [(Ways::FORWARD, 7, 1), (BACKWARD, 3, 4), (BOTH, 6, 2)] {
        for edges in [&plain, &weighted] {
            let (found, _) = swept(&homes, edges, Division { hosts, laps }, &settings(ways));
            assert!(found == unsharded(count, edges, &settings(ways)), "{hosts}");
        }
    }
}

#[test]
fn a_sweep_takes_a_turn_for_each_block_and_sends_a_share_once_to_each_host() {
    let (count, mut draw) = (4000, draws());
    let homes = Vec::from_iter((0..count).map(|_| draw(4)));
    // Every node depends on the one before it, which is mostly in another shard.
    let path = (1..count).map(|it| (it - 1, it, 1.0));
    let edges =
        Vec::from_iter(path.flat_map(|it| [it, (it.0, draw(40), 1.0), (it.0, draw(40), 1.0)]));
    let settings = Settings {
        top: Some(Top {
            count: 3,
            descends: true,
        }),
        ..settings(Ways::FORWARD)
    };
    let (best, costs) = swept(&homes, &edges, Division { hosts: 4, laps: 1 }, &settings);
    let passes = costs.pushes / 4;
    assert!(passes <= 40 && costs.rounds == 4 * passes + 13, "{passes}");
    assert!(
        costs.pushed_bytes <= passes * count * 2 * 8,
        "{}",
        costs.pushed_bytes
    );
    assert_eq!(costs.read_bytes, 4 * 3 * 26);
    let mut all = unsharded(count, &edges, &settings);
    all.sort_unstable();
    assert!(all[count - 3..].iter().all(|it| best.contains(it)));
}

#[test]
fn only_small_graphs_and_huge_weights_are_gathered() {
    let division = |count: usize, weight| {
        let homes = Vec::from_iter((0..count).map(|it| it % 3));
        let mut shards = divide(&homes, &[(0, 1, weight)]).0;
        let division = super::divide(&mut *shards, BOTH, &mut unlimited()).unwrap();
        division.map(|it| (it.hosts, it.laps))
    };
    assert_eq!(division(32_000, 1.0), None);
    assert_eq!(division(33_000, 1.0), Some((2, 1)));
    assert_eq!(division(33_000, 1e300), None);
    assert_eq!(division(150_000, 1.0), Some((3, 2)));
}

#[test]
fn sweeps_refuse_a_negative_weight_and_a_missing_source() {
    let run = |weight, sources| {
        let shards = (divide(&[0, 1], &[(0, 1, weight)]).0, Handles::Of(&Numbers));
        let settings = Settings {
            sources,
            ..settings(BOTH)
        };
        let rows = swept_page_rank(
            shards,
            Division { hosts: 2, laps: 1 },
            &settings,
            &mut unlimited(),
        );
        rows.map(|it| it.is_some()).map_err(|it| it.kind())
    };
    assert_eq!(run(1.0, vec![key(1)]), Ok(true));
    assert_eq!(run(1.0, vec![key(1), key(2)]), Ok(false));
    assert_eq!(run(-1.0, Vec::new()), Err(ErrorKind::Argument));
}

#[test]
fn a_long_path_takes_few_rounds_and_its_rows_come_in_pages() {
    let (count, mut draw) = (100_000, draws());
    let homes =
        Vec::from_iter((0..count).map(|node| if node < count / 2 { draw(8) } else { node % 2 }));
    let edges = Vec::from_iter(
        (1..count)
            .filter(|it| *it != 70_000)
            .map(|it| (it - 1, it, 1.0)),
    );
    let (found, costs) = components(&homes, &edges);
    assert!(
        found
            .into_iter()
            .eq((0..count).map(|it| u32::from(it >= 70_000)))
    );
    assert!(costs.rounds <= 60, "{}", costs.rounds);
}

#[test]
fn the_lowest_tolerance_is_reached_on_a_periodic_graph() {
    for weight in [1.0, 0.3] {
        let edges = [(0, 1, weight), (1, 0, 1.0), (2, 0, 1.0), (2, 1, weight)];
        let tolerance = f64::MIN_POSITIVE;
        let (found, _) = scores(
            &[0, 1, 0],
            &edges,
            &Settings {
                tolerance,
                ..settings(Ways::FORWARD)
            },
        );
        assert!((found.iter().sum::<f64>() - 1.0).abs() < 1e-14, "{found:?}");
    }
}

#[test]
fn the_budget_ends_the_rounds() {
    let edges = Vec::from_iter((0..100).map(|it| (it, (it * it) % 100, 1.0)));
    let homes = Vec::from_iter((0..100).map(|it| it % 3));
    let limits = [
        (2000, usize::MAX, ErrorKind::Limit),
        (usize::MAX, 200, ErrorKind::Interrupted),
    ];
    for (bytes, work, kind) in limits {
        let shards = || (divide(&homes, &edges).0, Handles::Of(&Numbers));
        let ranked = page_rank(shards(), &settings(BOTH), &mut allowance(bytes, work));
        assert_eq!(ranked.err().map(|it| it.kind()), Some(kind));
        let division = Division { hosts: 3, laps: 2 };
        let swept = swept_page_rank(
            shards(),
            division,
            &settings(BOTH),
            &mut allowance(bytes, work),
        );
        assert_eq!(swept.err().map(|it| it.kind()), Some(kind));
        let united = weak_components(shards(), &mut allowance(bytes, work));
        assert_eq!(united.err().map(|it| it.kind()), Some(kind));
    }
}
