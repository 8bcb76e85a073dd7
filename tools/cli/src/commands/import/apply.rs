//! `engram import` of a diff. The whole file is checked before its first operation is sent.

use engram_import_export::formats::jsonl::Embeddings;
use engram_import_export::formats::source::Source;
use engram_import_export::import::diff;
use serde_json::json;

use super::ImportArgs;
use crate::context::ClientArgs;
use crate::terminal::failure::{Exit, Failure};
use crate::terminal::progress::{Progress, thousands};

pub(crate) async fn run(
    source: &Source,
    args: &ImportArgs,
    client_args: &ClientArgs,
) -> Result<Exit, Failure> {
    if args.create || args.keep_times || args.require_ends || args.create_ends {
        let message = format!(
            "{} is a diff, which changes a space as it says",
            source.name
        );
        let next = "without --create, --keep-times, --require-ends and --create-ends";
        return Err(Failure::usage(message, next));
    }
    if let Some(warning) = super::ignored::for_diff(args) {
        client_args.output.warn(&warning);
    }
    let client = (!args.dry_run).then(|| client_args.connect()).transpose()?;
    let mut embeddings = None;
    if let Some(client) = &client {
        let space = client.describe_space(&args.space).await?.space;
        embeddings = space.map(|space| Embeddings::new(space.dimension, space.metric()));
    }
    let counts = diff::check(source, embeddings)?;
    if let Some(client) = client {
        let (file, space) = ((source, counts.iter().sum()), client.space(&args.space));
        diff::apply(file, embeddings, space, Progress::Shown.bars()).await?;
    }
    let [edges_deleted, deleted, memories, edges] = counts;
    let value = json!({
        "space": args.space,
        "dry_run": args.dry_run,
        "memories": memories,
        "memories_deleted": deleted,
        "edges": edges,
        "edges_deleted": edges_deleted,
    });
    client_args.output.print(&value, || {
        let verb = if args.dry_run { "checked" } else { "applied" };
        let [edges_deleted, deleted, memories, edges] = counts.map(thousands);
        format!(
            "{verb} a diff\nmemories: {memories} set, {deleted} deleted\n\
             associations: {edges} set, {edges_deleted} deleted"
        )
    })?;
    Ok(Exit::Ok)
}
