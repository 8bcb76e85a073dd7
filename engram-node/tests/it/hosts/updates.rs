//! A batch of updates whose outcome the node has forgotten.

use engram_client::types as v1;
use engram_core::limits::REQUESTS_PER_CLIENT;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use v1::edits_client::EditsClient;

use crate::hosts::{Node, run};

#[tokio::test]
async fn a_batch_that_is_too_old_is_not_listed_as_refused() {
    let node = Node::start(&[]).await;
    for line in [
        "space create s --replicas 1 --partitions 1",
        "remember s text --id a",
    ] {
        run(&mut node.command(line)).await.ok();
    }
    let url = format!("http://{}", node.address("client"));
    let channel = tonic::transport::Channel::from_shared(url).unwrap();
    let edits = EditsClient::new(channel.connect_lazy());
    let client = uuid::Builder::from_unix_timestamp_millis(1, &[7; 10]).into_uuid();
    let send = |counter: u64| {
        let request = v1::UpdateManyRequest {
            space: "s".into(),
            request: Some(v1::RequestId {
                client: client.as_bytes().to_vec().into(),
                counter,
                retried: false,
            }),
            updates: vec![v1::UpdateRequest {
                id: "a".into(),
                add_labels: vec!["seen".into()],
                ..Default::default()
            }],
        };
        let mut edits = edits.clone();
        async move { edits.update_many(request).await.map(drop) }
    };
    // A quarter more are kept before the oldest go.
    let counters = stream::iter(1..REQUESTS_PER_CLIENT as u64 * 3 / 2);
    let sent = counters.map(send).buffered(32).try_collect::<Vec<()>>();
    Box::pin(sent).await.unwrap();
    let detail = engram_proto::errors::detail(&send(1).await.unwrap_err()).unwrap();
    assert_eq!(
        (detail.code.as_str(), detail.outcome()),
        ("REQUEST_TOO_OLD", v1::error_detail::Outcome::Unknown)
    );
}
