//! The product's source text. Metrics, error codes and limits are declared where they are used, so
//! they are collected from the text, which rustfmt keeps regular.

use crate::contract::{files_below, read, workspace};

const CRATES: &[&str] = &[
    "crates/base/types",
    "crates/base/sort",
    "engram-core",
    "engram-proto",
    "crates/node/cluster",
    "crates/node/api",
    "crates/node/query",
    "crates/node/server",
    "engram-node",
    "engram-client",
    "crates/base/seams",
    "crates/base/platform",
    "tools/add",
    "tools/backup",
    "tools/bench",
    "tools/cli",
    "tools/demo",
    "tools/import-export",
    "crates/node/embed",
    "crates/node/bolt",
    "crates/node/pack",
];

/// The files of the language that hold its limits. Its keywords elsewhere would pass for error codes.
const CYPHER_FILES: [&str; 3] = [
    "crates/node/cypher/src/fulltext/query.rs",
    "crates/node/cypher/src/syntax/mod.rs",
    "crates/node/cypher/src/plan/pattern/mod.rs",
];

pub struct SourceFile {
    /// Relative to the workspace.
    pub path: String,
    /// Without comment lines and test modules.
    pub text: String,
}

pub fn files() -> Vec<SourceFile> {
    let mut files = Vec::new();
    for name in CRATES {
        for file in files_below(&workspace().join(name).join("src")) {
            let path = format!("{name}/src/{}", file.display());
            if path.ends_with(".rs") && !path.ends_with("tests.rs") && !path.contains("/tests/") {
                let text = product_code(&read(&workspace().join(&path)));
                files.push(SourceFile { path, text });
            }
        }
    }
    files.extend(CYPHER_FILES.map(|path| SourceFile {
        path: path.to_owned(),
        text: product_code(&read(&workspace().join(path))),
    }));
    files
}

fn product_code(text: &str) -> String {
    let (mut code, mut previous, mut in_tests) = (String::new(), "", false);
    for line in text.lines() {
        in_tests |= previous == "#[cfg(test)]" && line.contains("mod ") && line.ends_with('{');
        if !in_tests && !line.trim_start().starts_with("//") {
            code.push_str(line);
            code.push('\n');
        }
        in_tests &= line != "}";
        previous = line;
    }
    code
}

/// The string literals that are one word of letters, digits and underscores, with their offsets.
pub fn quoted_words(text: &str) -> impl Iterator<Item = (usize, &str)> {
    text.match_indices('"').filter_map(|(at, _)| {
        let rest = &text[at + 1..];
        let end = rest.find(|it: char| !it.is_ascii_alphanumeric() && it != '_')?;
        (end > 0 && rest[end..].starts_with('"')).then(|| (at, &rest[..end]))
    })
}
