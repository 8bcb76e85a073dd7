//! The write rate of a space with history beside that of one without, in alternating rounds.

use std::time::Duration;

use engram_benches::program::Nodes;
use engram_benches::report::{Figure, median};
use engram_benches::spaces::{self, BATCH, stored};
use engram_client::{SpaceClient, types as v1};
use engram_cluster::seams::Clock;
use engram_cluster::seams::Seams;
use futures::{StreamExt as _, TryStreamExt as _, stream};

use crate::Args;

const CLIENTS: usize = 64;
const CONTENT_BYTES: usize = 256;
/// Every second write replaces one of this many memories.
const REPLACED: u64 = 5_000;

#[derive(Clone, Copy)]
enum Mode {
    Single,
    Batches,
}

pub async fn measure(args: &Args, nodes: &Nodes, seams: &Seams) -> anyhow::Result<Vec<Figure>> {
    let mut figures = Vec::new();
    for (mode, name) in [(Mode::Single, "single"), (Mode::Batches, "batched")] {
        let mut pair = Vec::new();
        for (suffix, history_millis) in [("with", None), ("without", Some(0))] {
            let settings = v1::CreateSpaceRequest {
                history_millis,
                ..spaces::settings(&format!("{name}-{suffix}"))
            };
            let space = spaces::create(nodes, settings, seams).await?;
            let replaced = Vec::from_iter((0..REPLACED).map(|it| memory(0, 2 * it + 1)));
            spaces::import(&space, &replaced, &[]).await?;
            spaces::settle(&nodes.client, space.name(), seams).await?;
            pair.push(space);
        }
        let mut rates = [vec![], vec![]];
        for round in 1..=args.rounds {
            for turn in 0..2 {
                let index = (round as usize + turn) % 2;
                let (space, began) = (&pair[index], seams.clock.monotonic());
                let end = began + Duration::from_secs(args.write_seconds);
                let written = write(space, mode, round, end, &*seams.clock).await?;
                // What followers have yet to apply belongs to this round.
                spaces::settle(&nodes.client, space.name(), seams).await?;
                let time = seams.clock.monotonic() - began;
                rates[index].push(written as f64 / time.as_secs_f64());
            }
        }
        figures.push(figure(name, &rates));
    }
    Ok(figures)
}

fn figure(name: &str, [with, without]: &[Vec<f64>; 2]) -> Figure {
    let ratios = Vec::from_iter(
        with.iter()
            .zip(without)
            .map(|(with, without)| with / without),
    );
    let basis = format!(
        "{:.0}/s / {:.0}/s, rounds {ratios:.2?}",
        median(with),
        median(without)
    );
    let name = format!("{name} writes: rate with history / without");
    Figure::new(name, median(&ratios), basis).at_least(0.8)
}

fn memory(round: u32, number: u64) -> v1::Memory {
    let id = match number.is_multiple_of(2) {
        true => format!("new-{round}-{number}"),
        false => format!("replaced-{}", number / 2 % REPLACED),
    };
    let mut content = format!("{round} {number} ");
    content.push_str(&"v".repeat(CONTENT_BYTES - content.len()));
    spaces::memory(id, content)
}

/// Writes until `end`, and returns the number of memories.
async fn write(
    space: &SpaceClient,
    mode: Mode,
    round: u32,
    end: Duration,
    clock: &dyn Clock,
) -> anyhow::Result<u64> {
    let mut memories = (0..).map(|number| memory(round, number));
    match mode {
        Mode::Single => {
            let due = stream::iter(memories.take_while(|_| clock.monotonic() < end));
            let written = due.map(|it| space.remember(it)).buffer_unordered(CLIENTS);
            let count = written.try_fold(0, |count, _| std::future::ready(Ok(count + 1)));
            Ok(count.await?)
        }
        Mode::Batches => {
            let (mut importer, mut count) = (space.importer(), 0);
            while clock.monotonic() < end {
                let batch = memories.by_ref().take(BATCH).collect();
                count += stored(&importer.send(batch, Vec::new()).await?)?;
            }
            Ok(count + stored(&importer.finish().await?)?)
        }
    }
}
