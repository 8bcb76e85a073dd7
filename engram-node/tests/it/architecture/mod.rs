//! The rules of docs/internals/architecture.md that a compiler does not check, checked on the sources.

mod crates;
mod folders;
mod ignored;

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

/// Below `roots`, only the files at the `allowed` places may hold one of `words`. Paths begin at the workspace.
fn assert_only_in(words: &[&str], roots: &[&str], allowed: &[&str]) {
    let is_allowed = |file: &Path| {
        allowed
            .iter()
            .any(|it| file.starts_with(workspace().join(it)))
    };
    for root in roots {
        for file in mentions(&workspace().join(root), words) {
            assert!(
                is_allowed(&file),
                "{} uses {words:?}; only {allowed:?} may",
                file.display()
            );
        }
    }
}

const SERVER: &[&str] = &[
    "crates/node/cluster",
    "crates/node/api",
    "crates/node/query",
    "crates/node/server",
    "engram-node/src",
];

#[test]
fn only_consensus_speaks_openraft() {
    assert_only_in(
        &["openraft::", "openraft_rt_tokio::"],
        SERVER,
        &["crates/node/cluster/src/consensus"],
    );
}

#[test]
fn only_membership_speaks_foca() {
    assert_only_in(&["foca::"], SERVER, &["crates/node/cluster/src/membership"]);
}

#[test]
fn only_one_file_speaks_opentelemetry() {
    assert_only_in(
        &["opentelemetry"],
        SERVER,
        &["crates/node/cluster/src/telemetry/otlp.rs"],
    );
}

#[test]
fn http_clients_are_built_in_one_place() {
    assert_only_in(
        &["tls::install_provider"],
        &["crates", "tools", "engram-node/src"],
        &[
            "crates/base/http",
            // `object_store` builds its own client, from the settings of AWS.
            "tools/backup/src/aws",
        ],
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
    assert_only_in(&words, &SERVER[..4], &["crates/node/cluster/src/os"]);
}

#[test]
fn only_the_platform_crate_is_specific_to_unix() {
    let words = ["std::os::", "rustix::", "signal::unix", "UnixStream"];
    let roots = [
        "crates",
        "tools",
        "engram-core",
        "engram-client",
        "engram-node",
    ];
    for file in roots
        .iter()
        .flat_map(|it| mentions(&workspace().join(it), &words))
    {
        let path = file.strip_prefix(workspace()).unwrap().to_str().unwrap();
        let is_exempt = ["crates/base/platform/", "/test", "/examples/"]
            .iter()
            .any(|it| path.contains(it));
        let source = fs::read_to_string(&file).unwrap();
        let product = source.split("\nmod tests {").next().unwrap();
        assert!(
            is_exempt || !words.iter().any(|it| product.contains(it)),
            "{path} would not compile for Windows; use engram-platform"
        );
    }
}

/// Windows can neither truncate nor lock a file that is opened to append, and a type check does not show it.
#[test]
fn no_file_is_opened_to_append_where_files_are_truncated_or_locked() {
    let needs_more = [".set_len(", ".try_lock()", "lock_shared(", "File::lock"];
    for root in [
        "crates",
        "tools",
        "engram-core",
        "engram-client",
        "engram-node/src",
    ] {
        let root = workspace().join(root);
        let appending = mentions(&root, &[".append(true)"]);
        for file in mentions(&root, &needs_more) {
            assert!(
                !appending.contains(&file),
                "{} would fail on Windows; open the file for writing, and seek",
                file.display()
            );
        }
    }
}

#[test]
fn clients_do_not_use_the_messages_between_nodes() {
    assert_only_in(
        &["engram_proto::peer", "engram_proto::control"],
        &["engram-client", "tools"],
        &[],
    );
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
        &[
            "engram-core/src",
            "crates/base/types/src",
            "crates/base/sort/src",
        ],
        &[
            // Their maps are only looked up, so their order shows nowhere.
            "crates/base/types/src/cache.rs",
            "crates/base/types/src/text/batch.rs",
            "crates/base/types/src/text/excerpt.rs",
            "crates/base/types/src/text/languages.rs",
            "engram-core/src/by_hash.rs",
            "engram-core/src/index/tests",
            "engram-core/src/kernel/tests.rs",
            "engram-core/src/partition/tests",
            "engram-core/src/partition/indexes/columns/build.rs",
            "engram-core/src/partition/indexes/columns/names.rs",
            "engram-core/src/partition/indexes/columns/table.rs",
            "engram-core/src/partition/indexes/text_index/recent.rs",
            "engram-core/src/spread/tests",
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

/// The checker itself must be able to fail.
#[test]
#[should_panic(expected = "only [\"nowhere\"] may")]
fn a_rule_that_is_broken_is_reported() {
    assert_only_in(&["openraft"], SERVER, &["nowhere"]);
}
