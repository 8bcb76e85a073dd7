//! `engram list|count`.

use clap::Args;
use engram_client::types as v1;
use serde_json::json;

use super::contents::PagingArgs;
use crate::context::ClientArgs;
use crate::options::reads::ReadArgs;
use crate::terminal::failure::{Exit, Failure};
use crate::terminal::output::{brief, table};

#[derive(Clone, Debug, Args)]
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
    #[command(flatten)]
    pub read: ReadArgs,
}

#[derive(Clone, Debug, Args)]
pub struct ListArgs {
    #[command(flatten)]
    pub selection: CountArgs,
    #[command(flatten)]
    paging: PagingArgs,
    /// Include the embeddings (with --output json)
    #[arg(long)]
    pub with_embedding: bool,
}

impl CountArgs {
    fn request(&self) -> v1::CountRequest {
        v1::CountRequest {
            filter: self.filter.clone(),
            consistency: self.read.consistency(),
            ..Default::default()
        }
    }
}

pub(super) async fn count(args: &CountArgs, client_args: &ClientArgs) -> Result<Exit, Failure> {
    let space = args.read.past.space(&client_args.connect()?, &args.space)?;
    let counted = space.count(args.request()).await?;
    let value = json!(counted);
    client_args.output.print(&value, || match args.explain {
        true => format!("{}\n{}", counted.count, plan(&counted)),
        false => counted.count.to_string(),
    })?;
    Ok(Exit::Ok)
}

pub(super) async fn list(args: &ListArgs, client_args: &ClientArgs) -> Result<Exit, Failure> {
    let selection = &args.selection;
    let client = client_args.connect()?;
    let space = selection.read.past.fixed(&client, &selection.space).await?;
    // That of the first page: a watch from it misses no change.
    let mut cursor = None;
    let page = async |limit, page_token| {
        let request = v1::ListRequest {
            filter: selection.filter.clone(),
            limit,
            page_token,
            with_embedding: args.with_embedding,
            consistency: selection.read.consistency(),
            ..Default::default()
        };
        let page = space.list(request).await?;
        cursor.get_or_insert(page.cursor);
        Ok((page.memories, page.next_page_token))
    };
    let listed = args.paging.collect(page).await?;
    let mut value = listed.json("memories", v1::Memory::to_json);
    value["cursor"] = json!(cursor.filter(|cursor| !cursor.is_empty()));
    let (memories, page_token) = (listed.entries, listed.next_page_token);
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
