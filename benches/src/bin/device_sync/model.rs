//! Counts the texts that a pull has embedded, at a provider that both sides use.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use anyhow::{Context as _, ensure};
use axum::{Json, Router, routing::post};
use engram_benches::program::Nodes;
use engram_benches::report::Figure;
use engram_benches::spaces;
use engram_client::types as v1;
use engram_cluster::seams::Seams;
use serde_json::{Value, json};
use tempfile::NamedTempFile;
use tokio::net::TcpListener;

use crate::Args;
use crate::device::{self, Device, idle};
use crate::workload::Workload;

const SPACE: &str = "notes";
const MEMORIES: u64 = 200;

pub async fn measure(args: &Args, seams: &Seams) -> anyhow::Result<Vec<Figure>> {
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let address = listener.local_addr()?;
    let config = format!("[embedders.mock]\nurl = \"http://{address}/v1\"\nmodel = \"mock\"\n");
    let file = NamedTempFile::with_suffix(".toml")?;
    std::fs::write(&file, &config)?;
    let options = [
        "--config",
        file.path().to_str().context("the path is not UTF-8")?,
    ];
    let hub = Nodes::start("sync-model", &args.binary, 1, &options, seams).await?;
    let texts = Arc::new(AtomicU64::new(0));
    let measured = tokio::select! {
        ended = axum::serve(listener, provider(Arc::clone(&texts))) => {
            Err(anyhow::anyhow!("the provider ended: {ended:?}"))
        }
        measured = Box::pin(count(&hub, &config, &texts, seams)) => measured,
    };
    hub.end()?;
    measured
}

fn provider(texts: Arc<AtomicU64>) -> Router {
    let answer = move |Json(request): Json<Value>| {
        let count = request["input"].as_array().map_or(1, Vec::len) as u64;
        texts.fetch_add(count, Ordering::SeqCst);
        let embedded = Workload::new().memories(0..count).into_iter().enumerate();
        let data = embedded.map(|(index, it)| json!({ "index": index, "embedding": it.embedding }));
        std::future::ready(Json(json!({ "data": Value::from_iter(data) })))
    };
    Router::new().route("/v1/embeddings", post(answer))
}

async fn count(
    hub: &Nodes,
    config: &str,
    texts: &AtomicU64,
    seams: &Seams,
) -> anyhow::Result<Vec<Figure>> {
    let settings = v1::CreateSpaceRequest {
        embedder: "mock".to_owned(),
        ..device::settings(SPACE)
    };
    let remote = spaces::create(hub, settings, seams).await?;
    let mut memories = Workload::new().memories(0..MEMORIES);
    memories.iter_mut().for_each(|it| it.embedding.clear());
    spaces::import(&remote, &memories, &[]).await?;
    let device = Device::register(hub, SPACE, config).await?;
    let before = texts.swap(0, Ordering::SeqCst);
    ensure!(
        before >= MEMORIES,
        "the provider saw only {before} texts of the writes"
    );

    Box::pin(device.space.sync().pull(&hub.client)).await?;
    idle(hub, seams).await?;
    let during = texts.load(Ordering::SeqCst);
    device.expect_memories(MEMORIES).await?;
    device.end().await?;
    let basis = format!("{MEMORIES} memories; {before} texts before the pull");
    let figure = Figure::new("Texts embedded by a pull", during as f64, basis);
    Ok(vec![figure.at_most(0.0)])
}
