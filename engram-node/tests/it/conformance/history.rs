//! Tags, branches, merges and the change feed.

use serde_json::{Value, json};

use crate::conformance::door::{Space, ids, ids_in};

pub async fn tag_branch_merge_revert(space: Space<'_>) {
    let name = space.name;
    let (tagged, branch) = (format!("{name}:v1"), format!("{name}@idea"));
    space.create(0).await;
    let forever = json!({"retention_millis": -1});
    space.call("History/SetRetention", forever).await;
    space.remember(json!({"id": "a", "content": "one"})).await;
    let tag = json!({"revision": name, "name": "v1"});
    let tag = space.call("History/CreateTag", tag).await;
    let cursor = space
        .call("History/GetCursor", json!({"revision": tagged}))
        .await;
    assert_eq!(cursor["cursor"], tag["cursor"]);
    let fork = json!({"revision": tagged, "name": "idea"});
    assert_eq!(
        space.call("History/CreateBranch", fork).await["name"],
        *branch
    );
    let (past, idea) = (
        Space::new(space.door, &tagged),
        Space::new(space.door, &branch),
    );
    idea.remember(json!({"id": "a", "content": "theirs"})).await;
    idea.remember(json!({"id": "b"})).await;
    space.remember(json!({"id": "a", "content": "ours"})).await;
    assert_eq!(past.get("a").await["content"], "one");
    let write = json!({"memory": {"id": "c"}});
    past.refused("Memories/Remember", write, "READ_ONLY_REVISION")
        .await;

    let diff = space
        .call("History/Diff", json!({"base": tagged, "target": branch}))
        .await;
    let differences = diff["differences"].as_array().expect("a list").iter();
    let changed: Value = differences.map(|it| it["target_memory"].clone()).collect();
    assert_eq!(ids("a b"), ids_in(&changed));
    let mut merge = json!({"source": branch, "target": name});
    let open = space.call("History/Merge", merge.clone()).await;
    assert_eq!(open["state"], "CONFLICTS");
    assert_eq!(open["conflicts"][0]["theirs"]["content"], "theirs");
    merge["rules"] = json!([{"field": "*", "choice": "MERGE_CHOICE_THEIRS"}]);
    assert_eq!(space.call("History/Merge", merge).await["state"], "MERGED");
    assert_eq!(space.list("").await, ids("a b"));
    let reverted = space
        .call("History/Revert", json!({"revision": tagged}))
        .await;
    assert_eq!(reverted["state"], "MERGED");
    assert_eq!(space.list("").await, ids("a"));

    let versions = space.call("History/ListVersions", json!({"id": "a"})).await;
    let versions = versions["changes"].as_array().expect("a list").iter();
    let contents = Vec::from_iter(versions.filter_map(|it| it["memory"]["content"].as_str()));
    assert_eq!(contents, ["one", "theirs", "ours", "one"]);
    space.call("History/DropTag", json!({"name": "v1"})).await;
    let described = space.call("History/DescribeHistory", json!({})).await;
    assert_eq!(described["retention_millis"], -1);
    assert_eq!(described["tags"], json!([]));
    assert_eq!(described["branches"][0]["name"], *branch);
}

pub async fn watch_resumes_from_a_cursor(space: Space<'_>) {
    space.create(0).await;
    let mut from = space.call("Lookup/List", json!({})).await["cursor"].take();
    for kind in ["MEMORY_CREATED", "MEMORY_UPDATED"] {
        space.remember(json!({"id": "a", "content": kind})).await;
        let mut response = space.call("History/Watch", json!({"from": from})).await;
        assert_eq!(response["changes"].as_array().map(Vec::len), Some(1));
        assert_eq!(response["changes"][0]["kind"], kind);
        assert_eq!(response["changes"][0]["memory"]["content"], kind);
        from = response["cursor"].take();
    }
    let damaged = json!({"from": "cur_00"});
    space
        .refused("History/Watch", damaged, "INVALID_REVISION")
        .await;
}

pub async fn diff_ignores_named_properties(space: Space<'_>) {
    space.create(2).await;
    for id in ["moved", "edited"] {
        space
            .remember(json!({"id": id, "properties": {"line": 1, "text": "old"}}))
            .await;
    }
    let fork = json!({"revision": space.name, "name": "idea"});
    let branch = space.call("History/CreateBranch", fork).await;
    let idea = Space::new(space.door, branch["name"].as_str().expect("a name"));
    for (id, text) in [("moved", "old"), ("edited", "new"), ("added", "old")] {
        idea.remember(json!({"id": id, "properties": {"line": 2, "text": text}}))
            .await;
    }
    let request = json!({"base": space.name, "target": idea.name, "ignored_properties": ["line"]});
    let diff = space.call("History/Diff", request).await;
    let differences = diff["differences"].as_array().expect("a list").iter();
    let changed: Value = differences.map(|it| it["target_memory"].clone()).collect();
    assert_eq!(ids("added edited"), ids_in(&changed));
}
