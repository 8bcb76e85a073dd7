//! Recalls in local mode for `benches/filter`: each line of input is a JSON list of (vector, filter)
//! pairs, and is answered by a list of (ids, seconds) pairs.

use anyhow::Context as _;
// The library sets the allocator that the binary `engram` uses.
use engram_benches as _;
use engram_client::types::{RecallRequest, Vector, recall_request::Query};
use engram_core::storage::RocksOptions;

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [directory, space] = arguments
        .as_array()
        .context("usage: filter_local DIR SPACE")?;
    let clock = engram_cluster::os::seams(RocksOptions::default()).clock;
    let database = Box::pin(engram_node::open(directory)).await?;
    let space = database.space(space);
    for line in std::io::stdin().lines() {
        let line = line?;
        let mut answers = Vec::new();
        for (components, filter) in serde_json::from_str::<Vec<(Vec<f32>, String)>>(&line)? {
            let request = RecallRequest {
                query: Some(Query::Vector(Vector { components })),
                filter,
                ..Default::default()
            };
            let began = clock.monotonic();
            let hits = space.recall(request).await?.hits;
            let seconds = (clock.monotonic() - began).as_secs_f64();
            answers.push((Vec::from_iter(hits.into_iter().map(|hit| hit.id)), seconds));
        }
        println!("{}", serde_json::to_string(&answers)?);
    }
    database.close().await;
    Ok(())
}
