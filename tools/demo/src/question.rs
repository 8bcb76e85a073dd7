//! The tour's question in words. No passage answers it alone: one names the river, and another gives
//! its length in words that are not in the question.

use engram_cli::failure::Failure;
use engram_cli::output::{line, table};
use engram_cli::search::hits_text;
use engram_client::{Client, types as v1};
use serde::Deserialize;

use super::tour::{held, indent};

pub const SPACE: &str = "places";
const PASSAGES: &str = include_str!("../assets/places.jsonl");
const QUESTION: &str = "How long is the river that Charles Bridge crosses?";
/// The passage that has the answer. It is used only to judge the hits.
const ANSWER: &str = "vltava";
const HITS: u32 = 3;

#[derive(Deserialize)]
struct Passage {
    id: String,
    title: String,
    text: String,
}

pub async fn ask(client: &Client) -> Result<(), Failure> {
    use v1::SearchMode::{Fused, Graph, Keyword, Vector};
    let modes: &[_] = match create_space(client).await? {
        true => &[("vector", Vector), ("fused", Fused), ("graph", Graph)],
        false => &[("keyword", Keyword), ("graph", Graph)],
    };
    let space = client.space(SPACE);
    let request = v1::AddRequest {
        documents: documents()?,
        ..Default::default()
    };
    let added = space.add(request).await?.documents.len();
    line(&format!(
        "   added {added} short passages about places\n   \"{QUESTION}\""
    ))?;
    let (mut rows, mut answer) = (Vec::new(), None);
    for (name, mode) in modes {
        let hits = space.search(search(*mode)).await?.hits;
        let ids = Vec::from_iter(hits.iter().map(|hit| hit.id.as_str())).join(", ");
        answer = hits.into_iter().find(|hit| hit.id == ANSWER);
        let verdict = if answer.is_some() { "found" } else { "missed" };
        rows.push(vec![(*name).to_owned(), ids, verdict.to_owned()]);
    }
    line(&indent(&table(&["MODE", "BEST HITS", "THE ANSWER"], rows)))?;
    held(answer.is_some(), "the graph did not find the answer")?;
    let explained = hits_text(answer.as_slice());
    line(&indent(explained.trim_start_matches(" 1. ")))
}

/// Returns whether the space has an embedder.
async fn create_space(client: &Client) -> Result<bool, Failure> {
    let request = |embedder: &str| v1::CreateSpaceRequest {
        name: SPACE.to_owned(),
        embedder: embedder.to_owned(),
        keywords: true,
        if_not_exists: true,
        ..Default::default()
    };
    line("   loading the built-in model; its first use downloads 91 MB")?;
    match client.create_space(request("builtin")).await {
        Ok(_) => return Ok(true),
        Err(error) if error.code.starts_with("EMBEDDER_") => line(&indent(&format!(
            "the model is not available: {}\ncontinuing with keywords and links only",
            error.message
        )))?,
        Err(error) => return Err(error.into()),
    }
    client.create_space(request("")).await?;
    Ok(false)
}

fn documents() -> std::io::Result<Vec<v1::Document>> {
    let document = |line| {
        let Passage { id, title, text } = serde_json::from_str(line)?;
        Ok(v1::Document {
            id,
            title,
            text,
            ..Default::default()
        })
    };
    PASSAGES.lines().map(document).collect()
}

fn search(mode: v1::SearchMode) -> v1::SearchRequest {
    v1::SearchRequest {
        query: QUESTION.to_owned(),
        mode: mode.into(),
        limit: HITS,
        explain: true,
        with_content: true,
        ..Default::default()
    }
}
