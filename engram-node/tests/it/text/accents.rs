//! Keywords ignore the accents that the stored terms keep.

use std::path::Path;

use serde_json::{Value, json};

use crate::text::{Project, ids, list, scores};

/// A word with accents, and without them.
const WORDS: [[&str; 2]; 6] = [
    ["Αθήνα", "ΑΘΗΝΑ"],
    ["ёлка", "елка"],
    ["مُحَمَّد", "محمد"],
    ["שָׁלוֹם", "שלום"],
    ["ज़रूर", "जरूर"],
    ["ƙasa", "kasa"],
];

/// Each word is the id of a text that has it.
fn add(project: &Project, space: &str, words: &[&str]) {
    let record = |word| json!({"id": word, "text": format!("we wrote {word} there")}).to_string();
    let records = Vec::from_iter(words.iter().map(record));
    project.write("words.jsonl", records.join("\n"));
    project.json(&["add", space, "words.jsonl", "--embedder", "none"]);
}

fn hits(project: &Project, space: &str, question: &str) -> Value {
    project.hits(space, question, &["--mode", "keyword"])
}

#[test]
fn either_spelling_finds_both_texts_and_its_own_first() {
    let project = Project::new();
    project.json(&["space", "create", "s", "--keywords", "--partitions", "3"]);
    for space in ["s", "single"] {
        add(&project, space, WORDS.as_flattened());
    }
    project.json(&["pack", "s", "s.pack"]);
    for [accented, plain] in WORDS {
        for [own, other] in [[accented, plain], [plain, accented]] {
            let found = hits(&project, "s", own);
            assert_eq!(ids(&found), [own, other]);
            let found = scores(&found);
            assert!(found[0].1 > found[1].1, "{own}");
            assert_eq!(scores(&hits(&project, "single", own)), found);
            let packed = project.hits("s", own, &["--mode", "keyword", "--pack", "s.pack"]);
            assert_eq!(scores(&packed), found);
        }
    }

    // The only spelling that is left is as relevant to the one question as to the other.
    project.json(&["forget", "s", "ΑΘΗΝΑ"]);
    let [exact, plain] = ["Αθήνα", "αθηνα"].map(|it| list(&hits(&project, "s", it)));
    assert_eq!(plain.len(), 1);
    assert_eq!(plain[0]["relevance"], exact[0]["relevance"]);

    project.json(&["update", "s", "Αθήνα", "--content", "we wrote Σπάρτη there"]);
    assert_eq!(hits(&project, "s", "αθηνα"), json!([]));
    assert_eq!(ids(&hits(&project, "s", "σπαρτη")), ["Αθήνα"]);
}

#[test]
fn a_database_of_release_0_3_needs_no_command_for_it() {
    let project = Project::new();
    let golden = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/golden/0.3.0/node");
    project.copy(&golden, "memory");
    add(&project, "s", &["Αθήνα", "Σπάρτη"]);
    assert_eq!(ids(&hits(&project, "s", "αθηνα")), ["Αθήνα"]);
}
