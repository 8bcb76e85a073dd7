//! A pack beside the partition that it was made from. Pages and sorted runs are tiny here, so there are many of both.

mod graph;

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use engram_core::command::{EvidenceSums, Expected, Op, PartitionCommand, Remember, Write};
use engram_core::filter::Filter;
use engram_core::partition::{
    GraphAnswer, GraphQuestion, Partition, RecallQuery, WholeEdge, WholeRecord,
};
use engram_core::storage::{Batch, Durability, MemoryStorage, Storage as _};
use engram_core::text::{KeywordQuery, MemoryText};
use engram_core::types::{
    ClientId, Decay, Hlc, IndexCodes, IndexParameters, MemoryId, Metric, PartitionId,
    PropertyValue, Relation, SlotRange, SpaceConfig, SpaceId, Unit, Value,
};
use futures::FutureExt as _;
use futures::future::BoxFuture;
use rand::prelude::*;

use crate::{Error, Origin, Pack, Result, Source, Writer};

impl Source for Vec<u8> {
    fn read<'a>(
        &'a self,
        ranges: &'a [Range<u64>],
    ) -> BoxFuture<'a, std::io::Result<Vec<Vec<u8>>>> {
        let part = |it: &Range<u64>| {
            self[self.len().min(it.start as usize)..self.len().min(it.end as usize)].to_vec()
        };
        Box::pin(std::future::ready(Ok(ranges.iter().map(part).collect())))
    }

    fn size(&self) -> Option<u64> {
        None
    }
}

fn now<T>(read: impl Future<Output = T>) -> T {
    read.now_or_never().expect("memory never waits")
}

fn open(bytes: &[u8]) -> Result<Pack> {
    now(Pack::open(Box::new(bytes.to_vec()), 256 << 10))
}

fn vector(random: &mut StdRng) -> Vec<f32> {
    (0..24).map(|_| random.random_range(-1.0..1.0)).collect()
}

/// Some are longer than the index holds, and begin alike.
fn text(random: &mut StdRng) -> String {
    "x".repeat(*[0, 1, 127, 128, 200].choose(random).unwrap())
        + ["", "a", "é"].choose(random).unwrap()
}

const TIMES: [(&str, &str); 6] = [
    ("$date", "2030-01-01"),
    ("$date", "20300301"),
    ("$datetime", "2029-12-31T23:00-01:00"),
    ("$localdatetime", "2031-03-04T10:00"),
    ("$time", "10:00+01:00"),
    ("$duration", "P1D"),
];

fn value(random: &mut StdRng, depth: u32) -> Value {
    if random.random_ratio(1, 5) {
        let (tag, text) = *TIMES.choose(random).unwrap();
        return Value::Object([(tag.into(), Value::Text(text.into()))].into());
    }
    match random.random_range(0..if depth < 2 { 10 } else { 6 }) {
        0 => Value::Null,
        1 => Value::Boolean(random.random()),
        2 => Value::Integer(random.random_range(-2..3)),
        3 => Value::Integer((1 << 60) + random.random_range(-2..3)),
        4 => Value::Float(f64::from(random.random_range(-4..5)) / 2.0),
        5 => Value::Text(text(random)),
        6 => Value::List(vec![Value::Float(0.5); 70]),
        7 => Value::List(vec![value(random, depth + 1), value(random, depth + 1)]),
        _ => Value::Object([("b".into(), value(random, depth + 1))].into()),
    }
}

fn filter(random: &mut StdRng, depth: u32) -> String {
    let path = ["a", "a", "a.b", "a.b.b", "s", "none"]
        .choose(random)
        .unwrap();
    let how = ["=", "!=", "<", "<=", ">", ">="].choose(random).unwrap();
    let literal = match random.random_range(0..6) {
        0 => ((1_i64 << 60) + random.random_range(-2..3)).to_string(),
        1 => (f64::from(random.random_range(-4..5)) / 2.0).to_string(),
        2 | 3 => format!("{:?}", TIMES.choose(random).unwrap().1),
        _ => format!("{:?}", text(random)),
    };
    match random.random_range(0..if depth < 3 { 14 } else { 8 }) {
        0 => format!("label = \"l{}\"", random.random_range(0..4)),
        1 => format!("exists(property.{path})"),
        2 => format!("property.{path} has {literal}"),
        3 => format!("property.{path} in ({literal}, true, null)"),
        4 => format!("confidence {how} 0.5"),
        5..8 => format!("property.{path} {how} {literal}"),
        8 => format!("not ({})", filter(random, depth + 1)),
        9..12 => format!(
            "({}) and ({})",
            filter(random, depth + 1),
            filter(random, depth + 1)
        ),
        _ => format!(
            "({}) or ({})",
            filter(random, depth + 1),
            filter(random, depth + 1)
        ),
    }
}

fn memory(number: u32, config: &SpaceConfig, random: &mut StdRng) -> Remember {
    let simple = [
        PropertyValue::Text(text(random)),
        PropertyValue::Number(0.5),
        PropertyValue::List(vec![text(random)]),
    ];
    Remember {
        id: MemoryId::new(format!("m{number}")).unwrap(),
        content: format!("memory {number}"),
        embedding: (!number.is_multiple_of(9))
            .then(|| config.embedding(vector(random), "").unwrap()),
        embedding_model: String::new(),
        labels: [format!("l{}", number % 7 % 4)].into(),
        properties: [("s".into(), simple.choose(random).unwrap().clone())].into(),
        values: [("a".into(), value(random, 0))].into(),
        expires_at_millis: None,
        confidence: Unit::from_f64(f64::from(number % 3) / 2.0).unwrap(),
        edges: Vec::new(),
        expected: Expected::Absent,
    }
}

fn config((codes, metric): (IndexCodes, Metric)) -> SpaceConfig {
    SpaceConfig {
        space: SpaceId(1),
        name: "test".into(),
        dimension: 24,
        metric,
        // A poor graph, so that a search which took other steps would find something else.
        index: IndexParameters {
            m: 4,
            ef_construction: 8,
            ..IndexParameters::new(7).with_codes(codes, metric)
        },
        embedding_model: String::new(),
        decay: Decay::None,
    }
}

fn writer(config: SpaceConfig, salt: u32) -> Writer {
    let origin = Origin {
        config,
        revision: "test".into(),
        millis: 0,
        analyser: None,
        embedder: None,
        salt,
    };
    Writer::new(origin, &std::env::temp_dir())
}

fn packed(memories: u32, shape: (IndexCodes, Metric)) -> (Arc<Partition>, Vec<u8>) {
    let (config, random) = (config(shape), &mut StdRng::seed_from_u64(1));
    let ops = Vec::from_iter((0..memories).map(|it| Op::Remember(memory(it, &config, random))));
    packed_after(config, &ops, memories)
}

fn packed_after(config: SpaceConfig, ops: &[Op], memories: u32) -> (Arc<Partition>, Vec<u8>) {
    let (storage, mut batch) = (Arc::new(MemoryStorage::new()), Batch::default());
    let partition = Partition::create(
        storage.clone(),
        PartitionId(1),
        config.clone(),
        SlotRange::ALL,
        &mut batch,
    );
    storage.write(batch, Durability::Buffered).unwrap();
    for (counter, ops) in (1..).zip(ops.chunks(100)) {
        let write = Write {
            client: ClientId([1; 16]),
            counter,
            retried: false,
            stamp: Hlc(1),
            ops: (0..).zip(ops.iter().cloned()).collect(),
        };
        partition
            .apply(&PartitionCommand::Write(write), &[], Batch::default())
            .unwrap();
    }
    while let Some(job) = partition.next_job() {
        partition.commit(partition.run(&job)).unwrap();
    }
    let (mut writer, mut bytes, mut next) = (writer(config, memories), Vec::new(), Some(None));
    while let Some(after) = next {
        let Ok(GraphAnswer::Records(records, last)) = partition
            .graph_view(None)
            .answer(&GraphQuestion::Records(after))
        else {
            panic!("no records");
        };
        records.into_iter().for_each(|it| writer.add(it).unwrap());
        next = last.map(Some);
    }
    assert_eq!(
        writer
            .finish()
            .unwrap()
            .write_to(&mut bytes)
            .unwrap()
            .memories,
        u64::from(memories)
    );
    (partition, bytes)
}

const PLAIN: (IndexCodes, Metric) = (IndexCodes::F32, Metric::Cosine);

#[test]
fn filters_count_and_list_what_the_partition_does() {
    for (memories, filters) in [(0, 20), (300, 600), (9_000, 10)] {
        let (partition, bytes) = packed(memories, PLAIN);
        let (pack, random) = (open(&bytes).unwrap(), &mut StdRng::seed_from_u64(2));
        for _ in 0..filters {
            let text = filter(random, 0);
            let filter = Some(Filter::parse(&text).unwrap());
            let selection = partition.select(filter.clone());
            assert_eq!(
                now(pack.count(filter.as_ref())),
                Ok(selection.count().unwrap().matches),
                "{text}"
            );
            let after = random.random_bool(0.7).then(|| {
                MemoryId::new(format!("m{}", random.random::<u8>()))
                    .unwrap()
                    .hash()
            });
            let page = selection.list(after, 5, usize::MAX, true).unwrap();
            assert_eq!(
                now(pack.list(filter.as_ref(), (after, 5), true)),
                Ok((page.memories, page.has_more)),
                "{text}"
            );
        }
    }
}

#[test]
fn recall_takes_the_steps_of_the_partition_with_every_kind_of_codes() {
    use IndexCodes::{Int4, Int8, Int8OnDisk};
    for shape in [
        PLAIN,
        (Int4, Metric::Cosine),
        (Int4, Metric::L2),
        (Int8, Metric::Dot),
        (Int8OnDisk, Metric::L2),
    ] {
        let (partition, bytes) = packed(1_500, shape);
        let (pack, random, mut misses) = (open(&bytes).unwrap(), &mut StdRng::seed_from_u64(3), 0);
        for text in ["", "not label = 'l3'", "label = 'l3'", "label = 'none'"].repeat(10) {
            let (vector, filter) = (vector(random), Filter::parse(text).ok());
            let mut query = RecallQuery {
                effort: 12,
                filter: filter.as_ref(),
                ..RecallQuery::new(&vector, 5)
            };
            let hits = partition.recall(&query).unwrap().hits;
            assert_eq!(now(pack.recall(&query)).unwrap(), hits, "{shape:?} {text}");
            misses += usize::from(
                hits != partition
                    .recall(&RecallQuery {
                        effort: 1_000,
                        ..query
                    })
                    .unwrap()
                    .hits,
            );
            query.exclude = hits.first().map(|it| &it.memory.id);
            assert_eq!(
                now(pack.nearest(&query)).unwrap(),
                partition.nearest(&query).unwrap(),
                "{shape:?} {text}"
            );
        }
        assert!(
            misses > 0,
            "{shape:?}: the comparison needs searches that are not exact"
        );
    }
}

#[test]
fn no_damaged_byte_and_no_cut_changes_an_answer() {
    let (_, bytes) = packed(6, (IndexCodes::Int4, Metric::Cosine));
    let answers = |bytes: &[u8]| {
        let (pack, filter) = (open(bytes)?, Filter::parse("exists(property.s)").ok());
        Ok((
            now(pack.list(filter.as_ref(), (None, 9), true))?,
            now(pack.recall(&RecallQuery::new(&[0.5; 24], 3)))?,
        ))
    };
    let (expected, mut noticed) = (answers(&bytes).unwrap(), 0);
    for at in 0..bytes.len() {
        let mut damaged = bytes.clone();
        damaged[at] ^= 1 << (at % 8);
        match answers(&damaged) {
            Ok(answer) => assert_eq!(answer, expected, "byte {at}"),
            Err(Error::Damaged(_) | Error::NotAPack) => noticed += 1,
            Err(error) => panic!("byte {at}: {error}"),
        }
        assert!(
            matches!(answers(&bytes[..at]), Err(Error::Cut(_) | Error::NotAPack)),
            "cut at {at}"
        );
    }
    assert!(noticed > bytes.len() / 2);
}

#[test]
fn a_later_format_is_refused_as_such() {
    let (_, mut bytes) = packed(1, PLAIN);
    bytes[8] = 2;
    let checksum = crc32c::crc32c(&bytes[..28]);
    bytes[28..32].copy_from_slice(&checksum.to_le_bytes());
    assert_eq!(open(&bytes).err(), Some(Error::Newer(2)));
}

/// Counts the bytes that are read.
struct Counted(Vec<u8>, Arc<AtomicU64>);

impl Source for Counted {
    fn read<'a>(
        &'a self,
        ranges: &'a [Range<u64>],
    ) -> BoxFuture<'a, std::io::Result<Vec<Vec<u8>>>> {
        let bytes = ranges.iter().map(|it| it.end - it.start).sum();
        self.1.fetch_add(bytes, Ordering::Relaxed);
        self.0.read(ranges)
    }

    fn size(&self) -> Option<u64> {
        None
    }
}

#[test]
fn large_properties_of_associations_make_no_large_pages() {
    const PROPERTY_BYTES: u64 = 2_000;
    let (mut writer, random) = (writer(config(PLAIN), 1), &mut StdRng::seed_from_u64(4));
    let id = |number: u32| MemoryId::new(format!("m{number}")).unwrap();
    for number in 0..200 {
        let text = (0..PROPERTY_BYTES).map(|_| random.random_range('!'..='~'));
        let edge = WholeEdge {
            from: id(number),
            to: id(number + 1),
            relation: Relation::new("next").unwrap(),
            evidence: EvidenceSums {
                sum_wc: 1,
                sum_c: 1,
                count: 1,
                newest: Hlc(1),
            },
            properties: [("text".into(), Value::Text(text.collect()))].into(),
        };
        writer.add(WholeRecord::Edge(edge)).unwrap();
    }
    let (mut bytes, read) = (Vec::new(), Arc::new(AtomicU64::new(0)));
    writer.finish().unwrap().write_to(&mut bytes).unwrap();
    let pack = now(Pack::open(Box::new(Counted(bytes, read.clone())), 1 << 20)).unwrap();
    read.store(0, Ordering::Relaxed);
    now(pack.rows_of_ids(&[id(100)])).unwrap();
    let read = read.load(Ordering::Relaxed);
    assert!((1..3 * PROPERTY_BYTES).contains(&read), "{read} bytes");
}

#[test]
fn keyword_hits_span_pages_and_hashes_break_their_ties() {
    let view = packed(1, PLAIN).0.graph_view(None);
    let Ok(GraphAnswer::Records(mut records, _)) = view.answer(&GraphQuestion::Records(None))
    else {
        panic!("no records");
    };
    let Some(WholeRecord::Memory(mut whole)) = records.pop() else {
        panic!("no memory");
    };
    let texts = ["green tea", "black tea"].map(MemoryText::of);
    let (mut writer, mut ranked, mut bytes) = (writer(config(PLAIN), 1), Vec::new(), Vec::new());
    for number in 0..4_300_u32 {
        let rank = usize::from(!number.is_multiple_of(700));
        whole.memory.id = MemoryId::new(format!("m{number:04}")).unwrap();
        whole.text = Some(texts[rank].clone());
        ranked.push((rank, whole.memory.id.hash()));
        writer.add(WholeRecord::Memory(whole.clone())).unwrap();
    }
    writer.finish().unwrap().write_to(&mut bytes).unwrap();
    ranked.sort_unstable();
    let terms = texts[0].terms.iter().map(|it| (it.0, 1.0)).collect();
    let (pack, query) = (open(&bytes).unwrap(), KeywordQuery::new(terms, 2.0));
    for limit in [0, 3, 7, 20] {
        let hits = now(pack.keyword_hits(&query, limit, None)).unwrap();
        let expected = ranked[..limit].iter().map(|it| it.1);
        assert!(hits.iter().map(|it| it.0).eq(expected), "{limit}");
    }
}
