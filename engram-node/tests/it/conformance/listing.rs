//! Pages of a listing while the space changes.

use engram_client::{Client, types as v1};
use futures::future::{join, join_all};
use serde_json::json;

use crate::conformance::door::{Ids, Space, Transport, eventually, ids_in};

const STABLE: usize = 90;
const PAGE: usize = 7;

pub async fn stable_pages(space: Space<'_>) {
    space.create(0).await;
    let write = |id: String| space.remember(json!({"id": id, "labels": ["listed"]}));
    let stable: Ids = (0..STABLE).map(|it| format!("stable-{it}")).collect();
    join_all(stable.iter().cloned().map(write)).await;
    join_all((0..STABLE).map(|it| write(format!("doomed-{it}")))).await;
    space.remember(json!({"id": "unlisted"})).await;

    let (mut seen, mut token) = (Vec::new(), json!(""));
    for round in 0.. {
        let request = json!({"filter": "label = \"listed\"", "limit": PAGE, "page_token": token});
        let changes = async {
            write(format!("new-{round}")).await;
            write(format!("stable-{}", round * 7 % STABLE)).await;
            let doomed = json!({"id": format!("doomed-{round}")});
            space.call("Memories/Forget", doomed).await;
        };
        let (mut page, ()) = join(space.call("Lookup/List", request), changes).await;
        let listed: Vec<String> = ids_in(&page["memories"]);
        assert!(listed.len() <= PAGE);
        seen.extend(listed);
        token = page["next_page_token"].take();
        if token == "" {
            assert!(round > 5, "the listing ended before the move");
            break;
        }
        if let Transport::Grpc(client) = &space.door.transport
            && space.door.replicas > 1
            && round == 5
        {
            move_a_primary(client, space.name).await;
        }
    }
    let distinct: Ids = seen.iter().cloned().collect();
    assert_eq!(distinct.len(), seen.len(), "a memory was repeated");
    assert!(distinct.is_superset(&stable), "a memory was skipped");
    assert!(!distinct.contains("unlisted"));
}

/// Moves the primary replica of the first partition to the node that has none.
async fn move_a_primary(client: &Client, space: &str) {
    let first = async || {
        let partitions = client.partitions(Some(space)).await;
        partitions.expect("the partitions").swap_remove(0)
    };
    let hosts = |it: &v1::Partition| it.replicas.iter().map(|it| it.node).collect::<Vec<_>>();
    let mut from = 0;
    eventually("the move did not start", async || {
        let partition = first().await;
        from = partition.primary;
        let free = (1..=3).find(|node| !hosts(&partition).contains(node));
        let request = v1::MoveReplicaRequest {
            partition: partition.id,
            from,
            to: free.unwrap_or_default(),
            dry_run: false,
        };
        client.move_replica(request).await.is_ok()
    })
    .await;
    eventually("the move did not end", async || {
        !hosts(&first().await).contains(&from)
    })
    .await;
}
