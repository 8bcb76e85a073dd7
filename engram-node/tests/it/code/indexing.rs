//! What a run stores, and that an incremental run equals a first one.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::Poll;

use engram_code::index::{CacheLocation, IndexError};
use engram_code::schema::IndexState;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::{Value, json};

use crate::code::tree::{APP, AUTH, SMALL, Tree, assert_same};

#[tokio::test(flavor = "multi_thread")]
async fn files_symbols_and_references_are_stored() {
    let notes = "---\ntags: [auth]\n---\n# Notes\n\nSee [the module](auth.py).\n";
    let tree = Tree::new(&[
        SMALL[0],
        SMALL[1],
        ("notes.md", notes),
        ("go.mod", "module m\n"),
    ])
    .await;
    let report = tree.index().await;
    assert_eq!(
        (report.created, report.state.files, report.state.symbols),
        (true, 3, 4)
    );
    assert_eq!(
        IndexState::read(&tree.repo()).await.unwrap(),
        Some(report.state)
    );

    let graph = tree.graph("repo").await;
    let call = json!({"source": "engram-code", "how": "import", "line_offset": 2});
    assert_eq!(graph["app.py:main CALLS auth.py:check"]["properties"], call);
    for edge in [
        "auth.py DEFINES auth.py:Auth",
        "auth.py:Auth CONTAINS auth.py:Auth.login",
        "notes.md DESCRIBES auth.py",
    ] {
        assert_eq!(graph[edge]["weight"], 1.0);
    }
    assert_eq!(
        graph["app.py:main"]["properties"]["unresolved"],
        json!(["close"])
    );
    assert_eq!(graph["notes.md"]["properties"]["tags"], json!(["auth"]));
    let has_body = |(_, value): &(&String, &Value)| {
        value["content"]
            .as_str()
            .is_some_and(|it| it.contains("return check(token)"))
    };
    assert_eq!(
        Vec::from_iter(graph.iter().filter(has_body).map(|(id, _)| id)),
        ["auth.py:Auth.login"]
    );

    let again = tree.index().await;
    assert_eq!(
        (again.has_changes(), again.files_parsed, again.compared_all),
        (false, 0, false)
    );
    let mut elsewhere = tree.options("repo");
    elsewhere.cache = CacheLocation::None;
    let elsewhere = tree.index_with(elsewhere).await;
    assert_eq!(
        (elsewhere.has_changes(), elsewhere.compared_all),
        (false, true)
    );
    assert!(
        !tree.index().await.compared_all,
        "a run without changes leaves other caches valid"
    );
}

/// A small project of Python, TypeScript and Markdown whose few names collide often.
struct Model {
    random: StdRng,
    files: BTreeMap<String, Vec<String>>,
}

impl Model {
    fn new(seed: u64, tree: &Tree) -> Self {
        let mut model = Self {
            random: StdRng::seed_from_u64(seed),
            files: BTreeMap::new(),
        };
        model.change(tree, 150);
        model
    }

    fn path(&mut self, extension: &str) -> String {
        let directory = ["", "pkg/"][self.random.random_range(0..2)];
        format!("{directory}m{}.{extension}", self.random.random_range(0..3))
    }

    fn item(&mut self, extension: &str) -> String {
        let [a, b, m] = [4, 4, 3].map(|count| self.random.random_range(0..count));
        match (extension, self.random.random_range(0..8)) {
            ("py", 0) => format!("from m{m} import f{a}, C{b}"),
            ("py", 1) => format!("from pkg.m{m} import *"),
            ("py", 2) => format!("from m{m} import f{a} as f{b}"),
            ("py", 3) => format!(
                "class C{a}(C{b}):\n    def go{m}(self):\n        self.go{a}()\n        f{b}()"
            ),
            ("py", 4) => format!("def f{a}():\n    C{b}().go{m}()"),
            ("py", 5) if a == 0 => "def broken(:".to_owned(),
            ("py", _) => format!("def f{a}(x{m}):\n    return f{b}()"),
            ("ts", 0 | 1) => format!("import {{ f{a} }} from './m{m}';"),
            ("ts", 2) => format!("export * from './pkg/m{m}';"),
            ("ts", 3) => format!("export class C{a} {{ go() {{ f{b}(); }} }}"),
            ("ts", _) => format!("export function f{a}() {{\n  return f{b}({m});\n}}"),
            _ => format!("See [it](m{m}.py) and [more](pkg/m{}.md).", a % 3),
        }
    }

    fn change(&mut self, tree: &Tree, changes: usize) {
        for _ in 0..changes {
            let extension = ["py", "py", "py", "ts", "ts", "md"][self.random.random_range(0..6)];
            let (path, other, item) = (
                self.path(extension),
                self.path(extension),
                self.item(extension),
            );
            let existing = self.files.remove(&path);
            let (exists, mut items) = (existing.is_some(), existing.unwrap_or_default());
            let at = self.random.random_range(0..=items.len());
            match self.random.random_range(0..16) {
                0 if exists => tree.remove(&path),
                1 if exists => {
                    tree.rename(&path, &other);
                    self.files.insert(other, items);
                }
                action => {
                    match action {
                        2..5 if at < items.len() => drop(items.remove(at)),
                        5..8 if at < items.len() => items[at] = item,
                        _ => items.insert(at, item),
                    }
                    tree.write(&path, items.join("\n\n") + "\n");
                    self.files.insert(path, items);
                }
            }
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn after_random_changes_an_incremental_run_equals_a_first_one() {
    let tree = Tree::new(&[]).await;
    let mut model = Model::new(34, &tree);
    let mut resident = tree.indexer(tree.options("resident")).await;
    let (mut calls, mut dependents) = (0, 0);
    for round in 0..24 {
        model.change(&tree, 1 + round % 6);
        let expected = tree.fresh_graph().await;
        calls += expected
            .keys()
            .filter(|key| key.contains(" CALLS "))
            .count();
        let cached = tree.index().await;
        assert_eq!(cached.compared_all, round == 0);
        dependents += cached.files_resolved - cached.files_parsed;
        resident.run().await.unwrap();
        // Two machines take turns, so that each finds its cache stale. The third has none.
        let mut shared = tree.options("shared");
        shared.cache = match round % 3 {
            0 => CacheLocation::None,
            machine => CacheLocation::Directory(tree.scratch.path().join(machine.to_string())),
        };
        tree.index_with(shared).await;
        for space in ["repo", "resident", "shared"] {
            assert_same(
                &tree.graph(space).await,
                &expected,
                &format!("{space}, round {round}"),
            );
        }
    }
    assert!(
        calls > 100 && dependents > 10,
        "{calls} calls, {dependents} dependents"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn an_interrupted_run_is_completed_whatever_changed_since() {
    let mut tree = Tree::new(&[]).await;
    let mut model = Model::new(7, &tree);
    for polls in [0, 2, 5, 9] {
        model.change(&tree, 30);
        let (mut indexer, repo) = (tree.indexer(tree.options("repo")).await, tree.repo());
        let mut run = Box::pin(indexer.run());
        // The run advances only here, one step between two looks at the state.
        let mut step =
            async || std::future::poll_fn(|context| Poll::Ready(run.as_mut().poll(context))).await;
        while IndexState::read(&repo)
            .await
            .ok()
            .flatten()
            .is_none_or(|state| state.complete)
        {
            assert!(
                step().await.is_pending(),
                "the run never marked the index as incomplete"
            );
        }
        for _ in 0..polls {
            if step().await.is_ready() {
                break;
            }
            IndexState::read(&repo).await.unwrap();
        }
        drop(run);
        tree = tree.restart().await;
        model.change(&tree, 5);
        assert!(tree.index().await.state.complete);
        tree.assert_equals_a_first_run("repo").await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_damaged_cache_or_space_is_repaired() {
    let tree = Tree::new(&SMALL).await;
    tree.index().await;
    for file in fs::read_dir(tree.scratch.path().join("cache")).unwrap() {
        let path = file.unwrap().path();
        let bytes = fs::read(&path).unwrap();
        fs::write(path, &bytes[..bytes.len() - 1]).unwrap();
    }
    assert!(tree.index().await.compared_all);

    tree.repo().forget("auth.py:check").await.unwrap();
    tree.write("auth.py", format!("\n{AUTH}"));
    tree.index().await;
    tree.assert_equals_a_first_run("repo").await;

    tree.repo().forget("app.py:main").await.unwrap();
    let mut full = tree.options("repo");
    full.full = true;
    assert_eq!(tree.index_with(full).await.added, 1);
    tree.assert_equals_a_first_run("repo").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn only_changed_texts_are_embedded() {
    let texts = Arc::new(AtomicUsize::new(0));
    let counter = Arc::clone(&texts);
    let tree = Tree::with_embedder(&SMALL, move |text| {
        counter.fetch_add(1, Ordering::SeqCst);
        Ok([1, text.len()])
    })
    .await;
    let embedded = async || {
        let mut options = tree.options("repo");
        options.embedder = Some("mock".to_owned());
        let report = tree.index_with(options).await;
        assert_eq!(report.warnings, [""; 0]);
        (texts.swap(0, Ordering::SeqCst), report.texts_written)
    };
    assert!(embedded().await.0 >= 5);

    tree.write("auth.py", format!("\n\n{}", AUTH.replace("> 3", "> 4")));
    assert_eq!(embedded().await, (1, 1));
    tree.rename("auth.py", "lib/tokens.py");
    assert_eq!(embedded().await, (0, 4));
    let request = engram_client::types::GetRequest {
        ids: vec!["app.py:main".into()],
        with_embedding: true,
        ..Default::default()
    };
    assert_eq!(
        tree.repo().get_with(request).await.unwrap().memories[0]
            .embedding
            .len(),
        2
    );

    let label = engram_client::types::UpdateRequest {
        id: "app.py:main".into(),
        add_labels: vec!["mine".into()],
        ..Default::default()
    };
    tree.repo().update(label).await.unwrap();
    tree.write("app.py", "");
    assert_eq!(embedded().await.0, 0);
    let refused = tree.indexer(tree.options("repo")).await.run().await;
    assert!(
        matches!(refused, Err(IndexError::OtherEmbedder { .. })),
        "{refused:?}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn odd_files_never_stop_a_run() {
    let long = format!("{0}/{0}/{0}/deep.py", "d".repeat(200));
    let many = String::from_iter((0..4_200).map(|number| format!("def f{number}(): pass\n")));
    let tree = Tree::new(&[
        ("clean.py", AUTH),
        ("empty.py", ""),
        ("broken.py", "def good():\n    pass\n\ndef bad(:\n"),
        ("a:b \"c\"\n.py", APP),
        (&long, &format!("def {}(): pass\n", "n".repeat(3_000))),
        ("many.py", &many),
        ("huge.py", &"x = 1\n".repeat(400_000)),
        ("minified.js", &"f(1);".repeat(10_000)),
        ("binary.py", "\0\x01\x02\x03\x04\x05\x06\x07\x01\x02"),
        (".gitignore", "build/\n"),
        ("build/out.py", APP),
        (".hidden/secret.py", APP),
        ("locked.py", APP),
    ])
    .await;
    let utf16 = format!("\u{feff}{}", AUTH.replace('\n', "\r\n"));
    tree.write(
        "utf16.py",
        Vec::from_iter(utf16.encode_utf16().flat_map(u16::to_le_bytes)),
    );
    tree.write(
        "latin.py",
        b"# -*- coding: latin-1 -*-\ndef greet():\n    return 'caf\xe9'\n",
    );
    tree.write("other.py", b"def greet():\n    return '\xa3\xf3d\x9f'\n");
    symlink(".", tree.root.join("loop")).unwrap();
    symlink("self.py", tree.root.join("self.py")).unwrap();
    fs::set_permissions(
        tree.root.join("locked.py"),
        fs::Permissions::from_mode(0o000),
    )
    .unwrap();
    let mut expected = vec![
        "binary.py",
        "huge.py",
        "loop",
        "minified.js",
        "other.py",
        "self.py",
    ];
    // Root reads any file, and some file systems refuse such a name.
    expected.extend(
        fs::read(tree.root.join("locked.py"))
            .is_err()
            .then_some("locked.py"),
    );
    let odd_name = tree.root.join(std::ffi::OsStr::from_bytes(b"\xff.py"));
    expected.extend(fs::write(odd_name, APP).is_ok().then_some("\u{fffd}.py"));
    expected.sort_unstable();

    let report = tree.index().await;
    assert_eq!(
        Vec::from_iter(report.skipped.iter().map(|it| it.path.as_str())),
        expected
    );
    let other = report
        .skipped
        .iter()
        .find(|it| it.path == "other.py")
        .unwrap();
    assert!(other.reason.starts_with("line 2 is not valid UTF-8"));
    // The link to a directory is no source file.
    assert_eq!(report.state.skipped, expected.len() as u64 - 1);
    assert_eq!(report.state.unread_paths, [".hidden/secret.py"]);
    let graph = tree.graph("repo").await;
    assert_eq!(
        graph["utf16.py:Auth.login"]["content"],
        graph["clean.py:Auth.login"]["content"]
    );
    assert!(
        graph["latin.py:greet"]["content"]
            .as_str()
            .unwrap()
            .contains("café")
    );
    for id in ["broken.py", "many.py"] {
        assert_eq!(graph[id]["properties"]["partial"], true);
    }
    assert!(
        ["broken.py:good", "empty.py", "many.py:f4199"]
            .iter()
            .all(|id| graph.contains_key(*id))
    );
    assert_eq!(
        graph
            .values()
            .filter(|it| it["properties"]["path"] == long)
            .count(),
        2
    );
    assert!(
        !graph
            .keys()
            .any(|id| id.starts_with("build") || id.starts_with('.'))
    );

    tree.write("many.py", many.replace("def f0(", "def g0("));
    tree.write("clean.py", "\0\x01\x02\x03\x04\x05\x06\x07\x01\x02");
    let report = tree.index().await;
    assert_eq!((report.added, report.removed), (1, 5));
}

#[tokio::test(flavor = "multi_thread")]
async fn the_command_indexes_and_explains_its_errors() {
    let tree = Tree::new(&SMALL).await;
    let output = tree.engram(&["code", "index", ".", "--space", "repo", "--embedder=none"]);
    let report: Value =
        serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{output:?}"));
    assert_eq!(
        (&report["added"], &report["state"]["complete"]),
        (&json!(6), &json!(true))
    );
    let output = tree.engram(&["code", "index", "--space", "repo", "--output", "table"]);
    let text = String::from_utf8(output.stdout).unwrap();
    assert!(
        text.starts_with("repo: 2 files, 4 symbols\n0 files parsed"),
        "{text}"
    );
    assert_eq!(
        fs::read_dir(&tree.root).unwrap().count(),
        2,
        "nothing is written into the tree"
    );

    for (args, exit) in [
        (["missing", "--space", "repo"], 2),
        (["app.py", "--space", "repo"], 2),
        ([".", "--space", "repo:v1"], 2),
    ] {
        let output = tree.engram(&[&["code", "index"], &args[..]].concat());
        assert_eq!(output.status.code(), Some(exit), "{output:?}");
    }
    tree.assert_equals_a_first_run("repo").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_manifest_is_stored_while_it_has_entry_points() {
    let tree = Tree::new(&[("shop.py", "def run(): pass\n")]).await;
    let scripts = "[project.scripts]\nshop = 'shop:run'\n";
    for (manifest, files) in [(scripts, 2), ("[project]\n", 1), (scripts, 2)] {
        tree.write("pyproject.toml", manifest);
        assert_eq!(tree.index().await.state.files, files);
        tree.assert_equals_a_first_run("repo").await;
    }
}
