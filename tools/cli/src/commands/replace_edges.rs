//! `engram replace-edges`.

use clap::Args;
use engram_client::types as v1;
use serde_json::json;

use crate::context::ClientArgs;
use crate::options::compound::ExactEdgeArgs;
use crate::terminal::failure::{Exit, Failure};
use crate::terminal::text::escape;

#[derive(Clone, Debug, Args)]
pub struct ReplaceEdgesArgs {
    /// Name of the space
    pub space: String,
    /// Id of the memory whose outgoing associations are replaced
    pub id: String,
    /// Remove the associations with this source, and give it to the new ones
    #[arg(long, value_name = "TEXT")]
    pub source: String,
    #[command(flatten)]
    pub edges: ExactEdgeArgs,
}

fn edge(relation: &str, to: &str, weight: Option<f64>) -> v1::SourcedEdge {
    v1::SourcedEdge {
        to: to.to_owned(),
        relation: relation.to_owned(),
        weight,
        ..Default::default()
    }
}

pub(super) async fn run(
    args: &ReplaceEdgesArgs,
    client_args: &ClientArgs,
) -> Result<Exit, Failure> {
    let edges = args.edges.read(edge)?;
    let request = v1::ReplaceEdgesRequest {
        from: args.id.clone(),
        source: args.source.clone(),
        edges: edges.clone(),
        ..Default::default()
    };
    let space = client_args.connect()?.space(&args.space);
    let answer = space.replace_edges(request).await?;
    let skipped = answer.skipped.iter();
    let skipped: Vec<_> = skipped.filter_map(|at| edges.get(*at as usize)).collect();
    let (written, removed) = (edges.len() - skipped.len(), answer.removed);
    let name = |edge: &&v1::SourcedEdge| json!({ "to": edge.to, "relation": edge.relation });
    let value = json!({
        "from": args.id, "source": args.source, "written": written, "removed": removed,
        "skipped": skipped.iter().map(name).collect::<Vec<_>>(),
    });
    client_args.output.print(&value, || {
        let mut lines = vec![format!(
            "associations written: {written}, removed: {removed}"
        )];
        lines.extend(skipped.iter().map(|edge| {
            let (relation, to) = (escape(&edge.relation), escape(&edge.to));
            format!("left unchanged, because it has another source or none: -{relation}-> {to}")
        }));
        lines.join("\n")
    })?;
    Ok(Exit::Ok)
}
