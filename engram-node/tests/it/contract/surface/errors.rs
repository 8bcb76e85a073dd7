//! Error codes: the upper-case string literals of the server, the client and the command line.

use std::collections::{BTreeMap, BTreeSet};

use super::source::{SourceFile, quoted_words};

/// The engine's errors get their codes in the server.
const ENGINE: [&str; 2] = ["engram-core/", "crates/base/types/"];
/// Bolt only translates codes.
const BOLT: [&str; 2] = ["crates/node/bolt/", "crates/node/server/src/doors/bolt/"];
const SERVER: [&str; 5] = [
    "crates/node/cluster/",
    "crates/node/api/",
    "crates/node/query/",
    "crates/node/server/",
    "engram-node/",
];
const COMMANDS: [&str; 2] = ["crates/node/server/src/commands/", "engram-node/src/cli/"];
/// Elsewhere an upper-case word without an underscore is a table heading or a placeholder.
const FILES_OF_CODES: [&str; 3] = ["/status.rs", "/error.rs", "/failure.rs"];
const VARIABLE_PREFIXES: [&str; 15] = [
    "ENGRAM_",
    "AWS_",
    "CARGO_",
    "HF_",
    "NEO4J_",
    "OTEL_",
    "XDG_",
    "OUT_DIR",
    "GIT_DIR",
    "GIT_COMMON_DIR",
    "GIT_WORK_TREE",
    // Kinds of constraints, as `SHOW CONSTRAINTS` names them.
    "NODE_KEY",
    "RELATIONSHIP_KEY",
    "NODE_PROPERTY_EXISTENCE",
    // Neo4j's reason for a placeholder.
    "UNKNOWN_TYPE",
];

/// How the server reports a code. Empty for codes of the client and the command line.
#[derive(Default)]
pub struct Reported {
    pub statuses: BTreeSet<String>,
    pub outcomes: BTreeSet<&'static str>,
    pub retryable: bool,
}

pub fn codes(sources: &[SourceFile]) -> BTreeMap<String, Reported> {
    let mut codes: BTreeMap<String, Reported> = BTreeMap::new();
    let has_codes = |it: &&SourceFile| !is_below(it, &ENGINE) && !is_below(it, &BOLT);
    for file in sources.iter().filter(has_codes) {
        let is_server = is_below(file, &SERVER) && !is_below(file, &COMMANDS);
        for (at, word) in quoted_words(&file.text).filter(|(at, word)| is_code(file, *at, word)) {
            let reported = codes.entry(word.to_owned()).or_default();
            if is_server {
                reported.add(&file.text, at);
            }
        }
    }
    codes
}

fn is_below(file: &SourceFile, directories: &[&str]) -> bool {
    directories.iter().any(|it| file.path.starts_with(it))
}

fn is_code(file: &SourceFile, at: usize, word: &str) -> bool {
    let before = &file.text[..at];
    word.starts_with(|it: char| it.is_ascii_uppercase())
        && !word.contains(|it: char| it.is_ascii_lowercase())
        && (word.contains('_') || FILES_OF_CODES.iter().any(|it| file.path.ends_with(it)))
        && !VARIABLE_PREFIXES.iter().any(|it| word.starts_with(it))
        && !["value_name = ", "env = ", "var(", "var_os(", "starts_with("]
            .iter()
            .any(|it| before.ends_with(it))
}

impl Reported {
    /// Reads the verdict around the code at `at`, in the style of `api/src/base/status.rs`.
    fn add(&mut self, text: &str, at: usize) {
        let before = &text[text[..at].rfind("fn ").unwrap_or(0)..at];
        let after = text[at..].split("\n}\n").next().unwrap_or_default();
        let status = before
            .rsplit_once("Code::")
            .or_else(|| after.split_once("Code::"));
        let Some((_, status)) = status else {
            return;
        };
        self.statuses.insert(upper_snake_case(status));

        let (passing, refused) = (before.rfind("passing("), before.rfind("refused("));
        self.retryable |= passing > refused;
        // `Verdict { outcome: …, ..passing(…) }` overrides the usual outcome.
        let head = &before[..passing.max(refused).unwrap_or(0)];
        let fields = head
            .strip_suffix("..")
            .and_then(|it| it.rsplit_once("Verdict {"));
        let fields = fields.map_or("", |(_, fields)| fields);
        let unknown = fields.contains("Outcome::Unknown");
        if unknown {
            self.outcomes.insert("unknown");
        }
        if !unknown || fields.contains("Outcome::NotApplied") {
            self.outcomes.insert("not applied");
        }
    }
}

/// Converts the identifier at the start of `text`.
fn upper_snake_case(text: &str) -> String {
    let mut name = String::new();
    for letter in text.chars().take_while(char::is_ascii_alphabetic) {
        if letter.is_ascii_uppercase() && !name.is_empty() {
            name.push('_');
        }
        name.push(letter.to_ascii_uppercase());
    }
    name
}
