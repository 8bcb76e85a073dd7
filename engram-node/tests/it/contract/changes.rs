//! The intended changes to the answers in the golden files. The files never change, so their tests apply this list.

use serde_json::Value;

use crate::contract::{read, workspace};

struct Change {
    /// Words of the changelog's line about this change.
    changelog: &'static str,
    /// Edits what a release recorded, if the change concerns it.
    apply: fn(&mut Recorded),
}

/// A command of a release, with its result.
pub struct Recorded {
    /// Such as `0.2.0`.
    pub release: String,
    pub words: Vec<String>,
    pub exit: i32,
    pub answer: Value,
}

const CHANGES: &[Change] = &[
    Change {
        changelog: "`--no-embeddings` is gone",
        apply: |it| {
            for word in it.words.iter_mut().filter(|it| *it == "--no-embeddings") {
                *word = "--embedder=none".to_owned();
            }
        },
    },
    Change {
        changelog: "a quota of bytes also counts history",
        apply: |it| {
            if it.release == "0.2.0" && it.words[0] == "quota" {
                let used = it.answer["bytes"].as_object_mut();
                let used = used.and_then(|bytes| bytes.remove("used"));
                it.answer["bytes"]["parts"]["memories"] = used.expect("the used bytes");
            }
        },
    },
    Change {
        changelog: "`--refuse-local-fallback` is gone",
        apply: |it| {
            if let Some(fallback) = it.answer.pointer_mut("/space/local_fallback") {
                *fallback = "refused".into();
            }
        },
    },
    Change {
        changelog: "A constraint of a space holds within each scope",
        apply: |it| {
            let line = it.words.join(" ");
            if it.release != "0.4.0" {
                return;
            }
            // Its scope `bob` has two keys with one `cut`.
            if line == "restore archives/backup" || line.starts_with("import scoped") {
                it.exit = 1;
            }
            if line.starts_with("query scoped") && line.contains("SHOW CONSTRAINTS") {
                let rows = it.answer["rows"].as_array_mut().expect("rows");
                rows.push(serde_json::json!(["one_key"]));
                rows.sort_by_key(Value::to_string);
            }
        },
    },
];

/// The command to run today, and what it must answer.
pub fn expected(mut recorded: Recorded) -> Recorded {
    for change in CHANGES {
        (change.apply)(&mut recorded);
    }
    recorded
}

#[test]
fn each_intended_change_is_in_the_changelog() {
    let pages = ["CHANGELOG.md", "docs/guides/operations/upgrading.md"];
    let changelog = pages.map(|page| read(&workspace().join(page))).concat();
    for Change {
        changelog: words, ..
    } in CHANGES
    {
        assert!(changelog.contains(words), "the changelog lacks: {words}");
    }
}
