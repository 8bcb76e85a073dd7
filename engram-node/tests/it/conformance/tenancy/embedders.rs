//! An embedder that only some keys may use.

use std::time::Duration;

use engram_client::{Error, SpaceClient, types as v1};

use super::{OWN, Tenants, key, memory};
use crate::text::provider::{Limit, Provider};

const PAID: &str = "team-a/paid";

fn with_embedder(name: &str) -> v1::CreateSpaceRequest {
    v1::CreateSpaceRequest {
        name: name.into(),
        embedder: "mock".into(),
        history_millis: Some(3_600_000),
        ..Default::default()
    }
}

fn to_mock() -> v1::ReembedRequest {
    v1::ReembedRequest {
        embedder: "mock".into(),
        ..Default::default()
    }
}

fn question(mode: v1::SearchMode, vector: &[f32]) -> v1::SearchRequest {
    v1::SearchRequest {
        query: "tea".into(),
        mode: mode.into(),
        vector: vector.to_vec(),
        ..Default::default()
    }
}

#[track_caller]
fn assert_forbidden<T>(result: Result<T, Error>) {
    let code = result.err().map(|error| error.code);
    assert_eq!(code.as_deref(), Some("EMBEDDER_FORBIDDEN"));
}

async fn nothing_is_embedded_for(space: &SpaceClient) {
    assert_forbidden(Box::pin(space.remember(memory("n", "remembered"))).await);
    let update = v1::UpdateRequest {
        id: "m".into(),
        content: Some("updated".into()),
        ..Default::default()
    };
    assert_forbidden(Box::pin(space.update(update.clone())).await);
    let many = v1::UpdateManyRequest {
        updates: vec![update],
        ..Default::default()
    };
    assert_forbidden(Box::pin(space.update_many(many)).await);
    let add = v1::AddRequest {
        documents: vec![v1::Document {
            text: "added".into(),
            ..Default::default()
        }],
        ..Default::default()
    };
    assert_forbidden(Box::pin(space.add(add)).await);
    let mut importer = space.importer();
    let sent = importer
        .send(vec![memory("n", "imported")], Vec::new())
        .await;
    assert_forbidden(sent.and(importer.finish().await));
    assert_forbidden(
        space
            .search(question(v1::SearchMode::Unspecified, &[]))
            .await,
    );
    let context = v1::ContextRequest {
        query: "tea".into(),
        ..Default::default()
    };
    assert_forbidden(space.context(context).await);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_the_listed_keys_cause_the_use_of_an_embedder() {
    let (provider, file) = (Provider::listen(), tempfile::NamedTempFile::new().unwrap());
    std::fs::write(
        &file,
        provider.config.clone() + "allowed_keys = ['paying-*']",
    )
    .unwrap();
    let tenants = Tenants::start(1, &["--config", file.path().to_str().unwrap()]).await;
    let client = async |name| {
        let secret = tenants
            .secret(key(name, v1::KeyRole::Admin, &["team-a/*"]))
            .await;
        tenants.client(0, &secret).build().unwrap()
    };
    let (paying, free) = (client("paying-a").await, client("free").await);

    assert_forbidden(free.create_space(with_embedder(PAID)).await);
    assert_forbidden(free.space(OWN).reembed(to_mock()).await);
    paying.create_space(with_embedder(PAID)).await.unwrap();
    paying
        .space(PAID)
        .remember(memory("m", "tea"))
        .await
        .unwrap();
    tenants
        .root
        .space(PAID)
        .remember(memory("r", "coffee"))
        .await
        .unwrap();

    let space = free.space(PAID);
    space.create_branch("b").await.unwrap();
    space.create_tag("t").await.unwrap();
    Box::pin(nothing_is_embedded_for(&space)).await;
    Box::pin(nothing_is_embedded_for(&free.space(format!("{PAID}@b")))).await;
    let past = free.space(format!("{PAID}:t"));
    assert_forbidden(past.search(question(v1::SearchMode::Vector, &[])).await);

    let with_vector = v1::Memory {
        embedding: vec![1.0; 8],
        ..memory("v", "its own vector")
    };
    space.remember(with_vector).await.unwrap();
    space
        .search(question(v1::SearchMode::Keyword, &[]))
        .await
        .unwrap();
    space
        .search(question(v1::SearchMode::Vector, &[1.0; 8]))
        .await
        .unwrap();

    // The limit keeps the change of model running.
    provider.limit(Some(Limit {
        texts: 0,
        lasts: Duration::MAX,
        retry_after: Some("3600"),
    }));
    free.space(OWN)
        .remember(memory("n", "before"))
        .await
        .unwrap();
    paying.space(OWN).reembed(to_mock()).await.unwrap();
    assert_forbidden(free.space(OWN).remember(memory("n", "meanwhile")).await);
    assert_eq!(provider.billed(), ["tea", "coffee"]);
}
