//! Words with punctuation, in new spaces and in those of release 0.2.

use std::path::Path;

use serde_json::json;

use crate::text::{Project, ids, scores};

const WORDS: [&str; 9] = [
    "C",
    "C++",
    "C#",
    "2024-01-31",
    "31-01-2024",
    "a@b.org",
    "b@a.org",
    "foo_bar",
    "foo.bar",
];

/// Each word is the id of a text that has it.
fn add_words(project: &Project, space: &str) {
    let record = |word| json!({"id": word, "text": format!("we settled on {word}.")}).to_string();
    project.write("words.jsonl", WORDS.map(record).join("\n"));
    project.json(&["add", space, "words.jsonl", "--embedder", "none"]);
}

fn keyword_scores(project: &Project, space: &str, question: &str) -> Vec<(String, u64)> {
    scores(&project.hits(space, question, &["--mode", "keyword"]))
}

fn tells_apart(project: &Project, space: &str, word: &str) -> bool {
    let hits = keyword_scores(project, space, word);
    hits[0].0 == word && hits[0].1 > hits[1].1
}

#[test]
fn a_word_with_punctuation_finds_its_own_text_first() {
    let project = Project::new();
    project.json(&["space", "create", "s", "--keywords", "--partitions", "3"]);
    add_words(&project, "s");
    for word in WORDS {
        assert!(tells_apart(&project, "s", word), "{word}");
        let question = format!("who settled on {word}?");
        assert_eq!(ids(&project.hits("s", &question, &[]))[0], word);
    }
    assert_eq!(keyword_scores(&project, "s", "2024").len(), 2);

    // Its terms stay the same.
    project.json(&["update", "s", "C#", "--content", "we settled on C--."]);
    assert_eq!(keyword_scores(&project, "s", "C--")[0].0, "C#");
}

#[test]
fn a_space_of_release_0_2_keeps_its_answers_until_it_is_moved() {
    let project = Project::new();
    let golden = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/golden/0.2.0/node");
    project.copy(&golden, "memory");
    add_words(&project, "text");
    project.json(&["branch", "create", "text", "moved"]);
    project.json(&["tag", "create", "text", "unmoved"]);
    project.json(&["backup", "create", "backups", "--space", "text"]);
    let (tied, plain) = (
        keyword_scores(&project, "text", "C++"),
        keyword_scores(&project, "text", "settled 2024"),
    );
    assert_eq!(tied[0].1, tied[2].1);

    let alter = ["space", "alter", "text", "--keywords"];
    project.json(&["restore", "backups", "--space", "text", "--as", "restored"]);
    assert_eq!(project.json(&alter)["pending"], 0);
    for space in ["text", "text@moved", "text:unmoved", "restored"] {
        assert!(tells_apart(&project, space, "C++"), "{space}");
        assert_eq!(keyword_scores(&project, space, "settled 2024"), plain);
    }
}
