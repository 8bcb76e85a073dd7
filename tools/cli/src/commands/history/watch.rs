//! `engram watch`.

use clap::Args;
use engram_client::types as v1;
use engram_seams::signals;
use serde_json::json;

use super::change::{change_cells, change_json};
use crate::context::ClientArgs;
use crate::options::point::parse_point;
use crate::terminal::failure::{Exit, Failure};
use crate::terminal::output::{Output, note};
use crate::terminal::text::escape;

#[derive(Clone, Debug, Args)]
pub struct WatchArgs {
    /// Name of the space or branch
    space: String,
    /// Start after this cursor, tag, time, date, or age such as "2h ago" [default: now]
    #[arg(long, value_name = "POINT", value_parser = parse_point)]
    from: Option<String>,
    /// Only memories that match this filter before or after a change, and their associations
    #[arg(long, value_name = "EXPR")]
    filter: Option<String>,
    /// Include the embeddings (with --output json)
    #[arg(long)]
    with_embedding: bool,
}

pub(crate) async fn run(args: &WatchArgs, client_args: &ClientArgs) -> Result<Exit, Failure> {
    let request = v1::WatchRequest {
        from: args.from.clone().unwrap_or_default(),
        filter: args.filter.clone().unwrap_or_default(),
        with_embedding: args.with_embedding,
        ..Default::default()
    };
    let (space, output) = (
        client_args.connect()?.space(&args.space),
        client_args.output,
    );
    let mut watch = space.watch(request).await?;
    let mut interrupt = std::pin::pin!(signals()?);
    if output != Output::Json {
        note(&format!("watching {}; Ctrl-C ends", escape(&args.space)));
    }
    let mut response = v1::WatchResponse {
        changes: Vec::new(),
        cursor: watch.cursor().to_owned(),
    };
    // The cursor after the last change that was printed.
    let mut printed = response.cursor.clone();
    let ended = loop {
        match output.stream(&lines(&response, output)) {
            Ok(true) => printed.clone_from(&response.cursor),
            other => break other.map(drop),
        }
        let next = tokio::select! {
            biased;
            () = &mut interrupt => break Ok(()),
            next = watch.next() => next,
        };
        match next {
            Ok(next) => response = next,
            Err(error) => break Err(Failure::from(error)),
        }
    };
    if output != Output::Json {
        note(&format!("stopped at cursor {printed}"));
    }
    ended.map(|()| Exit::Ok)
}

/// In JSON, a line with the cursor follows the changes that it covers.
fn lines(response: &v1::WatchResponse, output: Output) -> Vec<String> {
    let changes = response.changes.iter();
    if output == Output::Json {
        let cursor = json!({ "kind": "cursor", "cursor": response.cursor });
        let values = changes.map(change_json).chain([cursor]);
        return values.map(|value| value.to_string()).collect();
    }
    let line = |[time, writer, verb, subject]: [String; 4]| {
        format!("{time}  {writer:<8}  {verb:<11}  {subject}")
    };
    changes.map(change_cells).map(line).collect()
}
