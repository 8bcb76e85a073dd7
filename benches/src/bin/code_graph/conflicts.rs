//! The time to each tier of the conflicts between two branches.

use anyhow::ensure;
use engram_benches::report::{Figure, median};
use engram_code::query::{CodeGraph, ConflictOptions};

use crate::Bench;
use crate::corpus::{Corpus, Editable};

/// Files that each branch changes.
const FILES: usize = 20;
const ROUNDS: usize = 5;
const TARGET_MILLIS: [f64; 3] = [100.0, 1_000.0, 5_000.0];

type Edit = fn(&Editable) -> String;

pub async fn measure(bench: &mut Bench<'_>, corpus: &Corpus) -> anyhow::Result<()> {
    bench.index(bench.options("repo")).await?;
    let files = corpus.sample(FILES)?;
    // Both edit the same function of every second file. In the others, one renames it and the other calls it.
    let sides: [(&str, Edit); 2] = [
        ("a", Editable::with_rename),
        ("b", |file| {
            file.text.clone() + &file.new_function("new_caller")
        }),
    ];
    for (branch, other_change) in sides {
        for (number, file) in files.iter().enumerate() {
            file.save(&if number % 2 == 0 {
                file.with_edit(branch)
            } else {
                other_change(file)
            })?;
        }
        bench
            .index(bench.options(&format!("repo@{branch}")))
            .await?;
    }
    let (graph, mut millis, mut counts) = (
        CodeGraph::new(&bench.client, "repo"),
        [const { Vec::new() }; 3],
        [0; 3],
    );
    for _ in 0..ROUNDS {
        let began = bench.now();
        let mut conflicts = graph
            .conflicts("a", "b", &ConflictOptions::default())
            .await?;
        while let Some(tier) = conflicts.next_tier().await? {
            millis[usize::from(tier.tier) - 1].push(bench.millis_since(began));
            counts[usize::from(tier.tier) - 1] = tier.conflicts.len();
        }
    }
    ensure!(
        counts[0] >= FILES / 2,
        "tier 1 has only {} conflicts",
        counts[0]
    );
    for (tier, millis) in millis.iter().enumerate() {
        let basis = format!(
            "{} conflicts; median of {ROUNDS}, the first {:.1} ms",
            counts[tier], millis[0]
        );
        let figure = Figure::new(
            format!("Conflicts up to tier {}, in ms", tier + 1),
            median(millis),
            basis,
        );
        bench.figures.push(figure.at_most(TARGET_MILLIS[tier]));
    }
    Ok(())
}
