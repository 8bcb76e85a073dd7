//! The direction between crates, read from their manifests.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;

use super::workspace;

/// What a tool may use besides other tools: the client, and what the client is made of.
const CLIENT: &str = "types proto client seams platform";

/// Each crate of the product: its directory, and the crates that it may depend on, without `engram-`.
const CRATES: &[(&str, &[&str])] = &[
    ("crates/base/types", &[]),
    ("crates/base/platform", &[]),
    ("crates/base/encoding", &[]),
    ("crates/base/sort", &["types"]),
    ("crates/base/http", &["platform"]),
    ("crates/node/embed", &["types http platform"]),
    ("crates/node/cypher", &["types encoding"]),
    ("crates/node/bolt", &["cypher"]),
    ("crates/base/seams", &["types platform"]),
    ("engram-core", &["types platform sort"]),
    ("engram-proto", &["types"]),
    ("engram-client", &["types proto"]),
    (
        "crates/node/cluster",
        &["types proto seams core platform http"],
    ),
    (
        "crates/node/server",
        &[CLIENT, "core cluster api query bolt cypher embed pack"],
    ),
    (
        "crates/node/api",
        &["proto client core cluster cypher pack"],
    ),
    (
        "crates/node/query",
        &["proto core cluster api bolt cypher encoding http pack"],
    ),
    ("crates/node/pack", &["core proto http sort"]),
    ("wasm", &["core proto pack code"]),
    (
        "tools/add",
        &[CLIENT, "code documents encoding import-export"],
    ),
    ("tools/backup", &[CLIENT]),
    ("tools/bench", &[CLIENT]),
    ("tools/code", &[CLIENT, "encoding"]),
    ("tools/documents", &["platform encoding"]),
    (
        "tools/import-export",
        &[CLIENT, "backup bolt cypher encoding sort"],
    ),
    ("tools/mcp", &[CLIENT, "code encoding"]),
    (
        "tools/cli",
        &[
            CLIENT,
            "add backup bench code documents encoding http import-export mcp",
        ],
    ),
    ("tools/demo", &[CLIENT, "cli import-export"]),
    (
        "engram-node",
        &[
            CLIENT,
            "core cluster query server backup cli demo documents",
        ],
    ),
    // It pulls backups with the code of production, under faults.
    (
        "simulation",
        &[CLIENT, "core cluster api server backup serializability"],
    ),
];

fn manifest(directory: &str) -> toml::Table {
    let text = fs::read_to_string(workspace().join(directory).join("Cargo.toml"));
    text.expect("a manifest").parse().expect("TOML")
}

/// The crates of the workspace that a manifest needs outside tests, without `engram-`.
fn dependencies(manifest: &toml::Table) -> BTreeSet<&str> {
    let targets = manifest.get("target").and_then(toml::Value::as_table);
    let targets = targets.into_iter().flat_map(toml::Table::values);
    let tables = targets
        .filter_map(|it| it.get("dependencies"))
        .chain([&manifest["dependencies"]]);
    let names = tables.flat_map(|it| it.as_table().expect("a table").keys());
    names.filter_map(|it| it.strip_prefix("engram-")).collect()
}

#[test]
fn no_crate_depends_on_one_above_it() {
    for (directory, allowed) in CRATES {
        let allowed: BTreeSet<&str> = allowed.iter().flat_map(|it| it.split(' ')).collect();
        let manifest = manifest(directory);
        let forbidden = &dependencies(&manifest) - &allowed;
        assert!(forbidden.is_empty(), "{directory} depends on {forbidden:?}");
    }
}

#[test]
fn every_crate_has_a_rule_and_says_what_it_is() {
    let rules = BTreeMap::from_iter(CRATES.iter().copied());
    for parent in ["crates/base", "crates/node", "tools"] {
        for entry in fs::read_dir(workspace().join(parent)).expect("a directory") {
            let entry = entry.expect("an entry");
            let directory = format!("{parent}/{}", entry.file_name().display());
            let is_crate = entry.path().join("Cargo.toml").exists();
            assert_eq!(rules.contains_key(&*directory), is_crate, "{directory}");
        }
    }
    for directory in rules.keys() {
        let root = fs::read_to_string(workspace().join(directory).join("src/lib.rs")).unwrap();
        assert!(
            root.to_lowercase().contains("must hold"),
            "the doc of {directory} does not say what must hold"
        );
    }
}

/// Asks cargo, which also follows features and the dependencies of other libraries.
fn compiled_for(package: &str) -> BTreeSet<String> {
    let mut cargo = std::process::Command::new(env!("CARGO"));
    cargo.args("tree --frozen --edges normal,build --prefix none --package".split(' '));
    let output = cargo
        .arg(package)
        .current_dir(workspace())
        .output()
        .unwrap();
    assert!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
    let lines = String::from_utf8(output.stdout).unwrap();
    let names = lines.lines().filter_map(|it| it.split(' ').next());
    names.map(str::to_owned).collect()
}

#[test]
fn clients_compile_no_engine_and_the_simulation_no_model() {
    let heavy = [
        "engram-core",
        "librocksdb-sys",
        "engram-embed",
        "engram-cli",
    ];
    let among = |package| {
        let compiled = compiled_for(package);
        Vec::from_iter(heavy.into_iter().filter(|it| compiled.contains(*it)))
    };
    assert_eq!(among("engram-node"), heavy);
    assert_eq!(among("engram-client"), [""; 0]);
    assert_eq!(among("engram-cli"), ["engram-cli"]);
    assert_eq!(among("engram-simulation"), ["engram-core"]);
}

/// CI has no compiler for WebAssembly, so nothing else would notice.
#[test]
fn the_questions_of_the_code_graph_use_no_crate_that_webassembly_lacks() {
    let root = workspace().join("tools/code");
    let manifest = fs::read_to_string(root.join("Cargo.toml")).unwrap();
    let manifest: toml::Table = manifest.parse().unwrap();
    let native = &manifest["target"][r#"cfg(not(target_family = "wasm"))"#]["dependencies"];
    for name in native.as_table().unwrap().keys() {
        let import = format!("use {}::", name.replace('-', "_"));
        let mut users = super::mentions(&root.join("src/questions"), &[&import]);
        users.retain(|it| !it.ends_with("tests.rs"));
        assert!(users.is_empty(), "{users:?} use {name}");
    }
}
