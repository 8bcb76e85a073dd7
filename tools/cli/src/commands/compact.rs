//! `engram compact`: frees the disk space of deleted data on every node.

use clap::Args;
use engram_client::types as v1;
use engram_seams::Seams;
use serde_json::json;

use crate::context::ClientArgs;
use crate::terminal::failure::{Exit, Failure};
use crate::terminal::output::table;

#[derive(Debug, Args)]
pub struct CompactArgs {}

pub async fn run(args: &ClientArgs, seams: &Seams) -> Result<Exit, Failure> {
    let client = args.connect()?;
    let mut run = [0; 8];
    seams.entropy.fill(&mut run);
    let nodes = client.compact(u64::from_le_bytes(run)).await?;
    let value = json!({
        "bytes_before": nodes.iter().map(|it| it.bytes_before).sum::<u64>(),
        "bytes_after": nodes.iter().map(|it| it.bytes_after).sum::<u64>(),
        "nodes": nodes,
    });
    let row = |it: &v1::NodeCompaction| {
        let numbers = [it.node, it.bytes_before, it.bytes_after].map(|it| it.to_string());
        let result = if it.problem.is_empty() {
            "done"
        } else {
            &it.problem
        };
        Vec::from_iter(numbers.into_iter().chain([result.to_owned()]))
    };
    let headings = ["NODE", "BYTES BEFORE", "BYTES AFTER", "RESULT"];
    (args.output).print(&value, || table(&headings, nodes.iter().map(row)))?;
    Ok(Exit::answer(nodes.iter().all(|it| it.problem.is_empty())))
}
