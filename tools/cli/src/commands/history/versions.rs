//! `engram history`.

use clap::Args;
use engram_client::types as v1;
use engram_types::limits::LIST_LIMIT_MAX;
use serde_json::{Value, json};

use super::change::{change_cells, change_json};
use crate::context::ClientArgs;
use crate::terminal::failure::{Exit, Failure};
use crate::terminal::output::table;
use crate::terminal::text::escape;

#[derive(Clone, Debug, Args)]
pub struct HistoryArgs {
    /// Name of the space or branch
    space: String,
    /// Id of the memory
    id: String,
    /// Maximum number of changes
    #[arg(long, default_value_t = 100, value_parser = clap::value_parser!(u32).range(1..))]
    limit: u32,
}

pub(crate) async fn run(args: &HistoryArgs, client_args: &ClientArgs) -> Result<Exit, Failure> {
    let space = client_args.connect()?.space(&args.space);
    let (mut changes, mut until, wanted) = (Vec::new(), 0, args.limit as usize);
    loop {
        let request = v1::ListVersionsRequest {
            id: args.id.clone(),
            limit: (wanted - changes.len()).min(LIST_LIMIT_MAX) as u32,
            until,
            ..Default::default()
        };
        let page = space.versions(request).await?;
        changes.extend(page.changes);
        until = page.next_until;
        if until == 0 || changes.len() >= wanted {
            break;
        }
    }
    let value = json!({
        "changes": Value::from_iter(changes.iter().map(change_json)),
        "truncated": until != 0,
    });
    client_args.output.print(&value, || {
        let rows = changes.iter().map(|it| change_cells(it).to_vec());
        let text = table(&["TIME", "WRITER", "CHANGE", "MEMORY"], rows);
        match (changes.is_empty(), until) {
            (true, _) => format!("{}: no change is kept", escape(&args.id)),
            (false, 0) => text,
            (false, _) => text + "\nthere are older changes; try: a higher --limit",
        }
    })?;
    Ok(Exit::answer(!changes.is_empty()))
}
