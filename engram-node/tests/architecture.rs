//! The rules of docs/internals/architecture.md that a compiler does not check, checked on the
//! sources.

use std::fs;
use std::path::{Path, PathBuf};

fn workspace() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR"))
        .parent()
        .expect("the workspace")
        .to_path_buf()
}

fn rust_files(directory: &Path, found: &mut Vec<PathBuf>) {
    for entry in fs::read_dir(directory).expect("a readable directory") {
        let path = entry.expect("an entry").path();
        if path.is_dir() {
            rust_files(&path, found);
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            found.push(path);
        }
    }
}

/// Code lines (comments left out) of all files below `root` that hold one of `words`.
fn mentions(root: &Path, words: &[&str]) -> Vec<PathBuf> {
    let mut files = Vec::new();
    rust_files(root, &mut files);
    files.retain(|file| {
        let text = fs::read_to_string(file).expect("a readable file");
        let code = text
            .lines()
            .map(|line| line.split("//").next().unwrap_or(""));
        code.into_iter()
            .any(|line| words.iter().any(|word| line.contains(word)))
    });
    files
}

fn assert_only_in(words: &[&str], root: &str, allowed: &[&str]) {
    let root = workspace().join(root);
    for file in mentions(&root, words) {
        let inside = allowed
            .iter()
            .any(|place| file.starts_with(root.join(place)));
        assert!(
            inside,
            "{} speaks of {words:?}; only {allowed:?} may",
            file.display()
        );
    }
}

#[test]
fn only_consensus_speaks_openraft() {
    assert_only_in(
        &["openraft::", "openraft_rt_tokio::"],
        "engram-node/src",
        &["consensus"],
    );
}

#[test]
fn only_membership_speaks_foca() {
    assert_only_in(&["foca::"], "engram-node/src", &["membership"]);
}

#[test]
fn only_one_file_speaks_opentelemetry() {
    assert_only_in(
        &["opentelemetry"],
        "engram-node/src",
        &["telemetry/otlp.rs"],
    );
}

#[test]
fn only_the_seams_touch_the_machine() {
    let words = [
        "TcpListener",
        "TcpStream",
        "UdpSocket",
        "SystemTime::now",
        "Instant::now",
    ];
    assert_only_in(&words, "engram-node/src", &["os", "cli", "demo", "harness"]);
}

#[test]
fn the_core_is_sans_io() {
    let words = [
        "tokio",
        "tonic",
        "openraft",
        "std::thread",
        "SystemTime",
        "Instant::now",
        "HashMap",
    ];
    // Tests may have threads: that readers and the applier do not disturb each other is theirs to show.
    // The maps of hashes and terms have no random seed, and answers do not depend on their order.
    assert_only_in(
        &words,
        "engram-core/src",
        &[
            "index/tests",
            "kernel/tests.rs",
            "partition/tests",
            "partition/text_index.rs",
            "spread/tests",
            "types/by_hash.rs",
        ],
    );
    let manifest =
        fs::read_to_string(workspace().join("engram-core/Cargo.toml")).expect("manifest");
    for dependency in ["tokio", "tonic", "openraft"] {
        assert!(
            !manifest.contains(dependency),
            "engram-core must not depend on {dependency}"
        );
    }
}

/// The node's folders, from the bottom up.
const LAYERS: &[&str] = &[
    "seams",
    "memory",
    "config",
    "telemetry",
    "embedding",
    "transport",
    "security",
    "staging",
    "consensus",
    "control",
    "bootstrap",
    "membership",
    "liveness",
    "replica",
    "placement",
    "routing",
    "overlay",
    "api",
    "doors",
    "http",
    "server",
    "repair",
    "os",
    "local",
    "harness",
    "demo",
    "cli",
];

/// The folders above `folder` that a source text names. Tests may use anything, and so may the
/// re-exports that keep a path of 0.1.
fn upward_imports(folder: &str, source: &str) -> Vec<String> {
    let level = |name: &str| {
        let found = LAYERS.iter().position(|layer| *layer == name);
        found.unwrap_or_else(|| panic!("add the folder {name} to LAYERS"))
    };
    let product = source
        .split("#[cfg(test)]\nmod tests {")
        .next()
        .unwrap_or_default();
    let lines = product.lines().filter(|line| !line.ends_with(" of 0.1."));
    let code = lines.map(|line| line.split("//").next().unwrap_or_default());
    let paths = code.flat_map(|line| line.split("crate::").skip(1));
    let names = paths.map(|path| {
        path.split(|c: char| !c.is_ascii_lowercase() && c != '_')
            .next()
            .unwrap_or_default()
    });
    names
        .filter(|name| level(name) > level(folder))
        .map(String::from)
        .collect()
}

#[test]
fn no_folder_of_the_node_imports_one_above_it() {
    assert_eq!(
        upward_imports("routing", "use crate::api::Services;"),
        ["api"]
    );
    let root = workspace().join("engram-node/src");
    let mut files = Vec::new();
    rust_files(&root, &mut files);
    for file in files {
        let path = file.strip_prefix(&root).unwrap().to_str().unwrap();
        let folder = path.split(['/', '.']).next().unwrap();
        let is_test = ["tests", "fakes.rs", "samples.rs"]
            .iter()
            .any(|part| path.contains(part));
        if !is_test && !["lib", "main"].contains(&folder) {
            let upward = upward_imports(folder, &fs::read_to_string(&file).unwrap());
            assert!(upward.is_empty(), "{path} imports {upward:?}");
        }
    }
}

#[test]
fn the_client_commands_cannot_see_the_server() {
    for name in ["engram-cli", "engram-backup", "engram-seams"] {
        let manifest = fs::read_to_string(workspace().join(name).join("Cargo.toml")).unwrap();
        assert!(!manifest.contains("engram-node"), "{name}");
    }
}

/// The checker itself must be able to fail.
#[test]
#[should_panic(expected = "only [\"nowhere\"] may")]
fn a_rule_that_is_broken_is_reported() {
    assert_only_in(&["openraft"], "engram-node/src", &["nowhere"]);
}
