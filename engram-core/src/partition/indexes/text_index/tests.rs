use std::collections::BTreeMap;

use proptest::prelude::*;

use super::*;
use crate::checkpoint::{Garbage, Health, MemoryFiles, Target, Writer};
use crate::text::forms;

fn saved(index: &TextIndex, garbage: Garbage) -> (TextIndex, MemoryFiles) {
    let (files, health) = (MemoryFiles::default(), Health::default());
    let mut writer = Writer::new(Target::new(&files, &health, &[]));
    index.save(&mut writer, garbage).unwrap();
    let part = writer.finish(garbage).unwrap();
    (TextIndex::load(&mut part.reader()).unwrap(), files)
}

fn built(memories: &BTreeMap<MemoryHash, IndexedText>) -> TextIndex {
    let mut builder = TextBuilder::default();
    memories
        .iter()
        .for_each(|(hash, it)| builder.insert(*hash, it));
    builder.finish()
}

fn indexed(words: &[u8]) -> IndexedText {
    let content: String = words.iter().map(|word| format!("{word} ")).collect();
    let mut text = MemoryText::of(&content);
    text.vector_key = Some(VectorKey::of("model", &content));
    IndexedText {
        text,
        forms: forms("node.js"),
        is_name: false,
    }
}

fn hash(number: u16) -> MemoryHash {
    MemoryHash(
        u128::from(number)
            .wrapping_mul(0x9E37_79B9_7F4A_7C15)
            .to_le_bytes(),
    )
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(24))]

    /// Enough writes for several windows, compactions, runs and merges.
    #[test]
    fn the_index_agrees_with_scoring_every_memory(
        writes in prop::collection::vec(
            (0..900_u16, prop::option::weighted(0.8, prop::collection::vec(0..40_u8, 0..6))),
            1..6_000,
        ),
        query in prop::collection::vec(0..45_u8, 1..5),
        limit in 1..30_usize,
        saves_every in prop_oneof![20..400_usize, Just(usize::MAX)],
        rebuilt_at in 1..4_000_usize,
    ) {
        let (mut index, mut model) = (TextIndex::default(), BTreeMap::new());
        for (step, (number, words)) in (1..).zip(writes) {
            if step == rebuilt_at {
                index = built(&model);
            }
            if step % saves_every == 0 {
                index = saved(&index, Garbage::UpToHalf).0;
            }
            let (hash, after) = (hash(number), words.as_deref().map(indexed));
            let before = match after.clone() {
                Some(after) => model.insert(hash, after),
                None => model.remove(&hash),
            };
            index.apply(&TextChange { hash, before, after });
        }
        for number in (0..900).step_by(7) {
            let held = model.get(&hash(number));
            prop_assert_eq!(index.is_name(hash(number)), held.map(|_| false));
            if let Some(key) = held.and_then(|it| it.text.vector_key) {
                prop_assert_eq!(model[&index.holders(key).next().unwrap()].text.vector_key, Some(key));
            }
        }
        let asked: Terms = indexed(&query).text.terms;
        let terms: Vec<Term> = asked.iter().map(|(term, _)| term).collect();
        let statistics = index.statistics(&terms, model.len() as u64);
        let having = |term: &Term| model.values().filter(|it| it.text.terms.count(*term) > 0).count();
        prop_assert_eq!(&statistics.frequencies, &Vec::from_iter(terms.iter().map(|it| having(it) as u64)));
        prop_assert_eq!(statistics.length, model.values().map(|it| u64::from(it.text.terms.length())).sum::<u64>());

        let query = KeywordQuery::weighted(&asked, &statistics);
        let parts = model.iter().map(|(hash, it)| (*hash, query.contributions(&it.text.terms, "")));
        prop_assert_eq!(index.subset((0..900).map(hash)).contributions(&query), BTreeMap::from_iter(parts));

        let accept = |hash: MemoryHash| !hash.0[0].is_multiple_of(3);
        let scored = model.iter().map(|(hash, it)| (*hash, query.score(&it.text.terms)));
        let mut expected: Vec<_> = scored.filter(|(hash, score)| accept(*hash) && *score > 0.0).collect();
        expected.sort_by(|one, other| other.1.total_cmp(&one.1).then(one.0.cmp(&other.0)));
        expected.truncate(limit);
        prop_assert_eq!(index.best(&query, limit, |hash| Ok(accept(hash))).unwrap(), expected);
    }
}

#[test]
fn a_removed_memory_leaves_no_term_and_no_key() {
    let secret = indexed(&[1, 200]);
    let key = secret.text.vector_key.unwrap();
    let term = indexed(&[200]).text.terms.iter().next().unwrap().0;
    let holds_it = |files: &MemoryFiles| {
        let traces = [&term.0.to_ne_bytes()[..], &key.0, &hash(1).0];
        let bytes = Vec::from_iter(files.contents().values().flatten().copied());
        traces.map(|trace| bytes.windows(trace.len()).any(|it| it == trace))
    };
    for is_stored in [false, true] {
        let mut index = TextIndex::default();
        index.insert(hash(1), &secret);
        (2..50).for_each(|number| index.insert(hash(number), &indexed(&[1, 2])));
        let (stored, files) = saved(&index, Garbage::None);
        assert_eq!(holds_it(&files), [true; 3]);
        let mut index = if is_stored { stored } else { index };
        assert_eq!(index.holders(key).next(), Some(hash(1)));
        index.apply(&TextChange {
            hash: hash(1),
            before: Some(secret.clone()),
            after: None,
        });
        assert_eq!(index.holders(key).next(), None);
        assert_eq!(holds_it(&saved(&index, Garbage::None).1), [false; 3]);
    }
}

#[test]
fn a_common_term_beside_a_rare_one_is_not_read() {
    let mut index = TextIndex::default();
    for number in 0..300 {
        let words: &[u8] = if number % 50 == 0 { &[1, 2] } else { &[1, 3] };
        index.insert(hash(number), &indexed(words));
    }
    let (index, asked) = (saved(&index, Garbage::None).0, indexed(&[1, 2]).text.terms);
    let terms = Vec::from_iter(asked.iter().map(|(term, _)| term));
    let query = KeywordQuery::weighted(&asked, &index.statistics(&terms, 300));

    struct CutShort<'a>(&'a Run, Vec<u32>);
    impl Layer for CutShort<'_> {
        fn document(&self, number: u32) -> Option<Document> {
            self.0.document(number)
        }
        fn number(&self, hash: MemoryHash) -> Option<u32> {
            self.0.number(hash)
        }
        fn lengths(&self) -> &[u32] {
            &self.1
        }
        fn list(&self, term: Term) -> List<'_> {
            self.0.list(term)
        }
        fn lists(&self) -> Vec<(Term, &[Posting])> {
            self.0.lists()
        }
    }
    // The lengths end behind the last document with the rare term: scoring a later one would panic.
    let layer = CutShort(&index.runs[0], index.runs[0].lengths()[..251].to_vec());
    let mut top = Top::new(&query, 3, &|_| Ok(true));
    top.search(&layer).unwrap();
    assert_eq!(top.finish(), index.best(&query, 3, |_| Ok(true)).unwrap());
}

#[test]
fn a_built_index_finds_forms_and_is_resident_until_it_is_saved() {
    let index = built(&(0..900).map(|it| (hash(it), indexed(&[1]))).collect());
    let stored = saved(&index, Garbage::None).0;
    assert!(index.runs.len() > 1);
    assert_eq!(
        (index.resident_bytes(), stored.resident_bytes()),
        (stored.bytes(), 0)
    );
    let terms = Vec::from_iter(indexed(&[1]).postings().map(|(term, _)| term));
    for index in [index, stored] {
        assert_eq!(
            index.statistics(&terms, 900).frequencies,
            vec![900; terms.len()]
        );
    }
}

#[test]
fn a_large_index_in_memory_becomes_several_runs() {
    let mut index = TextIndex::default();
    (0..3_000).for_each(|number| index.insert(hash(number), &indexed(&[1, number as u8])));
    let index = saved(&index, Garbage::None).0;
    assert!(index.runs.len() > 3 && index.runs.iter().all(|run| run.size() < 2_100));
    assert!((0..3_000).all(|number| index.is_name(hash(number)).is_some()));
}
