//! Under a provider's rate limit, work finishes and no text is paid for twice.

use std::time::Duration;

use engram_client::types as v1;

use super::provider::{Limit, Provider};
use super::{Project, counts, sections};

const CHUNKS: usize = 80;
/// Several requests for each round of the node.
const SMALL_BATCHES: &str = "batch_texts = 8";
const FOR_AN_HOUR: Limit = Limit {
    texts: 50,
    lasts: Duration::from_secs(3_600),
    retry_after: Some("3600"),
};

/// It outlasts the retries of one call.
fn briefly(retry_after: Option<&'static str>) -> Limit {
    Limit {
        texts: 50,
        lasts: Duration::from_millis(1_800),
        retry_after,
    }
}

fn with_long_document(limit: Limit) -> (Project, Provider) {
    let project = Project::new();
    let provider = Provider::start_with(&project, SMALL_BATCHES);
    provider.limit(Some(limit));
    project.write("long.md", sections("tides", CHUNKS));
    (project, provider)
}

#[test]
fn add_waits_with_or_without_a_header() {
    for retry_after in [None, Some("0"), Some("2")] {
        let (project, provider) = with_long_document(briefly(retry_after));
        let added = project.json(&["add", "s", "long.md", "--embedder", "mock"]);
        assert!(provider.has_refused());
        assert_eq!(counts(&added), [1, 0, 0, 0]);
        assert_eq!(
            (provider.billed().len(), project.list("").len()),
            (CHUNKS, CHUNKS)
        );
    }
}

#[test]
fn an_add_that_gives_up_names_the_limit_and_stores_all_that_was_paid_for() {
    let (project, provider) = with_long_document(FOR_AN_HOUR);
    let add = ["add", "s", "long.md", "--embedder", "mock"];
    let message = project.error(&add, 3);
    assert!(message.contains("rate limit"), "{message}");
    assert_eq!((provider.billed().len(), project.list("").len()), (48, 48));

    provider.limit(None);
    assert_eq!(counts(&project.json(&add)), [1, 0, 0, 0]);
    assert_eq!(provider.billed().len(), CHUNKS);
    assert_eq!(counts(&project.json(&add)), [0, 1, 0, 0]);
}

#[test]
fn a_change_of_model_waits_or_stages_all_that_was_paid_for() {
    for limit in [briefly(None), FOR_AN_HOUR] {
        let (project, provider) = with_long_document(limit);
        project.add(&["long.md"]);
        let reembed = ["space", "reembed", "s", "--embedder", "mock"];
        if limit.retry_after.is_some() {
            let message = project.error(&reembed, 3);
            assert!(message.contains("rate limit"), "{message}");
            provider.limit(None);
        }
        assert_eq!(project.json(&reembed)["embedder"], "mock");
        assert!(provider.has_refused());
        assert_eq!(provider.billed().len(), CHUNKS);
    }
}

#[test]
fn code_is_indexed() {
    let project = Project::new();
    let provider = Provider::start_with(&project, SMALL_BATCHES);
    provider.limit(Some(briefly(None)));
    let functions = (0..CHUNKS).map(|n| format!("def step_{n}():\n    return {n}\n\n"));
    project.write("src/steps.py", functions.collect::<String>());
    project.json(&[
        "code",
        "index",
        "src",
        "--space",
        "s",
        "--no-git",
        "--embedder",
        "mock",
    ]);
    assert!(provider.has_refused() && provider.billed().len() >= CHUNKS);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_pause_does_not_count_against_the_time_of_a_batch() {
    let project = Project::new();
    let provider = Provider::start(&project);
    let local = engram_node::open(project.at("memory"))
        .await
        .expect("it opens");
    let request = v1::CreateSpaceRequest {
        name: "s".into(),
        embedder: "mock".into(),
        ..Default::default()
    };
    local.create_space(request).await.expect("created");
    let memory = |id: &str| v1::Memory {
        id: id.into(),
        content: id.into(),
        ..Default::default()
    };
    let patient = local.with_deadline(crate::rig::LIMIT).space("s");
    patient.remember(memory("old")).await.expect("stored");
    provider.limit(Some(Limit {
        texts: 0,
        lasts: Duration::from_secs(6),
        retry_after: Some("6"),
    }));

    let time = Duration::from_secs(5);
    let space = local.with_deadline(time).space("s");
    let refused = space.remember(memory("single")).await.expect_err("refused");
    assert_eq!(refused.code, "EMBEDDER_BUSY");
    let updates = vec![v1::UpdateRequest {
        id: "old".into(),
        content: Some("changed".into()),
        ..Default::default()
    }];
    let updating = Box::pin(space.update_many(v1::UpdateManyRequest {
        updates,
        ..Default::default()
    }));
    let mut importer = space.importer().stall_limit(time);
    importer
        .send(vec![memory("new")], Vec::new())
        .await
        .expect("sent");
    let (updated, imported) = futures::join!(updating, Box::pin(importer.finish()));
    assert_eq!(updated.expect("updated").memories, 1);
    assert_eq!(imported.expect("imported")[0].memories, 1);
    assert_eq!(provider.billed().len(), 3);
    local.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_transaction_of_several_log_entries_pays_once_after_a_late_refusal() {
    const NODES: usize = 200;
    let project = Project::new();
    let provider = Provider::start_with(&project, SMALL_BATCHES);
    let local = engram_node::open(project.at("memory")).await.unwrap();
    let request = v1::CreateSpaceRequest {
        name: "s".into(),
        embedder: "mock".into(),
        ..Default::default()
    };
    local.create_space(request).await.unwrap();
    let space = local.with_deadline(crate::rig::LIMIT).space("s");
    let create = "UNWIND range(1, $nodes) AS n CREATE ({_content: 'text ' + n, filling: $filling})";
    let create = engram_client::Query::new(create).parameter("nodes", NODES as u64);
    let create = create.parameter("filling", "x".repeat(60_000));
    provider.limit(Some(Limit {
        texts: NODES - 20,
        lasts: Duration::from_secs(6),
        retry_after: Some("6"),
    }));
    if let Err(refused) = Box::pin(space.query(create.clone())).await {
        assert_eq!(refused.code, "EMBEDDER_BUSY");
        tokio::time::sleep(Duration::from_secs(6)).await;
        Box::pin(space.query(create)).await.unwrap();
    }
    assert!(provider.has_refused());
    assert_eq!(provider.billed().len(), NODES);
}
