//! Quotas, reverts and restores of one scope.

use engram_client::types as v1;
use futures::future::join_all;

use crate::cypher::support::{Ask as _, create};
use crate::db::Db;
use crate::rig;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_scope_has_a_quota_and_goes_back_alone() {
    let rig = rig::rig(2, 1, &[]).await;
    let (db, whole) = (Db::of(&rig), create(&rig.client, "s", 3, 1).await);
    db.run("quota s --each-scope --memories 5\n quota s --scope ann --memories 12\n quota s --scope eve --bytes 1GiB");
    let doors = [0, 1].map(|it| {
        rig.cluster
            .client_of(it)
            .unwrap()
            .with_deadline(rig::LIMIT)
            .space("s")
    });
    for (scope, limit) in [("bob", 5), ("eve", 5), ("ann", 12)] {
        let writes = (0..20).map(async |number| {
            let memory = v1::Memory {
                id: format!("m{number}"),
                content: "first".into(),
                ..Default::default()
            };
            doors[number % 2]
                .scope(scope)
                .remember(memory)
                .await
                .map_err(|it| it.code)
        });
        let refusals = Vec::from_iter(join_all(writes).await.into_iter().filter_map(Result::err));
        assert_eq!(refusals, vec!["QUOTA_EXCEEDED"; 20 - limit], "{scope}");
        assert_eq!(
            db.json(&format!("quota s --scope {scope}"))["memories"]["used"],
            limit
        );
    }
    assert_eq!(
        whole.scope("bob").error("CREATE ()").await.code,
        "QUOTA_EXCEEDED"
    );
    let unscoped = whole.error("CREATE ({_id: '{bob}more'})").await;
    assert_eq!(unscoped.code, "QUOTA_EXCEEDED");
    assert_eq!(db.json("quota s --scope bob")["memories"]["used"], 5);
    db.run("quota s --each-scope --memories none\n quota s --scope ann --memories none");

    let (ann, bob) = (whole.scope("ann"), whole.scope("bob"));
    ann.run("MATCH (a), (b) WHERE a._id < b._id CREATE (a)-[:R {n: 1}]->(b)")
        .await;
    db.run("tag create s before\n backup create repository");
    let before = ann.graph().await;
    for scope in [&ann, &bob] {
        scope.run("MATCH (n) WITH n LIMIT 2 DETACH DELETE n").await;
        scope
            .run("MATCH (n) SET n._content = 'second' CREATE (n)-[:NEW]->()")
            .await;
    }
    let others = bob.graph().await;
    db.run("revert s --scope ann --to before");
    assert_eq!(
        (ann.graph().await, bob.graph().await),
        (before.clone(), others.clone())
    );

    let restore = "restore repository --space s --scope ann";
    assert!(
        db.error(restore, 4)["message"]
            .as_str()
            .unwrap()
            .contains("nothing was restored")
    );
    db.run(&format!(
        "forget s --scope ann --whole-scope --yes\n {restore}\n {restore} --as copy"
    ));
    assert_eq!((ann.graph().await, bob.graph().await), (before, others));
    assert_eq!(db.ids("copy").len(), 12);
}
