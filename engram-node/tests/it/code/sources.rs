//! Several repositories in one space, a compiler's index, and trees that must be fetched.

use std::path::Path;
use std::process::{Command, Output};

use engram_code::index::{CacheLocation, IndexError, IndexOptions, Report};
use engram_code::schema::label;
use serde_json::{Value, json};

use crate::code::tree::{SMALL, Tree, git};

const PACKAGES: [(&str, &str); 11] = [
    (
        "lib/package.json",
        r#"{"name": "@shop/lib", "main": "dist/index.js"}"#,
    ),
    ("lib/src/index.ts", "export function run() {}\n"),
    ("lib/Cargo.toml", "[package]\nname = 'shop-lib'\n"),
    ("lib/src/lib.rs", "pub fn run() {}\n"),
    ("lib/shop/__init__.py", "def run(): pass\n"),
    ("lib/page.astro", ""),
    (
        "app/Cargo.toml",
        "[package]\nname = 'app'\n[dependencies]\nshop-lib = '1'\n",
    ),
    ("app/src/main.rs", "fn main() { shop_lib::run() }\n"),
    ("app/main.ts", "import { run } from '@shop/lib'\nrun()\n"),
    ("app/main.py", "from shop import run\nrun()\n"),
    (
        "app/notes.md",
        "---\nrelates_to: [/main.ts, lib/src/lib.rs]\n---\n",
    ),
];
const ACROSS: [&str; 4] = [
    "app/main.ts CALLS lib/src/index.ts:run",
    "app/main.py CALLS lib/shop/__init__.py:run",
    "app/src/main.rs:main CALLS lib/src/lib.rs:run",
    "app/notes.md DESCRIBES lib/src/lib.rs",
];

fn named(tree: &Tree, name: &str) -> IndexOptions {
    let mut options = tree.options("repo");
    (options.root, options.repository) = (tree.root.join(name), Some(name.to_owned()));
    options
}

async fn index(tree: &Tree, name: &str) -> Report {
    tree.index_with(named(tree, name)).await
}

async fn refusal(tree: &Tree, options: IndexOptions) -> String {
    match tree.indexer(options).await.run().await {
        Err(IndexError::Repository(reason)) => reason,
        other => panic!("{other:?}"),
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn repositories_resolve_each_other_without_a_checkout() {
    let tree = Tree::new(&PACKAGES).await;
    let mut plain = named(&tree, "app");
    plain.repository = None;
    tree.index_with(plain.clone()).await;
    assert!(
        refusal(&tree, named(&tree, "lib"))
            .await
            .contains("no name")
    );
    index(&tree, "app").await;
    assert!(tree.memory("repo", "main.ts").await.is_none());
    assert!(refusal(&tree, plain).await.contains("(app)"));

    tree.rename("app", "elsewhere");
    let report = index(&tree, "lib").await;
    assert_eq!(report.warnings, [""; 0]);
    assert_eq!(
        (report.state.files, report.state.repositories["app"].files),
        (7, 4)
    );
    assert_eq!(report.state.unread_paths, ["lib/page.astro"]);
    let graph = tree.graph("repo").await;
    assert_eq!(ACROSS.map(|it| graph.contains_key(it)), [true; 4]);

    tree.write("lib/src/index.ts", "export * from './moved'\n");
    tree.write("lib/src/moved.ts", "export function run() {}\n");
    tree.remove("lib/src/lib.rs");
    assert!(!index(&tree, "lib").await.compared_all);
    let graph = tree.graph("repo").await;
    assert!(graph.contains_key("app/main.ts CALLS lib/src/moved.ts:run"));
    assert_eq!(
        graph["app/src/main.rs:main"]["properties"]["unresolved"],
        json!(["run"])
    );

    // Another machine, with the other checkout, comes to the same graph.
    tree.rename("elsewhere", "app");
    tree.rename("lib", "elsewhere");
    let mut options = named(&tree, "app");
    options.cache = CacheLocation::None;
    assert!(!tree.index_with(options).await.has_changes());
    assert_eq!(tree.graph("repo").await, graph);

    let is_facts = |it: &Value| {
        it["labels"] == json!([label::FACTS]) && it.to_string().contains("app/main.ts")
    };
    let (facts, _) = graph
        .iter()
        .find(|(_, it)| is_facts(it))
        .expect("its facts");
    tree.repo().forget(facts).await.expect("forgotten");
    std::fs::create_dir(tree.root.join("lib")).expect("created");
    let mut options = named(&tree, "lib");
    (options.full, options.replace) = (true, true);
    let report = tree.index_with(options).await;
    assert!(report.warnings[0].contains("index app again"), "{report:?}");
    assert_eq!(Vec::from_iter(report.state.repositories.keys()), ["app"]);
    assert!(tree.memory("repo", "app/main.ts").await.is_some());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_purged_symbol_takes_the_facts_of_its_file_along() {
    let tree = Tree::new(&[]).await;
    let names = ["by_id", "by_filter", "removed", "kept"];
    for name in names {
        tree.write(&format!("app/{name}.py"), format!("def {name}(): pass\n"));
    }
    index(&tree, "app").await;
    tree.repo().create_branch("early").await.expect("a branch");
    tree.remove("app/removed.py");
    index(&tree, "app").await;
    for (what, exists) in [
        (&["app/by_id.py:by_id"][..], true),
        (&["app/removed.py:removed"], false),
        (
            &["--filter", "property.name = \"by_filter\"", "--yes"],
            true,
        ),
    ] {
        let output = tree.engram(&[&["forget", "repo", "--purge"], what].concat());
        assert_eq!(output.status.success(), exists, "{output:?}");
    }
    for space in ["repo", "repo@early"] {
        let graph = tree.graph(space).await;
        let has_facts = |name| graph.contains_key(&format!("engram:code-facts:app/{name}.py:0"));
        assert_eq!(names.map(has_facts), [false, false, false, true], "{space}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn each_repository_has_its_own_default_branch() {
    let tree = Tree::new(&PACKAGES).await;
    let commit = |name: &str| {
        git(&tree.root.join(name), &["add", "--all"]);
        git(
            &tree.root.join(name),
            &["commit", "--quiet", "--message", "change"],
        );
    };
    for (name, branch) in [("lib", "trunk"), ("app", "main")] {
        git(
            &tree.root.join(name),
            &["init", "--quiet", "--initial-branch", branch],
        );
        commit(name);
        assert_eq!(index(&tree, name).await.space, "repo");
    }
    git(
        &tree.root.join("app"),
        &["switch", "--quiet", "--create", "feature"],
    );
    tree.write("app/more.py", "from shop import run\nrun()\n");
    assert_eq!(index(&tree, "app").await.space, "repo@feature");
    let edge = "app/more.py CALLS lib/shop/__init__.py:run";
    assert!(tree.graph("repo@feature").await.contains_key(edge));

    tree.write("lib/new.py", "");
    commit("lib");
    assert_eq!(index(&tree, "lib").await.space, "repo");
    let warnings = index(&tree, "app").await.warnings;
    assert!(
        warnings[0].contains("another commit of lib"),
        "{warnings:?}"
    );
}

/// A field of a protocol buffer that is shorter than 128 bytes.
fn field(number: u8, content: &[u8]) -> Vec<u8> {
    [&[number << 3 | 2, content.len() as u8], content].concat()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_compilers_references_last_for_the_runs_that_have_them() {
    let text = "class A:\n    def go(self): pass\ndef f(a):\n    a.go()\n";
    let tree = Tree::new(&[("m.py", text)]).await;
    let occurrence = |range: [u8; 3], roles: u8| {
        let parts = [
            field(1, &range),
            field(2, b"s p m 1 m/A#go()."),
            vec![3 << 3, roles],
        ];
        field(2, &parts.concat())
    };
    let document = [
        field(1, b"m.py"),
        occurrence([1, 8, 10], 1),
        occurrence([3, 6, 8], 0),
    ];
    tree.write("index.scip", field(2, &document.concat()));
    let mut options = tree.options("repo");
    options.scip = vec![tree.root.join("index.scip")];

    tree.index().await;
    assert_eq!(tree.index_with(options.clone()).await.state.compiled, 1);
    let graph = tree.graph("repo").await;
    assert_eq!(
        graph["m.py:f CALLS m.py:A.go"]["properties"]["how"],
        "compiler"
    );
    assert_eq!(graph["m.py:f"]["properties"]["unresolved"], Value::Null);

    let report = tree.index_with(tree.options("repo")).await;
    assert!(report.warnings[0].contains("no SCIP index"));
    tree.assert_equals_a_first_run("repo").await;

    tree.write("m.py", format!("import os\n{text}"));
    assert_eq!(tree.index_with(options).await.scip_stale, ["m.py"]);
    tree.assert_equals_a_first_run("repo").await;
}

fn index_from(tree: &Tree, source: &str, more: &[&str]) -> Output {
    let args = [
        "code",
        "index",
        source,
        "--space",
        "repo",
        "--embedder=none",
    ];
    tree.engram(&[&args, more].concat())
}

#[track_caller]
fn report(output: &Output) -> Value {
    assert!(output.status.success(), "{output:?}");
    serde_json::from_slice(&output.stdout).expect("JSON")
}

/// A repository, and its archive beside it.
async fn released() -> (Tree, String) {
    let tree = Tree::new(&SMALL).await;
    tree.git(&["init", "--quiet", "--initial-branch", "trunk"]);
    let commit = tree.commit();
    tree.git(&[
        "archive",
        "--prefix=shop-1/",
        "--output=../shop.tar.gz",
        "HEAD",
    ]);
    (tree, commit)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_revision_of_a_url_and_an_archive_are_indexed() {
    let (tree, first) = released().await;
    tree.git(&["branch", "old"]);
    tree.write("new.py", "");
    let second = tree.commit();
    let url = format!("file://{}", tree.root.display());
    for (more, space, commit, files) in [
        (&[][..], "repo".to_owned(), &second, 3),
        (&["--rev", "old"], "repo@old".to_owned(), &first, 2),
        (
            &["--rev", &first[..9]],
            format!("repo@{}", &first[..9]),
            &first,
            2,
        ),
    ] {
        let report = report(&index_from(&tree, &url, more));
        let found = [
            &report["space"],
            &report["state"]["commit"],
            &report["state"]["files"],
        ];
        assert_eq!(json!(found), json!([space, commit, files]));
    }
    for revision in ["--rev=--all", "--rev=none"] {
        assert_eq!(index_from(&tree, &url, &[revision]).status.code(), Some(2));
    }
    let report = report(&index_from(&tree, "../shop.tar.gz", &[]));
    assert_eq!(json!([report["added"], report["removed"]]), json!([0, 1]));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs an object store: make test-s3"]
async fn an_archive_and_a_prefix_in_a_bucket_are_indexed() {
    let [bucket, endpoint] = ["ENGRAM_TEST_BUCKET", "AWS_ENDPOINT_URL"]
        .map(|it| std::env::var(it).expect("make test-s3 sets it"));
    let (tree, _) = released().await;
    let put = |key: &str, file: &Path| {
        let url = format!(
            "{endpoint}/{}/code/{key}",
            bucket.trim_start_matches("s3://")
        );
        let status = Command::new("curl")
            .args(["-sSf", &url, "-T"])
            .arg(file)
            .status();
        assert!(status.expect("curl is installed").success());
    };
    put("shop.tgz", &tree.root.join("../shop.tar.gz"));
    for (name, _) in SMALL {
        put(&format!("shop/{name}"), &tree.root.join(name));
    }
    let index = |key: &str| index_from(&tree, &format!("{bucket}/code/{key}"), &[]);
    assert_eq!(report(&index("shop.tgz"))["state"]["files"], 2);
    for prefix in ["shop", "shop/"] {
        let report = report(&index(prefix));
        assert_eq!(json!([report["added"], report["removed"]]), json!([0, 0]));
    }
    assert_eq!(index("sho").status.code(), Some(2));
}
