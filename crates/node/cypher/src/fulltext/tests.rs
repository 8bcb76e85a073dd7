use std::collections::BTreeMap;

use proptest::prelude::*;

use super::analyser::Role;
use super::{Analyser, Corpus, Evaluator, TextQuery, positions_by_term};
use crate::{ErrorKind, Value};

const DOCUMENTS: [[&str; 2]; 5] = [
    ["Alice Smith", "team_a"],
    ["Bob Smith likes Alice", "team_b"],
    ["The well-known harbour", "team_a"],
    ["smyth and sons", "team-c"],
    ["北京大学", "team_b"],
];

/// For each document and field, the positions of each term.
struct Documents([[BTreeMap<String, Vec<u32>>; 2]; 5]);

impl Documents {
    fn totals(&self) -> [(u64, u64); 2] {
        [0, 1].map(|field| {
            let lengths = (0..5).map(|it| u64::from(self.length(it, field)));
            (
                lengths.clone().filter(|it| *it > 0).count() as u64,
                lengths.sum(),
            )
        })
    }
}

impl Corpus for Documents {
    type Document = u32;

    fn documents(&self) -> Vec<u32> {
        (0..5).collect()
    }

    fn terms<'a>(
        &'a self,
        field: usize,
        first: &str,
    ) -> Vec<Box<dyn Iterator<Item = &'a str> + 'a>> {
        let lists = self.0.iter().map(|it| it[field].range(first.to_owned()..));
        lists
            .map(|it| Box::new(it.map(|it| it.0.as_str())) as _)
            .collect()
    }

    fn occurrences(&self, field: usize, term: &str) -> Vec<(u32, &[u32])> {
        let numbered = (0..).zip(&self.0);
        Vec::from_iter(numbered.filter_map(|(at, it)| Some((at, &it[field].get(term)?[..]))))
    }

    fn length(&self, document: u32, field: usize) -> u32 {
        let positions = self.0[document as usize][field].values();
        positions.map(|it| it.len() as u32).sum()
    }
}

fn scores(analyser: Analyser, query: &str) -> crate::Result<Vec<(u32, f64)>> {
    let terms = |text| positions_by_term(analyser, &Value::from(text));
    let (index, query) = (
        Documents(DOCUMENTS.map(|it| it.map(terms))),
        TextQuery::parse(query)?,
    );
    let evaluator = Evaluator {
        corpus: &index,
        keys: &["name".into(), "group".into()],
        analyser,
        work: &|_| Ok(()),
    };
    evaluator.scores(&query, &index.totals(), &evaluator.frequencies(&query)?)
}

/// The numbers of the documents, the best first.
fn found(analyser: Analyser, query: &str) -> String {
    let mut found = scores(analyser, query).unwrap();
    found.sort_by(|a, b| b.1.total_cmp(&a.1));
    found.into_iter().map(|it| it.0.to_string()).collect()
}

#[test]
fn queries_have_the_meaning_that_lucene_gives_them() {
    for (query, expected) in [
        ("alice", "01"),
        ("ALICE harbour", "201"),
        ("alice AND bob", "1"),
        ("alice && !bob", "0"),
        ("+smith bob", "10"),
        ("smith NOT bob", "0"),
        ("-bob", ""),
        ("harbour OR alice AND bob", "1"),
        ("group:\"team_a\" AND (\\Alice harbour)", "20"),
        ("group:(team_a OR team_b) AND smith", "01"),
        ("group:\"team-c\"", "3"),
        ("group:alice", ""),
        ("other:alice", ""),
        ("\"alice smith\"", "0"),
        ("\"bob likes\"", ""),
        ("\"bob likes\"~1", "1"),
        ("well\\-known", "2"),
        ("Sm*", "013"),
        ("sm?th", "013"),
        ("*our", "2"),
        ("*:*", "01234"),
        ("smith~1", "013"),
        ("simth~ AND bob", "1"),
        ("name:[bob TO harbour}", "1"),
        ("harbour alice^10", "012"),
        ("alice - bob", "10"),
        ("", ""),
        ("group:\"team_a\" AND ()", "02"),
    ] {
        assert_eq!(found(Analyser::Words, query), expected, "{query}");
    }
}

#[test]
fn analysers_differ_in_what_they_find() {
    for (name, query, expected) in [
        ("standard-no-stop-words", "the", "2"),
        ("standard", "the", ""),
        ("standard", "the AND harbour", "2"),
        ("standard", "\"smyth or sons\"", "3"),
        ("english", "liking", "1"),
        ("standard-folding", "hárbour", "2"),
        ("whitespace", "alice", ""),
        ("keyword", "\"Alice Smith\"", "0"),
        ("cjk", "北京", "4"),
        ("cjk", "北大", ""),
        ("cjk", "学", "4"),
        ("cjk", "\"京大学\"", "4"),
        ("cjk", "Ａｌｉ*", "01"),
    ] {
        let analyser = Analyser::named(name).unwrap();
        assert_eq!(found(analyser, query), expected, "{name}: {query}");
    }
    assert!(Analyser::named("klingon").is_err());
}

#[test]
fn a_score_is_bm25_with_the_statistics_of_its_field() {
    let (documents, frequency, length, average) = (5.0, 1.0, 4.0, 17.0 / 5.0);
    let weight = f64::ln(1.0 + (documents - frequency + 0.5) / (frequency + 0.5));
    let expected = weight / (1.0 + 1.2 * (0.25 + 0.75 * length / average));
    let score = scores(Analyser::Words, "harbour").unwrap()[0].1;
    assert!((score - expected).abs() < 1e-12, "{score} and {expected}");
}

#[test]
fn a_mistake_is_named_with_its_place() {
    for (query, expected) in [
        ("a AND", "a term at character 6"),
        ("(a", "')' at character 3"),
        ("a)", "a term at character 2"),
        ("\"a", "'\"' at character 3"),
        ("/a.*/", "a term at character 1"),
        ("a^", "a number"),
        ("[a b]", "TO"),
        ("a\\", "a character after"),
    ] {
        let message = TextQuery::parse(query).unwrap_err().to_string();
        assert!(message.contains(expected), "{query}: {message}");
    }
    for query in ["(".repeat(100), "a ".repeat(2_000), "a".repeat(100_000)] {
        let error = TextQuery::parse(&query).unwrap_err();
        assert_eq!(error.kind(), ErrorKind::Limit);
    }
}

proptest! {
    #[test]
    fn any_query_is_answered_or_refused(query in "(AND|NOT|TO|al|北| |[-+!():^\\[\\]\"{}~*?\\\\/.1]){0,12}") {
        for (_, score) in scores(Analyser::Cjk, &query).unwrap_or_default() {
            prop_assert!(score.is_finite() && score >= 0.0);
        }
    }

    #[test]
    fn positions_ascend(text in "(the|a1|É|北|京| |-){0,20}") {
        let terms = Analyser::Cjk.terms(&text, Role::Document);
        prop_assert!(terms.is_sorted_by_key(|it| it.0));
    }
}

/// The stemmer's library panicked on this word before its release 1.3.
#[test]
fn a_greek_word_that_loses_two_endings_has_a_stem() {
    let greek = Analyser::named("greek").unwrap();
    let terms = greek.terms("αντίθετε", Role::Document);
    assert_eq!(terms, [(0, "αντιθετ".to_owned())]);
}
