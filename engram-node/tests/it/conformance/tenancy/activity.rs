//! Who sees and ends running work, and what the logs say about it.

use engram_client::{Client, Error, types as v1};
use serde_json::json;
use tokio::task::JoinHandle;

use super::{FOREIGN, OWN, ROOT_TOKEN, Tenants, key};
use crate::cypher::support::Ask as _;

const ENDLESS: &str =
    "UNWIND range(1, 1000000000000) AS i WITH i WHERE toString(i) = 'hush' RETURN i";

async fn start_endless(
    tenants: &Tenants,
    client: &Client,
    space: &str,
) -> (String, JoinHandle<Error>) {
    let target = client.space(space);
    let running = tokio::spawn(async move { target.error(ENDLESS).await });
    let listed = async || {
        let mut all = tenants
            .root
            .transactions(space)
            .await
            .ok()?
            .transactions
            .into_iter();
        Some(all.find(|it| it.statement == ENDLESS)?.id)
    };
    (
        tenants.wait("the statement is listed", listed).await,
        running,
    )
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn work_is_seen_and_ended_from_another_node_by_its_key_or_an_admin() {
    let tenants = Tenants::start(2, &["--slow-query-millis", "1"]).await;
    let ann = tenants
        .secret(key("ann", v1::KeyRole::Write, &["team-a/*"]))
        .await;
    let bob = tenants.secret(key("bob", v1::KeyRole::Write, &["*"])).await;
    let on = |node, secret| tenants.client(node, secret).routing(false).build().unwrap();
    let (root, shown) = (
        on(1, ROOT_TOKEN).space(OWN),
        "SHOW TRANSACTIONS YIELD username, currentQuery WHERE NOT currentQuery STARTS WITH 'SHOW' RETURN username",
    );

    let (id, running) = start_endless(&tenants, &on(0, &ann), OWN).await;
    for (secret, seen) in [
        (&*ann, json!(["key:ann"])),
        (ROOT_TOKEN, json!(["key:ann"])),
        (&*bob, json!([])),
    ] {
        assert_eq!(on(1, secret).space(OWN).column(shown).await, seen);
    }
    let refused = on(1, &bob)
        .terminate_transactions(vec![id.clone()])
        .await
        .unwrap();
    assert_eq!(refused[0].outcome(), v1::TerminationOutcome::NotFound);
    let terminate = format!("TERMINATE TRANSACTIONS '{id}' YIELD message");
    assert_eq!(
        on(1, &ann).space(OWN).one(&terminate).await,
        "Transaction terminated."
    );
    assert_eq!(running.await.unwrap().code, "TRANSACTION_TERMINATED");

    let open = on(0, &ann).space(OWN).begin().await.unwrap();
    open.run("CREATE (:Never)").await;
    let [idle] = &tenants.root.transactions(OWN).await.unwrap().transactions[..] else {
        panic!("not one transaction is open");
    };
    assert_eq!(idle.status, "idle");
    root.run(&format!("TERMINATE TRANSACTION '{}'", idle.id))
        .await;
    assert!(open.commit().await.is_err());
    assert_eq!(root.one("MATCH (n:Never) RETURN count(n)").await, 0);

    let (_, running) = start_endless(&tenants, &on(0, &bob), FOREIGN).await;
    tenants.root.revoke_key("bob").await.unwrap();
    assert_eq!(running.await.unwrap().code, "KEY_REVOKED");
    let is_idle = async || {
        tenants
            .root
            .transactions("")
            .await
            .ok()?
            .transactions
            .is_empty()
            .then_some(())
    };
    tenants.wait("the statement has ended", is_idle).await;

    for (node, text) in [(0, "RETURN 'hush' AS a"), (1, "RETURN 'other' AS a")] {
        on(node, &ann).space(OWN).run(text).await;
    }
    let costs = on(1, &ann)
        .statement_statistics("", 100)
        .await
        .unwrap()
        .statements;
    assert!(
        costs[0].shape.starts_with("UNWIND") && costs.iter().all(|it| it.caller == "key:ann"),
        "{costs:?}"
    );
    assert!(
        costs
            .iter()
            .any(|it| it.shape == "RETURN ? AS a" && it.calls == 2),
        "{costs:?}"
    );

    on(0, &ann)
        .space(OWN)
        .run("CREATE INDEX by_name FOR (n:P) ON (n.name)")
        .await;
    let data = tenants.cluster.data_dir(0);
    let audited = async || {
        let text = std::fs::read_to_string(data.join("audit/tenant-changes.jsonl")).ok()?;
        text.lines()
            .find(|it| it.contains("change_schema"))
            .map(str::to_owned)
    };
    let line = tenants.wait("the index is audited", audited).await;
    assert!(
        line.contains("key:ann") && line.contains("by_name"),
        "{line}"
    );
    let log = std::fs::read_to_string(data.with_extension("log")).unwrap();
    let names_both = |it: &str| {
        ["slow query", "key:ann", "toString(i) = ?"]
            .iter()
            .all(|part| it.contains(part))
    };
    assert!(
        log.lines().any(names_both) && !log.contains("hush"),
        "{log}"
    );
}
