//! Real processes: a space changes its embedder between two mock providers on loopback.

use std::collections::BTreeMap;
use std::process::Output;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use axum::http::StatusCode;
use axum::{Json, Router, routing::post};
use engram_client::{SpaceClient, types as v1};
use serde_json::{Value, json};
use tokio_util::sync::CancellationToken;

use crate::rig::{self, LIMIT, Rig, SPACE};

const MEMORIES: usize = 90;
const SMALL: usize = 12;
const LARGE: usize = 20;

/// An OpenAI-compatible provider. A text that ends in the number n gets the axis n mod dimension.
struct Provider {
    url: String,
    /// Requests for memories that it still answers.
    allowance: Arc<AtomicUsize>,
}

fn axis(text: &str, dimension: usize) -> Vec<f32> {
    let number = text.rsplit(' ').next().and_then(|word| word.parse().ok());
    let mut vector = vec![0.0; dimension];
    vector[number.unwrap_or(0_usize) % dimension] = 1.0;
    vector
}

async fn provider(dimension: usize) -> Provider {
    let allowance = Arc::new(AtomicUsize::new(usize::MAX));
    let left = Arc::clone(&allowance);
    let answer = async move |Json(request): Json<Value>| {
        let texts: Vec<String> = serde_json::from_value(request["input"].clone()).expect("texts");
        let take = |left: usize| left.checked_sub(1);
        if texts.iter().any(|text| text.starts_with("note"))
            && (left.try_update(Ordering::SeqCst, Ordering::SeqCst, take)).is_err()
        {
            let error = json!({"error": {"message": "the credit is used up"}});
            return (StatusCode::PAYMENT_REQUIRED, Json(error));
        }
        let item = |(index, text): (usize, &String)| json!({"index": index, "embedding": axis(text, dimension)});
        let data: Value = texts.iter().enumerate().map(item).collect();
        (StatusCode::OK, Json(json!({ "data": data })))
    };
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0")
        .await
        .expect("a port");
    let url = format!("http://{}/v1", listener.local_addr().expect("an address"));
    let routes = Router::new().route("/v1/embeddings", post(answer));
    tokio::spawn(async { axum::serve(listener, routes).await });
    Provider { url, allowance }
}

/// The rig's space has no embedder and vectors of its own; returns the provider `large`.
async fn filled(nodes: usize) -> (Rig, Provider, tempfile::NamedTempFile) {
    let (small, large) = (provider(SMALL).await, provider(LARGE).await);
    let table = |name: &str, provider: &Provider| {
        format!(
            "[embedders.{name}]\nurl = \"{}\"\nmodel = \"{name}\"\n",
            provider.url
        )
    };
    let config = tempfile::NamedTempFile::new().expect("a file");
    std::fs::write(&config, table("small", &small) + &table("large", &large)).expect("written");
    let path = config.path().to_str().expect("UTF-8");
    let rig = rig::rig(nodes, nodes as u32, &["--config", path]).await;
    for number in 0..MEMORIES {
        let memory = v1::Memory {
            embedding: vec![1.0; rig::DIMENSION],
            ..note(number, number)
        };
        space(&rig).remember(memory).await.expect("remembered");
    }
    (rig, large, config)
}

fn space(rig: &Rig) -> SpaceClient {
    rig.client.with_deadline(LIMIT).space(SPACE)
}

fn note(id: usize, number: usize) -> v1::Memory {
    v1::Memory {
        id: format!("m{id}"),
        content: format!("note {number}"),
        ..Default::default()
    }
}

async fn reembed(rig: &Rig, options: &[&str]) -> Output {
    let mut command = rig::command(
        &rig.cluster,
        &[&["space", "reembed", SPACE], options].concat(),
    );
    let ended = tokio::task::spawn_blocking(move || command.output());
    ended.await.expect("it ends").expect("it starts")
}

fn answer(output: &Output) -> Value {
    assert!(output.status.success(), "{output:?}");
    serde_json::from_slice(&output.stdout).expect("JSON")
}

fn error(output: &Output, exit: i32) -> Value {
    assert_eq!(output.status.code(), Some(exit), "{output:?}");
    let last = output
        .stderr
        .trim_ascii()
        .rsplit(|byte| *byte == b'\n')
        .next();
    let whole = serde_json::from_slice::<Value>(&output.stderr);
    let parsed = whole.or_else(|_| serde_json::from_slice(last.expect("a line")));
    parsed.expect("JSON")["error"].take()
}

async fn stored(space: &SpaceClient) -> BTreeMap<String, v1::Memory> {
    let request = v1::GetRequest {
        ids: (0..MEMORIES).map(|id| format!("m{id}")).collect(),
        with_embedding: true,
        ..Default::default()
    };
    let memories = space.get_with(request).await.expect("read").memories;
    assert_eq!(memories.len(), MEMORIES);
    memories.into_iter().map(|it| (it.id.clone(), it)).collect()
}

async fn assert_embedded(space: &SpaceClient, dimension: usize) {
    for memory in stored(space).await.values() {
        assert_eq!(
            memory.embedding,
            axis(&memory.content, dimension),
            "{memory:?}"
        );
    }
}

/// The dimension of the model that answered, of which all scores must be.
async fn search(space: &SpaceClient) -> usize {
    const QUESTION: &str = "question 13";
    let request = v1::SearchRequest {
        query: QUESTION.into(),
        mode: v1::SearchMode::Vector.into(),
        limit: MEMORIES as u32,
        explain: true,
        with_content: true,
        ..Default::default()
    };
    let hits = space.search(request).await.expect("an answer").hits;
    assert!(hits.len() > MEMORIES / 2);
    let fits = |dimension: &usize| {
        hits.iter().all(|hit| {
            let content = &hit.memory.as_ref().expect("a memory").content;
            let is_near = axis(content, *dimension) == axis(QUESTION, *dimension);
            hit.explanation.as_ref().and_then(|it| it.vector) == Some(f64::from(is_near))
        })
    };
    let dimension = [SMALL, LARGE].into_iter().find(fits);
    dimension.unwrap_or_else(|| panic!("scores of no single model: {hits:?}"))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_change_survives_its_client_the_nodes_and_the_provider() {
    let (mut rig, large, _config) = filled(3).await;
    let space = space(&rig);
    let before = stored(&space).await;
    let done = answer(&reembed(&rig, &["--embedder", "small"]).await);
    assert_eq!(
        (&done["state"], &done["dimension"]),
        (&json!("idle"), &json!(SMALL))
    );
    assert_embedded(&space, SMALL).await;
    let versions =
        |all: BTreeMap<String, v1::Memory>| Vec::from_iter(all.values().map(|it| it.version));
    assert_eq!(versions(stored(&space).await), versions(before));

    let stop = CancellationToken::new();
    let using = async {
        let (mut dimensions, mut written) = (vec![search(&space).await], BTreeMap::new());
        for number in (MEMORIES..).take_while(|_| !stop.is_cancelled()) {
            let memory = note(number % 10, number);
            written.insert(memory.id.clone(), memory.content.clone());
            space.remember(memory).await.expect("remembered");
            dimensions.push(search(&space).await);
        }
        dimensions.push(search(&space).await);
        (dimensions, written)
    };
    let changing = async {
        large.allowance.store(1, Ordering::SeqCst);
        let stalled = error(&reembed(&rig, &["--embedder", "large"]).await, 3);
        assert_eq!(stalled["code"], "REEMBED_STALLED");
        assert!(
            stalled["message"].to_string().contains("credit is used up"),
            "{stalled}"
        );
        for node in 0..3 {
            rig.kill(node);
            rig.cluster.restart(node).await.expect("it comes back");
            rig.alive(3).await;
        }
        rig.whole(3).await;
        let midway = answer(&reembed(&rig, &[]).await);
        let embedded = midway["embedded"].as_u64().expect("a count") as usize;
        assert!((1..MEMORIES).contains(&embedded), "{midway}");
        assert_eq!(
            (&midway["embedder"], &midway["target"]),
            (&json!("small"), &json!("large"))
        );

        // No client asks again: the cluster goes on by itself.
        large.allowance.store(usize::MAX, Ordering::SeqCst);
        rig.wait("the change did not end", async || {
            let progress = space.reembed(v1::ReembedRequest::default()).await.ok()?;
            (progress.embedder == "large").then_some(())
        })
        .await;
        stop.cancel();
    };
    let ((mut dimensions, written), ()) = tokio::join!(using, changing);
    dimensions.dedup();
    assert_eq!(dimensions, [SMALL, LARGE]);
    assert_embedded(&space, LARGE).await;
    let after = stored(&space).await;
    assert!(
        written
            .iter()
            .all(|(id, content)| after[id].content == *content)
    );
    rig.equal(3).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_long_history_goes_only_when_that_is_confirmed() {
    let (rig, _large, _config) = filled(1).await;
    let space = space(&rig);
    space.set_retention(-1).await.expect("kept for ever");
    let then = space.as_of(&space.cursor().await.expect("a cursor"));
    space.remember(note(0, 99)).await.expect("remembered");
    let refused = error(&reembed(&rig, &["--embedder", "large"]).await, 4);
    assert_eq!(refused["code"], "HISTORY_WOULD_BE_LOST");
    assert_eq!(answer(&reembed(&rig, &[]).await)["state"], "idle");
    assert_eq!(stored(&then).await["m0"].content, "note 0");
    let changed = answer(&reembed(&rig, &["--embedder", "large", "--drop-history"]).await);
    assert_eq!(changed["embedder"], "large");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_vector_is_lost_or_mixed_in_unasked() {
    let (rig, large, _config) = filled(1).await;
    let space = space(&rig);
    let bare = |dimension: usize, model: &str| v1::Memory {
        id: "bare".into(),
        embedding: vec![1.0; dimension],
        embedding_model: model.into(),
        ..Default::default()
    };
    space
        .remember(bare(rig::DIMENSION, ""))
        .await
        .expect("remembered");
    let refused = error(&reembed(&rig, &["--embedder", "large"]).await, 4);
    assert_eq!(refused["code"], "VECTORS_WITHOUT_CONTENT");

    let (before, dropping) = (
        stored(&space).await,
        ["--embedder", "large", "--drop-vectors-without-content"],
    );
    large.allowance.store(1, Ordering::SeqCst);
    error(&reembed(&rig, &dropping).await, 3);
    let other = error(
        &reembed(&rig, &["--embedder", "small", dropping[2]]).await,
        4,
    );
    assert_eq!(other["code"], "ANOTHER_CHANGE");
    let cancelled = answer(&reembed(&rig, &["--cancel"]).await);
    assert_eq!(
        (&cancelled["state"], &cancelled["embedder"]),
        (&json!("idle"), &json!(""))
    );
    assert_eq!(stored(&space).await, before);

    large.allowance.store(usize::MAX, Ordering::SeqCst);
    let done = answer(&reembed(&rig, &dropping).await);
    assert_embedded(&space, LARGE).await;
    let unnamed = space.remember(bare(LARGE, "")).await.expect_err("refused");
    assert_eq!(unnamed.code, "WRONG_MODEL");
    let model = done["embedding_model"].as_str().expect("an identity");
    space
        .remember(bare(LARGE, model))
        .await
        .expect("remembered");
    for (model, code) in [
        ("", Some("WRONG_MODEL")),
        ("old", Some("WRONG_MODEL")),
        (model, None),
    ] {
        let request = v1::SearchRequest {
            mode: v1::SearchMode::Vector.into(),
            vector: vec![1.0; LARGE],
            options: Some(v1::SearchOptions {
                embedding_model: model.into(),
                ..Default::default()
            }),
            ..Default::default()
        };
        let refusal = Box::pin(space.search(request)).await.err();
        assert_eq!(refusal.as_ref().map(|it| it.code.as_str()), code);
    }
    rig.equal(1).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_batch_of_updates_refuses_only_the_vector_that_names_no_model() {
    let (rig, _large, _config) = filled(1).await;
    answer(&reembed(&rig, &["--embedder", "small"]).await);
    let unnamed = v1::UpdateRequest {
        id: "m0".into(),
        embedding: vec![1.0; SMALL],
        ..Default::default()
    };
    let label = v1::UpdateRequest {
        id: "m1".into(),
        add_labels: vec!["seen".into()],
        ..Default::default()
    };
    let request = v1::UpdateManyRequest {
        updates: vec![unnamed, label],
        ..Default::default()
    };
    let space = space(&rig);
    let ack = space.update_many(request).await.expect("an answer");
    let rejected = Vec::from_iter(ack.rejected.iter().map(|it| (it.position, &*it.code)));
    assert_eq!((ack.memories, rejected), (1, vec![(0, "WRONG_MODEL")]));
    assert_embedded(&space, SMALL).await;
}
