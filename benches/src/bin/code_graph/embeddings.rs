//! How many embeddings a run with 5 % of the files changed has to compute.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use anyhow::ensure;
use axum::{Json, Router, routing::post};
use engram_benches::report::Figure;
use engram_cluster::seams::Seams;
use engram_code::schema::hash_text;
use serde_json::{Value, json};

use crate::Bench;
use crate::corpus::Corpus;

/// The embedder `mock`, on loopback. It counts the texts that it is asked for.
pub struct Provider {
    /// The path of the node's configuration.
    pub config: String,
    texts: Arc<AtomicU64>,
}

impl Provider {
    pub async fn start(directory: &Path, seams: &Seams) -> anyhow::Result<Self> {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await?;
        let (config, address) = (directory.join("engram.toml"), listener.local_addr()?);
        std::fs::write(
            &config,
            format!("[embedders.mock]\nurl = \"http://{address}/v1\"\nmodel = \"mock\"\n"),
        )?;
        let texts = Arc::new(AtomicU64::new(0));
        let counter = Arc::clone(&texts);
        let answer = move |Json(request): Json<Value>| {
            let inputs = request["input"].as_array().map_or(&[][..], Vec::as_slice);
            counter.fetch_add(inputs.len() as u64, Ordering::Relaxed);
            std::future::ready(Json(
                json!({"data": Value::from_iter(inputs.iter().enumerate().map(embedding))}),
            ))
        };
        let server = axum::serve(
            listener,
            Router::new().route("/v1/embeddings", post(answer)),
        );
        seams.spawn("provider", async { drop(server.await) });
        Ok(Self {
            config: config.display().to_string(),
            texts,
        })
    }
}

fn embedding((index, text): (usize, &Value)) -> Value {
    let vector = Vec::from_iter(
        hash_text(&text.to_string())
            .bytes()
            .map(|digit| i32::from(digit % 16) * 2 - 15),
    );
    json!({"index": index, "embedding": vector})
}

pub async fn measure(bench: &mut Bench<'_>, provider: &Provider) -> anyhow::Result<()> {
    let corpus = Corpus::copy(
        &bench.args.trees,
        bench.args.embedded_files as usize,
        bench.root(),
    )?;
    let (is_builtin, mut options) = (bench.args.builtin, bench.options("repo"));
    let embedder = if is_builtin { "builtin" } else { "mock" };
    options.embedder = Some(embedder.to_owned());
    let (_, full) = bench.index(options.clone()).await?;
    ensure!(
        is_builtin || provider.texts.swap(0, Ordering::Relaxed) > 0,
        "the provider was never asked"
    );

    let changed = corpus.change_some()?;
    let (report, millis) = bench.index(options.clone()).await?;
    let embedded = if is_builtin {
        report.texts_written
    } else {
        provider.texts.swap(0, Ordering::Relaxed)
    };
    let memories = report.state.files + report.state.symbols;
    let reused = |embedded: u64| 100.0 - 100.0 * embedded as f64 / memories as f64;
    let basis = format!(
        "{embedded} of {memories} embedded by {embedder}; {changed} files changed; {millis:.0} ms / {full:.0} ms"
    );
    bench.figures.push(
        Figure::new(
            "Embeddings reused with 5 % changed, in %",
            reused(embedded),
            basis,
        )
        .at_least(90.0),
    );

    if !is_builtin {
        options.space = "copy".to_owned();
        bench.index(options).await?;
        let embedded = provider.texts.load(Ordering::Relaxed);
        let basis = format!("{embedded} of {memories} embedded");
        bench.figures.push(Figure::new(
            "Embeddings from the cache in a second space, in %",
            reused(embedded),
            basis,
        ));
    }
    Ok(())
}
