//! A tenant that asks for more memory than its node has.

use engram_client::types as v1;
use futures::future::join_all;

use super::{FOREIGN, OWN, Tenants, key};
use crate::cypher::support::Ask as _;

/// Holds so many texts of 16 KiB.
fn holding(texts: usize) -> String {
    format!(
        "WITH reduce(text = 'x', i IN range(1, 14) | text + text) AS text
         UNWIND range(1, {texts}) AS i WITH i, text + toString(i) AS own ORDER BY own"
    )
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn large_statements_wait_their_turn_and_unread_results_stop_no_other_key() {
    // Statements have 32 MiB together.
    let tenants = Tenants::start(1, &["--memory-limit-bytes=134217728"]).await;
    let mut spaces = Vec::new();
    for (name, space) in [("greedy", OWN), ("modest", FOREIGN)] {
        let secret = tenants.secret(key(name, v1::KeyRole::Read, &[space])).await;
        spaces.push(tenants.client(0, &secret).build().unwrap().space(space));
    }
    let (greedy, modest) = (&spaces[0], &spaces[1]);
    let large = format!("{} RETURN count(own)", holding(300));
    assert_eq!(join_all((0..8).map(|_| greedy.one(&large))).await, [300; 8]);

    let (unread, mut streams) = (
        format!("{} RETURN own", holding(128)),
        tokio::task::JoinSet::new(),
    );
    for _ in 0..38 {
        let (greedy, unread) = (greedy.clone(), unread.clone());
        streams.spawn(async move {
            let _stream = greedy.query_stream(unread).await;
            std::future::pending::<()>().await;
        });
    }
    let is_full = async || {
        let all = tenants.root.transactions(OWN).await.ok()?.transactions;
        all.iter()
            .any(|it| it.status == "waiting for memory")
            .then_some(())
    };
    tenants
        .wait("the greedy key has used its share", is_full)
        .await;
    for _ in 0..5 {
        assert_eq!(modest.one("MATCH (n) RETURN count(n)").await, 1);
        assert_eq!(
            modest
                .one(&format!("{} RETURN count(own)", holding(100)))
                .await,
            100
        );
    }
    drop(streams);
    assert_eq!(greedy.one(&large).await, 300);
}
