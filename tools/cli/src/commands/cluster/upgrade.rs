//! `engram cluster upgrade`: the end of an upgrade, after every node runs the new release.

use engram_client::{Client, types as v1};
use engram_types::model::Release;
use serde_json::json;

use crate::context::ClientArgs;
use crate::terminal::failure::{Exit, Failure};

pub async fn upgrade(client: &Client, args: &ClientArgs, dry_run: bool) -> Result<Exit, Failure> {
    let request = v1::FinishUpgradeRequest { dry_run };
    let v1::FinishUpgradeResponse { before, after } = client.finish_upgrade(request).await?;
    let nodes = client.nodes().await?;
    let behind = behind(&nodes);
    let value = json!({
        "before": before,
        "after": after,
        "dry_run": dry_run,
        "behind": behind.iter().map(|node| node.id).collect::<Vec<_>>(),
    });
    let is_stuck = before == after && !behind.is_empty();
    args.output
        .print(&value, || match (before == after, dry_run) {
            _ if is_stuck => {
                let runs = |node: &&v1::Node| format!("node {} runs {}", node.id, node.version);
                let who: Vec<String> = behind.iter().map(runs).collect();
                format!("the cluster stays at release {before}: {}", who.join(", "))
            }
            (true, _) => format!("the cluster and all its nodes are at release {before}"),
            (false, true) => {
                format!(
                    "the cluster would be at release {after}, and no node could be downgraded to {before}"
                )
            }
            (false, false) => {
                format!("the cluster is now at release {after}: no node can be downgraded to {before}")
            }
        })?;
    Ok(Exit::answer(!is_stuck))
}

/// Nodes that run an older release than some other one.
fn behind(nodes: &[v1::Node]) -> Vec<&v1::Node> {
    let release = |node: &v1::Node| Release::of(&node.version).unwrap_or_default();
    let newest = nodes.iter().map(release).max();
    let older = |node: &&v1::Node| Some(release(node)) < newest;
    nodes.iter().filter(older).collect()
}
