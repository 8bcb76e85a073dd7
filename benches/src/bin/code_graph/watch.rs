//! From saving a file to the new association arriving at a watcher of the space.

use std::time::Duration;

use anyhow::Context as _;
use engram_client::types::WatchRequest;
use engram_code::index::{Indexer, Watcher};
use engram_code::schema::symbol_id;

use crate::corpus::Corpus;
use crate::{Bench, p95};

/// Between the arrival of one change and the next save.
const PAUSE: Duration = Duration::from_millis(250);
const ARRIVAL_WAIT: Duration = Duration::from_secs(30);

pub async fn measure(bench: &mut Bench<'_>, corpus: &Corpus) -> anyhow::Result<()> {
    let indexer = Indexer::open(&bench.client, bench.seams, bench.options("repo")).await?;
    let mut watcher = Watcher::new(indexer)?;
    // The first run, and the walk that follows it.
    for _ in 0..2 {
        watcher.next().await?;
    }
    let indexing = async {
        loop {
            if let Err(error) = watcher.next().await {
                return error;
            }
        }
    };
    let millis = tokio::select! {
        millis = Box::pin(save_all(bench, corpus)) => millis?,
        error = Box::pin(indexing) => return Err(error.into()),
    };
    watcher.close().await;
    bench.figures.push(
        p95(
            "From a save to a watcher",
            millis,
            "one function edited, one added",
        )
        .at_most(100.0),
    );
    Ok(())
}

async fn save_all(bench: &Bench<'_>, corpus: &Corpus) -> anyhow::Result<Vec<f64>> {
    let mut feed = bench
        .client
        .space("repo")
        .watch(WatchRequest::default())
        .await?;
    let mut millis = Vec::new();
    for (number, file) in corpus.sample(bench.args.saves as usize)?.iter().enumerate() {
        let name = format!("saved_{number}");
        let (id, text) = (
            symbol_id(&file.path, &name),
            file.with_edit(&name) + &file.new_function(&name),
        );
        let began = bench.now();
        file.save(&text)?;
        let arrival = async {
            let (mut has_memory, mut has_edge) = (false, false);
            while !(has_memory && has_edge) {
                for change in feed.next().await?.changes {
                    has_memory |= change.memory.is_some_and(|memory| memory.id == id);
                    has_edge |= change.edge.is_some_and(|edge| edge.to == id);
                }
            }
            anyhow::Ok(())
        };
        bench
            .seams
            .timeout(ARRIVAL_WAIT, arrival)
            .await
            .with_context(|| format!("{id} did not arrive"))??;
        millis.push(bench.millis_since(began));
        bench.seams.clock.sleep(PAUSE).await;
    }
    Ok(millis)
}
