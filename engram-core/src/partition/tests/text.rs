//! Terms and vector keys follow the memories through writes, restarts and backups.

use super::support::*;
use crate::command::{IndexText, Op, OpOutcome, Update};
use crate::filter::Filter;
use crate::partition::{BackupRecord, VertexKind};
use crate::search::EdgeAsk;
use crate::text::{KeywordQuery, MemoryText, NAME_LABEL, Terms, VectorKey};
use crate::types::{EdgeContext, MemoryHash};

const POINT: [f32; 4] = [1.0, 2.0, 3.0, 4.0];

fn key(content: &str) -> VectorKey {
    VectorKey::of("model", content)
}

fn embedded(name: &str, content: &str, vector: [f32; 4]) -> Op {
    let (mut memory, mut text) = (remember(name, Some(vector)), MemoryText::of(content));
    memory.content = content.into();
    text.vector_key = Some(key(content));
    Op::RememberText(memory, text)
}

fn matching(driven: &Driven, words: &str) -> Vec<MemoryHash> {
    let terms = Terms::of(words);
    let asked = Vec::from_iter(terms.iter().map(|(term, _)| term));
    let query = KeywordQuery::weighted(&terms, &driven.partition.keyword_statistics(&asked));
    let hits = driven.partition.keyword_hits(&query, 10, None).unwrap();
    hits.into_iter().map(|(hash, _)| hash).collect()
}

fn cached(driven: &Driven, content: &str) -> Option<Vec<f32>> {
    let mut found = driven
        .partition
        .cached_vectors(None, &[key(content)])
        .unwrap();
    found.pop().map(|(_, vector)| vector)
}

#[test]
fn postings_and_cache_follow_the_content() {
    let mut driven = Driven::new();
    driven.op(embedded("a", "green tea", POINT));
    driven.reopen(None);
    assert_eq!(matching(&driven, "tea"), [id("a").hash()]);
    assert_eq!(cached(&driven, "green tea"), Some(POINT.into()));

    driven.op(embedded("a", "green tea", [1.0, 2.0, 3.0, 4.000_001]));
    assert_eq!(cached(&driven, "green tea"), Some(POINT.into()));

    driven.op(embedded("a", "black coffee", POINT));
    assert_eq!(
        (matching(&driven, "tea"), cached(&driven, "green tea")),
        (vec![], None)
    );
    driven.assert_scrubs();

    driven.op(forget("a", EdgeContext::default()));
    assert_eq!(
        (matching(&driven, "coffee"), cached(&driven, "black coffee")),
        (vec![], None)
    );
}

#[test]
fn a_vector_of_the_caller_is_not_offered_as_the_models() {
    let mut driven = Driven::new();
    driven.op(embedded("a", "green tea", POINT));
    let mut update = Update::new(id("a"));
    update.embedding = Some(remember("a", Some([0.0; 4])).embedding);
    driven.op(Op::Update(update));
    assert_eq!(cached(&driven, "green tea"), None);
    assert_eq!(matching(&driven, "tea").len(), 1);
}

#[test]
fn the_terms_are_in_the_digest_and_in_a_backup() {
    let written = |terms: &str| {
        let mut driven = Driven::new();
        driven.op(Op::RememberText(remember("a", None), MemoryText::of(terms)));
        driven
    };
    let (tea, coffee) = (written("tea"), written("coffee"));
    let digest = |driven: &Driven| driven.partition.summary().memory_digest;
    assert_ne!(digest(&tea), digest(&coffee));

    let mut restored = Driven::new();
    let mut restore = |_, record| match record {
        BackupRecord::Kept(op) => restored.op(op) == OpOutcome::Restored { fresh: true },
        BackupRecord::WithoutSource => false,
    };
    assert!(tea.partition.view().back_up(None, &mut restore).unwrap());
    assert_eq!(matching(&restored, "tea").len(), 1);
}

#[test]
fn a_backfill_indexes_only_the_version_that_it_read() {
    let mut driven = Driven::new();
    driven.remember("a", POINT);
    let unindexed = |driven: &Driven| driven.partition.unindexed(None, 9, 1_000).unwrap();
    let index = |version| Op::IndexText(IndexText::new(id("a"), version, MemoryText::of("tea")));
    let old = unindexed(&driven)[0].version;
    driven.remember("a", POINT);
    assert_eq!(driven.op(index(old)), OpOutcome::NoSuchMemory);

    let before = unindexed(&driven).remove(0);
    driven.op(index(before.version));
    assert!(!driven.partition.has_unindexed());
    let found = driven.partition.get(&[id("a")], false).unwrap().memories;
    assert_eq!(found[0].as_ref().unwrap().memory, before);
    assert_eq!(matching(&driven, "tea").len(), 1);
}

#[test]
fn a_filter_hides_the_sources_of_a_name_but_not_the_name() {
    let mut driven = Driven::new();
    let mut name = remember("name", None);
    name.labels.insert(NAME_LABEL.into());
    driven.op(Op::RememberText(name, MemoryText::of("")));
    for number in 0..10 {
        let mut memory = remember(&number.to_string(), None);
        memory
            .labels
            .insert(if number < 2 { "mine" } else { "theirs" }.into());
        memory.edges.push(out_edge("name", 1.0));
        driven.op(Op::RememberText(memory, MemoryText::of("")));
    }
    for with_arrays in [false, true] {
        if with_arrays {
            let job = driven.partition.graph_job().unwrap();
            driven.partition.commit_graph(job.build().unwrap());
        }
        let around = |filter: Option<&str>| {
            let filter = filter.map(|text| Filter::parse(text).unwrap());
            let vertices = ["name", "5", "none"].map(|name| id(name).hash());
            let found = driven
                .partition
                .surroundings(&vertices, 3, filter, 0)
                .unwrap();
            Vec::from_iter(found.iter().map(|it| (it.kind, it.edges.len())))
        };
        use VertexKind::{Absent, Hidden, Memory, Name};
        assert_eq!(around(None), [(Name, 4), (Memory, 1), (Absent, 0)]);
        assert_eq!(
            around(Some("label = \"mine\"")),
            [(Name, 2), (Hidden, 0), (Absent, 0)]
        );
    }
}

#[test]
fn a_hub_is_marked_only_if_enough_visible_edges_remain() {
    let mut driven = Driven::new();
    let source = |number: u32, targets: &[&str]| {
        let mut memory = remember(&number.to_string(), None);
        memory.labels.insert(format!("n{number}"));
        memory.edges = targets.iter().map(|to| out_edge(to, 1.0)).collect();
        Op::RememberText(memory, MemoryText::of(""))
    };
    for number in 0..4 {
        driven.op(source(number, &["name"]));
    }
    let around = |driven: &Driven, filter: Option<&str>| {
        let filter = filter.map(|text| Filter::parse(text).unwrap());
        let asks = [EdgeAsk {
            vertex: id("name").hash(),
            edges_max: 3,
        }];
        let found = driven
            .partition
            .surroundings_without_hubs(&asks, filter, 0)
            .unwrap();
        (found[0].is_hub, found[0].edges.len())
    };
    assert_eq!(around(&driven, None), (false, 4));
    let job = driven.partition.graph_job().unwrap();
    driven.partition.commit_graph(job.build().unwrap());
    assert_eq!(around(&driven, None), (true, 0));
    assert_eq!(around(&driven, Some("label = \"n0\"")), (false, 1));

    driven.op(forget("0", driven.partition.context()));
    assert_eq!(around(&driven, None), (false, 3));
}
