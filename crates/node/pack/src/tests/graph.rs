//! The graph of a partition, of its pack, and of that pack when it is unpacked.

use engram_core::command::RestoreEdge;
use engram_core::partition::shared::Unpacked;
use engram_core::scope::Scope;
use engram_core::transaction::{Heading, Lookup, ValueTest};
use engram_core::types::{EdgeKey, MemoryHash, Values};
use engram_core::walk::Ask;

use super::*;
use crate::{Follow, UNPACKED_PACK_BYTES_MAX};

const MEMORIES: u32 = 60;
const EXPIRY_MILLIS: u64 = 9_000_000;
const HALVING: Decay = Decay::Exponential {
    half_life_millis: 1_000_000,
};

fn id(number: u32) -> MemoryId {
    let scope = if number.is_multiple_of(3) {
        "{ann}"
    } else {
        ""
    };
    MemoryId::new(format!("{scope}m{number}")).unwrap()
}

fn hashes() -> Vec<MemoryHash> {
    let mut hashes = Vec::from_iter((0..MEMORIES).map(|it| id(it).hash()));
    hashes.sort_unstable();
    hashes
}

/// It has scopes, missing targets, weightless edges, and edges with properties.
fn graph(decay: Decay) -> (Arc<Partition>, Vec<u8>, Vec<EdgeKey>) {
    let config = SpaceConfig {
        decay,
        ..config(PLAIN)
    };
    let (random, mut keys) = (&mut StdRng::seed_from_u64(5), Vec::new());
    let mut ops = Vec::from_iter((0..MEMORIES).map(|number| {
        Op::Remember(Remember {
            id: id(number),
            expires_at_millis: (number == 7).then_some(EXPIRY_MILLIS),
            ..memory(number, &config, random)
        })
    }));
    for number in 0..400_u32 {
        let edge = RestoreEdge {
            from: id(random.random_range(0..MEMORIES)),
            to: id(random.random_range(0..MEMORIES + 5)),
            relation: Relation::new(["A", "B"][number as usize % 2]).unwrap(),
            evidence: EvidenceSums {
                sum_wc: u128::from(number % 5) << 30,
                sum_c: 1 << 32,
                count: 1,
                newest: Hlc(1),
            },
        };
        keys.push(EdgeKey::of(&edge.from, &edge.to, &edge.relation));
        let properties: Values = [("n".into(), Value::Integer(number.into()))].into();
        ops.push(match number % 3 {
            0 => Op::RestoreEdge(edge),
            _ => Op::RestoreEdgeWithProperties(edge, properties),
        });
    }
    let (partition, bytes) = packed_after(config, &ops, MEMORIES);
    (partition, bytes, keys)
}

fn unpacked(pack: &Arc<Pack>, bytes_max: usize) -> Option<Unpacked> {
    let source = Arc::clone(pack);
    let embeddings = move |row: u32| now(source.embedding(row)).map_err(|it| it.to_string());
    let mut work = Box::pin(pack.unpack(Box::new(embeddings), bytes_max));
    // It yields after each page.
    let records = std::iter::repeat_with(|| work.as_mut().now_or_never())
        .flatten()
        .next();
    Some(
        records
            .unwrap()
            .unwrap()?
            .finish(pack.origin().config.clone())
            .unwrap(),
    )
}

fn questions(scope: Option<&str>, keys: &[EdgeKey]) -> Vec<GraphQuestion> {
    let mut questions = vec![
        GraphQuestion::Exist(hashes()),
        GraphQuestion::Ids(hashes()),
        GraphQuestion::Nodes {
            memories: hashes(),
            with_embeddings: true,
        },
        GraphQuestion::Edges(keys.to_vec()),
        GraphQuestion::Between(keys[0].from, keys[0].to),
        GraphQuestion::Labels,
    ];
    for (heading, types) in [(Heading::Out, vec![]), (Heading::In, vec!["A".to_owned()])] {
        questions.push(GraphQuestion::Neighbors {
            memories: hashes(),
            heading,
            types,
        });
    }
    for property in [
        None,
        Some(("s".to_owned(), ValueTest::OneOf(vec![Value::Float(0.5)]))),
    ] {
        let lookup = Lookup {
            scope: scope.map(String::from),
            labels: vec!["l1".into()],
            property,
        };
        questions.push(GraphQuestion::Count(lookup.clone()));
        questions.push(GraphQuestion::Find {
            lookup,
            after: None,
            limit: 9,
        });
    }
    questions
}

#[test]
fn a_pack_answers_as_its_partition_before_and_after_unpacking() {
    const NOW_MILLIS: u64 = 2_000_000;
    for (decay, name) in [
        (Decay::None, None),
        (Decay::None, Some("ann")),
        (HALVING, None),
    ] {
        let (partition, bytes, keys) = graph(decay);
        partition.set_time(NOW_MILLIS);
        let (pack, scope) = (
            Arc::new(open(&bytes).unwrap()),
            name.map(|it| Scope::new(it).unwrap()),
        );
        assert!(pack.edge_count() > 200);
        let copy = unpacked(&pack, UNPACKED_PACK_BYTES_MAX).unwrap();
        let view = copy.view(name.map(String::from), NOW_MILLIS);
        assert!(view.columns().unwrap().is_some());
        let original = partition.graph_view(name.map(String::from));
        let for_readers = |answer| match answer {
            GraphAnswer::Neighbors(lists, _) => GraphAnswer::Neighbors(lists, false),
            other => other,
        };
        for question in questions(name, &keys) {
            let expected = for_readers(original.answer(&question).unwrap());
            let unpacked = for_readers(view.answer(&question).unwrap());
            assert_eq!(unpacked, expected, "{question:?}");
            let paged = now(pack.answer(&question, scope.as_ref(), NOW_MILLIS));
            assert_eq!(paged, Ok(expected), "{question:?}");
        }
    }
}

#[test]
fn an_expired_memory_is_hidden_before_and_after_unpacking() {
    let (pack, ids) = (Arc::new(open(&graph(HALVING).1).unwrap()), [id(7)]);
    let copy = unpacked(&pack, UNPACKED_PACK_BYTES_MAX).unwrap();
    for (millis, exists) in [(EXPIRY_MILLIS - 1, true), (EXPIRY_MILLIS, false)] {
        now(pack.set_time(millis)).unwrap();
        assert_eq!(copy.view(None, millis).exists(ids[0].hash()), exists);
        assert_eq!(
            now(pack.get(&ids, false)).unwrap().len(),
            usize::from(exists)
        );
        let count = now(pack.count(None)).unwrap();
        assert_eq!(count + u64::from(!exists), u64::from(MEMORIES));
    }
}

#[test]
fn unpacking_waits_for_a_scan_fetches_nothing_and_keeps_its_limit() {
    let read = Arc::new(AtomicU64::new(0));
    let source = Counted(packed(MEMORIES, PLAIN).1, read.clone());
    let pack = Arc::new(now(Pack::open(Box::new(source), 8 << 20)).unwrap());
    let find = GraphQuestion::Find {
        lookup: Lookup::default(),
        after: None,
        limit: 100,
    };
    let Ok(GraphAnswer::Found(memories)) = now(pack.answer(&find, None, 0)) else {
        panic!("no memories");
    };
    assert!(!pack.is_worth_unpacking(), "no record has been fetched");
    let nodes = GraphQuestion::Nodes {
        memories,
        with_embeddings: false,
    };
    now(pack.answer(&nodes, None, 0)).unwrap();
    assert!(pack.is_worth_unpacking());
    read.store(0, Ordering::Relaxed);
    for (bytes_max, fits) in [(100, false), (4_000, false), (1 << 20, true)] {
        assert_eq!(unpacked(&pack, bytes_max).is_some(), fits, "{bytes_max}");
    }
    assert_eq!(read.load(Ordering::Relaxed), 0);
}

#[test]
fn a_round_of_a_walk_is_that_of_the_partition() {
    let (partition, bytes, _) = graph(Decay::None);
    let pack = open(&bytes).unwrap();
    let in_scope = Filter::of_scope(&Scope::new("ann").unwrap());
    for filter in [None, Filter::parse("label = 'l1'").ok(), Some(in_scope)] {
        let adjacency = partition.adjacency(filter.clone(), None, 0_u64);
        let follow = Follow {
            filter,
            ..Follow::default()
        };
        for (hash, edges_max) in hashes().into_iter().zip([0, 3, 9, 100].repeat(15)) {
            let ask = Ask {
                partition: PartitionId(1),
                own: vec![hash],
                out_edges: true,
                into: vec![hash],
                edges_max,
            };
            // A page that is cached is visited in the order of the round.
            now(pack.ids_of(&[hash])).unwrap();
            assert_eq!(
                now(pack.expand(&ask, &follow)).unwrap(),
                adjacency.expand(&ask).unwrap()
            );
        }
    }
}

#[test]
fn the_edges_of_a_hub_span_pages_of_records_and_are_packed_once() {
    const EDGES: u32 = 900;
    let (config, random) = (config(PLAIN), &mut StdRng::seed_from_u64(6));
    let mut ops = Vec::from_iter([1, 2].map(|it| Op::Remember(memory(it, &config, random))));
    let (mut keys, mut expected) = (Vec::new(), Vec::new());
    for number in 0..EDGES {
        let edge = RestoreEdge {
            from: id(1 + number % 2),
            to: id(number),
            relation: Relation::new("A").unwrap(),
            evidence: EvidenceSums {
                sum_wc: 1,
                sum_c: 1,
                count: 1,
                newest: Hlc(1),
            },
        };
        let text = Value::Text(format!("{number:03}").repeat(500));
        let properties: Values = [("text".into(), text)].into();
        keys.push(EdgeKey::of(&edge.from, &edge.to, &edge.relation));
        expected.push(properties.clone());
        ops.push(Op::RestoreEdgeWithProperties(edge, properties));
    }
    let pack = open(&packed_after(config, &ops, 2).1).unwrap();
    assert_eq!(pack.edge_count(), u64::from(EDGES));
    let Ok(GraphAnswer::Edges(edges)) = now(pack.answer(&GraphQuestion::Edges(keys), None, 0))
    else {
        panic!("no edges");
    };
    assert!(edges.into_iter().map(|it| it.properties).eq(expected));
}
