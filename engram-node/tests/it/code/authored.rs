//! What a person adds survives every run.

use engram_client::types::{EdgeWrite, Memory, PutEdgeRequest, UpdateRequest};
use engram_code::index::CacheLocation;
use serde_json::json;

use crate::code::tree::{APP, AUTH, Graph, SMALL, Tree, is_derived};

async fn associate(tree: &Tree, from: &str, relation: &str, to: &str) {
    let properties = [("why".to_owned(), json!("seen").into())].into();
    let edge = EdgeWrite {
        from: from.into(),
        to: to.into(),
        relation: relation.into(),
        properties,
        ..Default::default()
    };
    tree.repo()
        .put_edge(PutEdgeRequest {
            edge: Some(edge),
            ..Default::default()
        })
        .await
        .expect("stored");
}

/// Indexes the tree, and adds to `auth.py` and to `check` in it.
async fn annotated() -> Tree {
    let tree = Tree::new(&SMALL).await;
    tree.index().await;
    let note = Memory {
        id: "note".into(),
        content: "audit this".into(),
        ..Default::default()
    };
    tree.repo().remember(note).await.expect("stored");
    for id in ["auth.py", "auth.py:check"] {
        let set_properties = [("owner".to_owned(), json!(42).into())].into();
        let update = UpdateRequest {
            id: id.into(),
            add_labels: vec!["risky".into()],
            set_properties,
            ..Default::default()
        };
        tree.repo().update(update).await.expect("updated");
    }
    associate(&tree, "note", "about", "auth.py:check").await;
    associate(&tree, "auth.py:check", "see", "note").await;
    associate(&tree, "auth.py:Auth.login", "needs", "auth.py:check").await;
    tree
}

#[track_caller]
fn assert_annotated(graph: &Graph, path: &str, labels: [&str; 2]) {
    for (id, label) in [path.to_owned(), format!("{path}:check")]
        .iter()
        .zip(labels)
    {
        assert_eq!(graph[id]["labels"], json!([label, "risky"]));
        assert_eq!(graph[id]["properties"]["owner"], 42);
    }
    let authored = graph
        .iter()
        .filter(|(_, it)| it["properties"]["why"] == "seen" && it["evidence"] == 1.0);
    let expected = [
        format!("{path}:Auth.login needs {path}:check"),
        format!("{path}:check see note"),
        format!("note about {path}:check"),
    ];
    assert_eq!(
        Vec::from_iter(authored.map(|(key, _)| key.clone())),
        expected
    );
}

const LIVE: [&str; 2] = ["code:file", "code:symbol"];

#[tokio::test(flavor = "multi_thread")]
async fn it_follows_edits_and_renames() {
    let tree = annotated().await;
    tree.write("auth.py", AUTH.replace("len(token) > 3", "Auth()"));
    tree.index().await;
    assert_annotated(&tree.graph("repo").await, "auth.py", LIVE);

    tree.rename("auth.py", "lib/auth.py");
    assert_eq!(tree.index().await.moved, 3);
    let graph = tree.graph("repo").await;
    assert_annotated(&graph, "lib/auth.py", LIVE);
    assert!(!graph.keys().any(|key| key.starts_with("auth.py")));

    // Renamed and edited at once, on a machine without a cache.
    tree.remove("lib/auth.py");
    tree.write("checks.py", AUTH);
    let mut options = tree.options("repo");
    options.cache = CacheLocation::None;
    tree.index_with(options).await;
    assert_annotated(&tree.graph("repo").await, "checks.py", LIVE);
}

#[tokio::test(flavor = "multi_thread")]
async fn it_outlives_a_deletion_and_returns_with_the_file() {
    let tree = annotated().await;
    for path in ["auth.py", "moved.py"] {
        tree.remove("auth.py");
        // An unrelated function of the same name inherits nothing.
        tree.write("other.py", "def check():\n    pass\n");
        let report = tree.index().await;
        assert_eq!((report.removed, report.kept, report.moved), (4, 3, 0));
        let graph = tree.graph("repo").await;
        assert_annotated(&graph, "auth.py", ["code:removed"; 2]);
        assert!(
            !graph
                .iter()
                .any(|(key, edge)| key.contains("auth.py") && is_derived(edge))
        );

        tree.write(path, AUTH);
        tree.remove("other.py");
        tree.index().await;
        let graph = tree.graph("repo").await;
        assert_annotated(&graph, path, LIVE);
        assert!(is_derived(
            &graph[&format!("{path}:Auth.login CALLS {path}:check")]
        ));
        assert!(
            !graph
                .values()
                .any(|it| it["properties"]["removed"].is_object())
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_association_that_coincides_with_a_derived_one_stays() {
    let tree = Tree::new(&SMALL).await;
    tree.index().await;
    associate(&tree, "app.py:main", "CALLS", "auth.py:check").await;
    associate(&tree, "app.py:main", "CALLS", "auth.py:Auth").await;
    for text in [
        APP.replace("check", "Auth"),
        "def main():\n    pass\n".to_owned(),
    ] {
        tree.write("app.py", text);
        tree.index().await;
        let graph = tree.graph("repo").await;
        for edge in [
            "app.py:main CALLS auth.py:check",
            "app.py:main CALLS auth.py:Auth",
        ] {
            assert_eq!(
                (&graph[edge]["properties"]["why"], &graph[edge]["evidence"]),
                (&json!("seen"), &json!(1.0))
            );
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_association_whose_target_is_missing_is_not_overwritten() {
    let tree = Tree::new(&SMALL).await;
    tree.index().await;
    tree.repo().forget("auth.py:Auth").await.unwrap();
    // A read of the associations of `main` leaves this one out.
    associate(&tree, "app.py:main", "CALLS", "auth.py:Auth").await;
    tree.write("app.py", APP.replace("check", "Auth"));
    assert!(!tree.index().await.compared_all);
    let graph = tree.graph("repo").await;
    assert_eq!(
        graph["app.py:main CALLS auth.py:Auth"]["properties"]["why"],
        "seen"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn another_memory_with_the_id_of_a_file_is_left_alone() {
    let tree = Tree::new(&[]).await;
    tree.index().await;
    let mine = Memory {
        id: "auth.py".into(),
        content: "mine".into(),
        ..Default::default()
    };
    tree.repo().remember(mine).await.unwrap();
    tree.write("auth.py", AUTH);
    for _ in 0..2 {
        let warnings = tree.index_with(tree.options("repo")).await.warnings;
        assert!(
            warnings[0].starts_with("auth.py was not written"),
            "{warnings:?}"
        );
        assert_eq!(
            tree.memory("repo", "auth.py").await.unwrap().content,
            "mine"
        );
    }
    tree.repo().forget("auth.py").await.unwrap();
    tree.index().await;
    tree.assert_equals_a_first_run("repo").await;
}
