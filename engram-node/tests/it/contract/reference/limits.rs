//! The page of limits. Constants in a `limits.rs` need a hand-written row. Others may have one, and are
//! otherwise listed at the end, by topic.

use std::collections::BTreeMap;

use super::Page;
use super::tables::{Entry, fill};
use crate::contract::surface::limits::{self, SHARED_FILE};
use crate::contract::surface::source::SourceFile;
use crate::contract::{read, workspace};

/// A file belongs to the first topic of which its path holds a piece.
const TOPICS: &[(&str, &[&str])] = &[
    (
        "Command line",
        &[
            "tools/cli/",
            "tools/add/",
            "tools/bench/",
            "tools/demo/",
            "tools/import-export/",
            "engram-node/",
        ],
    ),
    ("Backups", &["tools/backup/"]),
    ("MCP server", &["tools/mcp/"]),
    ("Code graph", &["tools/code/"]),
    ("Converting documents", &["tools/documents/"]),
    ("Cypher", &["cypher/", "crates/node/query/", "/declared"]),
    ("Columns", &["/indexes/columns/"]),
    ("Packs", &["crates/node/pack/", "/unpacked"]),
    ("Rust client", &["engram-client/"]),
    ("Embedding", &["embed/", "/embedding", "/reembed"]),
    (
        "Text and search",
        &["/text", "/search/", "/documents/", "/turns/", "/names"],
    ),
    ("Spreading activation", &["/spread"]),
    ("Vector index", &["/index/"]),
    ("Sync", &["sync/"]),
    ("History", &["/history/", "/past/"]),
    ("Security", &["/security/", "/access/", "/src/tokens.rs"]),
    (
        "Client connections",
        &[
            "/doors/",
            "/status/message.rs",
            "/src/server/",
            "/local/",
            "/socket/",
            "crates/node/bolt/",
        ],
    ),
    ("Requests", &["/api/", "/services/"]),
    ("Routing", &["/routing/"]),
    ("Replication", &["/consensus/", "/replica/"]),
    ("Writes with local durability", &["/overlay/"]),
    (
        "Cluster management",
        &["/control/", "/membership/", "/placement/"],
    ),
    ("Network between nodes", &["/transport/"]),
    (
        "Storage",
        &["engram-core/", "crates/base/types/", "crates/base/sort/"],
    ),
    ("Settings and resources of a node", &[""]),
];

/// Limits that users meet in files which the contract does not otherwise read.
const SELECTED: &[(&str, &[&str])] = &[
    (
        "crates/node/cypher/src/execute/mod.rs",
        &["RUNNING_OPERATORS_MAX"],
    ),
    (
        "crates/node/cypher/src/csv/scanner.rs",
        &["CSV_ROW_BYTES_MAX"],
    ),
    (
        "crates/node/cypher/src/functions/apoc/similarity.rs",
        &["COMPARED_PAIRS_MAX"],
    ),
    ("crates/base/encoding/src/streams.rs", &["GZIP_LAYERS_MAX"]),
    (
        "crates/base/encoding/src/zip.rs",
        &["SPOOLED_ZIP_BYTES_MAX"],
    ),
    (
        "crates/node/cypher/src/fulltext/search.rs",
        &["FUZZY_TERMS_MAX"],
    ),
    (
        "crates/node/cypher/src/functions/string.rs",
        &["DELIMITERS_MAX"],
    ),
    (
        "crates/node/cypher/src/limits.rs",
        &["DEFINITIONS_MAX", "ENTITIES_WRITTEN_MAX"],
    ),
    (
        "crates/node/cypher/src/schema/settings.rs",
        &["VECTOR_DIMENSION_MAX"],
    ),
    (
        "crates/node/cypher/src/value/mod.rs",
        &["VALUE_DEPTH_MAX", "VALUE_BYTES_MAX"],
    ),
    (
        "crates/node/cypher/src/value/regexes.rs",
        &["PATTERN_BYTES_MAX", "COMPILED_BYTES_MAX"],
    ),
    ("tools/code/src/index/filed/mod.rs", &["FILE_BYTES_MAX"]),
    ("tools/code/src/index/origin/mod.rs", &["FETCHED_BYTES_MAX"]),
    (
        "tools/code/src/index/repositories.rs",
        &["REPOSITORIES_MAX"],
    ),
    ("tools/code/src/index/scan.rs", &["FILES_MAX"]),
    (
        "tools/code/src/index/scip/wire.rs",
        &["FILE_BYTES_MAX", "DOCUMENT_BYTES_MAX"],
    ),
    ("tools/code/src/index/source.rs", &["FILE_BYTES_MAX"]),
    (
        "tools/documents/src/child.rs",
        &[
            "CONVERSION_TIME_MAX",
            "CONVERSION_WAIT_MAX",
            "CONVERSION_MEMORY_BYTES_MAX",
        ],
    ),
    (
        "tools/documents/src/lib.rs",
        &[
            "CONVERTED_FILE_BYTES_MAX",
            "UNPACKED_BYTES_MAX",
            "CONVERTED_TEXT_BYTES_MAX",
        ],
    ),
    (
        "tools/documents/src/markdown.rs",
        &["CONVERTED_TITLE_BYTES_MAX"],
    ),
    (
        "tools/documents/src/notebook.rs",
        &["CELL_OUTPUT_BYTES_MAX"],
    ),
    (
        "tools/documents/src/notes/markdown.rs",
        &["FRONT_MATTER_BYTES_MAX"],
    ),
    (
        "tools/documents/src/table/mod.rs",
        &["COLUMN_LABEL_BYTES_MAX", "MERGED_COLUMNS_MAX"],
    ),
];

/// The values of [`SELECTED`], by file and name.
fn selected() -> BTreeMap<(String, String), Option<String>> {
    let mut values = BTreeMap::new();
    for &(path, names) in SELECTED {
        let mut found = limits::all(&[SourceFile {
            path: path.to_owned(),
            text: read(&workspace().join(path)),
        }]);
        found.retain(|(_, name), _| names.contains(&name.as_str()));
        values.extend(found);
    }
    values
}

/// The position in [`TOPICS`].
fn topic(file: &str) -> usize {
    let mut pieces = TOPICS.iter().map(|(_, pieces)| pieces);
    let found = pieces.position(|pieces| pieces.iter().any(|it| file.contains(it)));
    found.expect("the last topic takes every file")
}

/// The name of a file's module, in words.
fn part(file: &str) -> String {
    let module = file.trim_end_matches(".rs").trim_end_matches("/mod");
    module
        .rsplit('/')
        .next()
        .unwrap_or(module)
        .replace('_', " ")
}

pub fn page(old: &str, sources: &[SourceFile]) -> Page {
    let mut limits = limits::all(sources);
    limits.extend(selected());
    let (mut entries, mut rows, mut problems) = (BTreeMap::new(), Vec::new(), Vec::new());
    for ((file, name), value) in &limits {
        let others = limits.keys().filter(|(at, it)| it == name && at != file);
        let others: Vec<usize> = others.map(|(at, _)| topic(at)).collect();
        // Namesakes are told apart by their topics and, within one, by their parts.
        let (topic, mut label) = (topic(file), name.clone());
        if others.contains(&topic) && file != SHARED_FILE {
            label = format!("{name} ({})", part(file));
        }
        let key = match others.is_empty() || file == SHARED_FILE {
            true => name.clone(),
            false => format!("{}: {label}", TOPICS[topic].0),
        };
        if value.is_none() {
            problems.push(format!(
                "{name} in {file} cannot be evaluated: simplify it, or extend surface/limits.rs."
            ));
        }
        let value = value.clone().unwrap_or_default();
        rows.push((topic, key.clone(), [format!("`{label}`"), value.clone()]));
        let entry = Entry {
            derived: vec![value],
            written: &["WHAT IT LIMITS"],
            is_required: file.ends_with("/limits.rs"),
        };
        entries.insert(key, entry);
    }
    let (mut page, listed) = fill(&Page::below_marker(old).text, &entries);
    page.problems.extend(problems);

    rows.retain(|(_, key, _)| !listed.contains(key));
    for (position, (heading, _)) in TOPICS.iter().enumerate() {
        let rows = rows.iter().filter(|(topic, ..)| *topic == position);
        let mut rows: Vec<[String; 2]> = rows.map(|(.., cells)| cells.clone()).collect();
        rows.sort();
        if !rows.is_empty() {
            page.paragraph(&format!("### {heading}"));
            page.table(["bound", "value"], &rows);
        }
    }
    page
}

#[test]
fn the_page_shows_neither_code_nor_paths() {
    let sources = crate::contract::surface::source::files();
    let text = page(&super::committed("limits.md"), &sources).text;
    assert!(text.contains("| `SYNC_PAGE_ITEMS_MAX` | 1,024 |"));
    assert!(text.contains("\n### Replication\n"));
    for line in text.lines() {
        assert!(!line.contains("::") && !line.contains("src/"), "{line}");
    }
}
