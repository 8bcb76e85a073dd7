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

const CHANGES: &[Change] = &[Change {
    changelog: "a quota of bytes also counts history",
    apply: |it| {
        if it.release == "0.2.0" && it.words[0] == "quota" {
            let used = it.answer["bytes"].as_object_mut();
            let used = used.and_then(|bytes| bytes.remove("used"));
            it.answer["bytes"]["parts"]["memories"] = used.expect("the used bytes");
        }
    },
}];

/// The command to run today, and what it must answer.
pub fn expected(mut recorded: Recorded) -> Recorded {
    for change in CHANGES {
        (change.apply)(&mut recorded);
    }
    recorded
}

#[test]
fn each_intended_change_is_in_the_changelog() {
    let pages = ["CHANGELOG.md", "docs/reference/earlier-releases.md"];
    let changelog = pages.map(|page| read(&workspace().join(page))).concat();
    for Change {
        changelog: words, ..
    } in CHANGES
    {
        assert!(changelog.contains(words), "the changelog lacks: {words}");
    }
}
