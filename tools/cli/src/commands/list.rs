//! `engram list|count`.

use clap::Args;
use engram_client::types as v1;
use engram_types::limits::LIST_LIMIT_MAX;
use serde_json::json;

use crate::context::ClientArgs;
use crate::options::point::AsOfArgs;
use crate::options::reads::consistency;
use crate::terminal::failure::{Exit, Failure};
use crate::terminal::output::{brief, memory_json, table};

#[derive(Clone, Debug, Args)]
#[non_exhaustive]
pub struct CountArgs {
    /// Name of the space
    pub space: String,
    /// Only memories that match this filter, for example 'property.owner = "u1"'
    #[arg(
        long,
        value_name = "EXPR",
        default_value = "",
        hide_default_value = true
    )]
    pub filter: String,
    /// Also say whether the attribute index answers the filter, or memories are read from storage
    #[arg(long)]
    pub explain: bool,
    /// Read from any replica; the result may be out of date
    #[arg(long)]
    pub stale: bool,
    #[command(flatten)]
    pub past: AsOfArgs,
}

#[derive(Clone, Debug, Args)]
#[non_exhaustive]
pub struct ListArgs {
    #[command(flatten)]
    pub selection: CountArgs,
    /// Maximum number of memories
    #[arg(long, default_value_t = 100, value_parser = clap::value_parser!(u32).range(1..))]
    pub limit: u32,
    /// List all memories that match
    #[arg(long, conflicts_with = "limit")]
    pub all: bool,
    /// Continue behind the listing that printed this token
    #[arg(
        long,
        value_name = "TOKEN",
        default_value = "",
        hide_default_value = true
    )]
    pub page_token: String,
    /// Include the embeddings (with --output json)
    #[arg(long)]
    pub with_embedding: bool,
}

impl CountArgs {
    fn request(&self) -> v1::CountRequest {
        v1::CountRequest {
            filter: self.filter.clone(),
            consistency: consistency(self.stale),
            ..Default::default()
        }
    }
}

pub(super) async fn count(args: &CountArgs, client_args: &ClientArgs) -> Result<Exit, Failure> {
    let space = args.past.space(&client_args.connect()?, &args.space)?;
    let counted = space.count(args.request()).await?;
    let value = json!({ "count": counted.count, "scanned": counted.scanned });
    client_args.output.print(&value, || match args.explain {
        true => format!("{}\n{}", counted.count, plan(&counted)),
        false => counted.count.to_string(),
    })?;
    Ok(Exit::Ok)
}

pub(super) async fn list(args: &ListArgs, client_args: &ClientArgs) -> Result<Exit, Failure> {
    let selection = &args.selection;
    let client = client_args.connect()?;
    let space = selection.past.fixed(&client, &selection.space).await?;
    let wanted = if args.all {
        usize::MAX
    } else {
        args.limit as usize
    };
    let (mut memories, mut page_token) = (Vec::new(), args.page_token.clone());
    // That of the first page: a watch from it misses no change.
    let mut cursor = None;
    loop {
        let request = v1::ListRequest {
            filter: selection.filter.clone(),
            limit: (wanted - memories.len()).min(LIST_LIMIT_MAX) as u32,
            page_token,
            with_embedding: args.with_embedding,
            consistency: consistency(selection.stale),
            ..Default::default()
        };
        let page = space.list(request).await?;
        cursor.get_or_insert(page.cursor);
        memories.extend(page.memories);
        page_token = page.next_page_token;
        if page_token.is_empty() || memories.len() >= wanted {
            break;
        }
    }
    let mut value = json!({
        "memories": memories.iter().map(memory_json).collect::<Vec<_>>(),
        "next_page_token": Some(&page_token).filter(|token| !token.is_empty()),
        "cursor": cursor.filter(|cursor| !cursor.is_empty()),
    });
    let mut notes = Vec::new();
    if !page_token.is_empty() {
        notes.push(format!(
            "more memories match; continue with: --page-token {page_token}"
        ));
    }
    if selection.explain {
        let counted = space.count(selection.request()).await?;
        value["scanned"] = counted.scanned.into();
        notes.push(plan(&counted));
    }
    let text = || [vec![memory_table(&memories)], notes].concat().join("\n");
    client_args.output.print(&value, text)?;
    Ok(Exit::Ok)
}

pub(super) fn memory_table(memories: &[v1::Memory]) -> String {
    let row = |memory: &v1::Memory| {
        vec![
            memory.id.clone(),
            memory.labels.join(", "),
            brief(&memory.content),
        ]
    };
    match memories {
        [] => "no memory matches".to_owned(),
        _ => table(&["ID", "LABELS", "CONTENT"], memories.iter().map(row)),
    }
}

/// How a filter is answered.
pub(super) fn plan(counted: &v1::CountResponse) -> String {
    let (count, scanned) = (counted.count, counted.scanned);
    match scanned {
        0 => format!("matches: {count}, all found by the attribute index"),
        _ => format!(
            "matches: {count}; scanned from storage: {scanned}, because the index does not cover \
             long texts, very large properties or edge(...) without a target"
        ),
    }
}
