//! Engram's own tools that read: `search`, `context` and `related`.

use std::collections::HashMap;
use std::sync::Arc;

use engram_client::SpaceClient;
use engram_client::types::{self, SearchMode, neighbors_request};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::view::{View, Window};
use super::{About, Context, Effect, Reply, Tool, json_bytes};
use crate::error::{Error, may_be_embedder};
use crate::graph::{entity_id, get_many};
use crate::limits::{HITS_MAX, RELATED_MAX};

/// What a page needs besides its list: keys, the cursor and a warning.
const PAGE_OVERHEAD: usize = 384;
/// Converts the size of a page into the greatest token budget.
const BYTES_PER_TOKEN: usize = 4;
/// The greatest budget that the database accepts.
const CONTEXT_TOKENS: usize = 1_000_000;
const KEYWORDS_ONLY: &str = "The search by meaning failed, so only keywords were compared, and \
    entities that changed recently may be missing. search_nodes finds those.";

const NOTHING_RELEVANT: &str = "Nothing in memory is relevant to this question.";
const ONLY_NEAREST: &str = "What follows is only the nearest, and probably unrelated.";

pub(super) fn tools() -> Vec<Tool> {
    vec![
        Tool::new(&SEARCH, search),
        Tool::new(&CONTEXT, pack_context),
        Tool::new(&RELATED, related),
    ]
}

#[derive(Clone, Copy, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
enum Mode {
    #[default]
    Graph,
    Fused,
    Vector,
    Keyword,
}

/// Runs a query. If the embedder fails, it falls back to keywords and returns a warning.
async fn with_fallback<T, F: Future<Output = Result<T, engram_client::Error>>>(
    mode: Mode,
    query: impl Fn(SearchMode) -> F,
) -> Result<(T, Option<String>), Error> {
    let asked = match mode {
        Mode::Graph => SearchMode::Graph,
        Mode::Fused => SearchMode::Fused,
        Mode::Vector => SearchMode::Vector,
        Mode::Keyword => SearchMode::Keyword,
    };
    match Box::pin(query(asked)).await {
        Ok(answer) => return Ok((answer, None)),
        Err(error) if may_be_embedder(&error) && matches!(mode, Mode::Graph | Mode::Fused) => {}
        Err(error) => return Err(error.into()),
    }
    let answer = Box::pin(query(SearchMode::Keyword)).await?;
    Ok((answer, Some(KEYWORDS_ONLY.to_owned())))
}

/// The options of a search, from the arguments that both tools have.
macro_rules! options {
    ($given:ident) => {
        types::SearchOptions {
            valid_at: $given.valid_at.clone(),
            since: $given.since.clone(),
            until: $given.until.clone(),
            min_relevance: $given.min_relevance,
            ..Default::default()
        }
    };
}

/// What to tell the model if nothing is relevant.
fn irrelevance(is_empty: bool) -> String {
    match is_empty {
        true => NOTHING_RELEVANT.to_owned(),
        false => format!("{NOTHING_RELEVANT} {ONLY_NEAREST}"),
    }
}

const SEARCH: About = About {
    name: "search",
    title: "Search memory",
    effect: Effect::Reads,
    description: "Find the memories that best answer a question, among remembered texts, documents \
        and the entities of the knowledge graph. Ranks by meaning, keywords and associations, best \
        first. A hit with a relevance below 0.25 is probably unrelated. Dates in the question count. \
        A message has its speaker, the time when it was said, and its session.",
};

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct Search {
    /// A question or some keywords.
    query: String,
    /// Most hits in this page.
    #[serde(default = "default_hits")]
    #[schemars(range(min = 1, max = 100))]
    limit: usize,
    /// Only memories that match, such as: label = "work" and property.year >= 2020
    #[serde(default)]
    filter: String,
    /// Finds what held at this time, such as 2023-05-01, or with "any" also what is superseded. Default: now.
    #[serde(default)]
    valid_at: String,
    /// Only memories from this time on, such as 2023-05-01 or "last week".
    #[serde(default)]
    since: String,
    /// Only memories up to this time.
    #[serde(default)]
    until: String,
    /// Leaves out what has a lower relevance. 0.25 leaves out most that is unrelated.
    #[serde(default)]
    #[schemars(range(min = 0, max = 1))]
    min_relevance: f64,
    /// "vector" ranks by meaning, "keyword" by words, "fused" by both, "graph" adds associations.
    #[serde(default)]
    mode: Mode,
    /// The nextCursor of the previous page. Leave it out for the first page.
    #[serde(default)]
    cursor: String,
    /// Another space to use instead of the server's own.
    #[serde(default)]
    space: String,
}

pub(super) fn default_hits() -> usize {
    10
}

#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
struct Hits {
    hits: Vec<Hit>,
    /// Present if nothing is relevant.
    #[serde(skip_serializing_if = "Option::is_none")]
    note: Option<String>,
    /// Present if there is more: pass it as cursor.
    #[serde(skip_serializing_if = "Option::is_none")]
    next_cursor: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    warning: Option<String>,
}

#[derive(Serialize, JsonSchema)]
struct Hit {
    #[serde(flatten)]
    memory: View,
    /// Greater is better. It is comparable only within one search.
    score: f64,
    /// How well it matches the question, from 0 to 1. It is comparable between searches.
    #[serde(skip_serializing_if = "Option::is_none")]
    relevance: Option<f64>,
}

impl Reply for Hits {}

async fn search(context: Arc<Context>, given: Search) -> Result<Hits, Error> {
    let window = Window::new(&given.cursor, given.limit)?;
    let space = context.space(&given.space).await?;
    let (answer, warning) = with_fallback(given.mode, |mode| {
        space.search(types::SearchRequest {
            options: Some(options!(given)),
            query: given.query.clone(),
            filter: given.filter.clone(),
            mode: mode.into(),
            // The ranking depends on the limit, so every page asks for the same one.
            limit: HITS_MAX as u32,
            with_content: true,
            ..Default::default()
        })
    })
    .await?;
    let (page_bytes, none) = (context.options.page_bytes, types::Memory::default());
    let mut hits = Vec::from_iter(window.of(&answer.hits).iter().map(|hit| Hit {
        memory: View::new(
            hit.id.clone(),
            hit.memory.as_ref().unwrap_or(&none),
            &given.query,
            page_bytes,
        ),
        score: (hit.score * 1e4).round() / 1e4,
        relevance: hit.relevance.map(|it| (it * 1e2).round() / 1e2),
    }));
    let next_cursor = window.fit(&mut hits, page_bytes - PAGE_OVERHEAD, answer.hits.len());
    Ok(Hits {
        hits,
        note: answer
            .nothing_relevant
            .then(|| irrelevance(answer.hits.is_empty())),
        next_cursor,
        warning,
    })
}

const CONTEXT: About = About {
    name: "context",
    title: "Gather context",
    effect: Effect::Reads,
    description: "Get what memory holds on a question as one text within a token budget: the best \
        passages without duplicates, each under a line [ID] to cite. Use it before you answer \
        or start a task. Use search to see single hits with their labels and properties.",
};

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct Question {
    /// A question, or a description of the task.
    query: String,
    /// Most tokens of the text. The server may allow fewer.
    #[serde(default = "default_tokens")]
    #[schemars(range(min = 1))]
    tokens: usize,
    /// Only memories that match, such as: label = "work" and property.year >= 2020
    #[serde(default)]
    filter: String,
    /// Finds what held at this time, such as 2023-05-01, or with "any" also what is superseded. Default: now.
    #[serde(default)]
    valid_at: String,
    /// Only memories from this time on, such as 2023-05-01 or "last week".
    #[serde(default)]
    since: String,
    /// Only memories up to this time.
    #[serde(default)]
    until: String,
    /// Leaves out what has a lower relevance. 0.25 leaves out most that is unrelated.
    #[serde(default)]
    #[schemars(range(min = 0, max = 1))]
    min_relevance: f64,
    /// Another space to use instead of the server's own.
    #[serde(default)]
    space: String,
}

pub(super) fn default_tokens() -> usize {
    2_000
}

#[derive(Serialize, JsonSchema)]
struct Passages {
    text: String,
    /// The tokens that the text has.
    tokens: u32,
    /// The ids of its passages, in its order.
    ids: Vec<String>,
    /// Present if nothing is relevant.
    #[serde(skip_serializing_if = "Option::is_none")]
    note: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    warning: Option<String>,
}

impl Reply for Passages {
    fn text(&self) -> String {
        let text = match self.text.as_str() {
            "" => "No memory matches within this token budget.",
            text => text,
        };
        let note = self.note.as_ref().filter(|_| !self.text.is_empty());
        let remarks = self.warning.iter().chain(note).map(String::as_str);
        Vec::from_iter(remarks.chain([text])).join("\n\n")
    }
}

async fn pack_context(context: Arc<Context>, given: Question) -> Result<Passages, Error> {
    let space = context.space(&given.space).await?;
    let tokens_max = (context.options.page_bytes / BYTES_PER_TOKEN).min(CONTEXT_TOKENS);
    let (answer, warning) = with_fallback(Mode::Graph, |mode| {
        space.context(types::ContextRequest {
            options: Some(options!(given)),
            query: given.query.clone(),
            filter: given.filter.clone(),
            mode: mode.into(),
            tokens: given.tokens.min(tokens_max) as u32,
            ..Default::default()
        })
    })
    .await?;
    Ok(Passages {
        note: answer
            .nothing_relevant
            .then(|| irrelevance(answer.text.is_empty())),
        text: answer.text,
        tokens: answer.tokens,
        ids: answer.passages.into_iter().map(|it| it.id).collect(),
        warning,
    })
}

const RELATED: About = About {
    name: "related",
    title: "Follow associations",
    effect: Effect::Reads,
    description: "Read one memory and those that are directly associated with it, strongest first. \
        Call it again with one of their ids to go further. An id that starts with \"name:\" stands \
        for a name, and leads to the texts that mention it.",
};

#[derive(Clone, Copy, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
enum Direction {
    Out,
    In,
    #[default]
    Both,
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct Origin {
    /// The id of a memory, or the name of an entity.
    id: String,
    /// "out" follows associations from this memory, "in" those that point to it.
    #[serde(default)]
    direction: Direction,
    /// Only associations with one of these relations.
    #[serde(default)]
    relations: Vec<String>,
    /// Most associations in this page.
    #[serde(default = "default_related")]
    #[schemars(range(min = 1, max = 100))]
    limit: usize,
    /// The nextCursor of the previous page. Leave it out for the first page.
    #[serde(default)]
    cursor: String,
    /// Another space to use instead of the server's own.
    #[serde(default)]
    space: String,
}

fn default_related() -> usize {
    20
}

#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
struct Neighbourhood {
    memory: View,
    related: Vec<Neighbour>,
    /// Present if there is more: pass it as cursor.
    #[serde(skip_serializing_if = "Option::is_none")]
    next_cursor: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    warning: Option<String>,
}

#[derive(Serialize, JsonSchema)]
struct Neighbour {
    relation: String,
    /// "out" if the association points to this memory, "in" if it starts there.
    direction: Direction,
    /// The strength of the association, from 0 to 1.
    weight: f64,
    #[serde(flatten)]
    memory: View,
}

impl Reply for Neighbourhood {}

async fn related(context: Arc<Context>, given: Origin) -> Result<Neighbourhood, Error> {
    let window = Window::new(&given.cursor, given.limit)?;
    let space = context.space(&given.space).await?;
    let origin = find(&space, &given.id).await?;
    let direction = match given.direction {
        Direction::Out => neighbors_request::Direction::Out,
        Direction::In => neighbors_request::Direction::In,
        Direction::Both => neighbors_request::Direction::Both,
    };
    let request = types::NeighborsRequest {
        id: origin.id.clone(),
        direction: direction.into(),
        relations: given.relations,
        // Which of several equal weights make the cut depends on the limit, so it is always the same.
        limit: RELATED_MAX as u32,
        ..Default::default()
    };
    let answer = space.neighbors(request).await?;
    let edges = window.of(&answer.edges);
    let ids = Vec::from_iter(edges.iter().map(|it| other_end(it, &origin.id).1.clone()));
    let memories = get_many(&space, &ids).await?;
    let memories: HashMap<&String, _> = memories.iter().map(|it| (&it.id, it)).collect();
    // A memory that was forgotten between the two reads is shown empty.
    let (page_bytes, gone) = (context.options.page_bytes, types::Memory::default());
    let mut related = Vec::from_iter(edges.iter().map(|edge| {
        let (direction, id) = other_end(edge, &origin.id);
        let memory = memories.get(id).copied().unwrap_or(&gone);
        Neighbour {
            relation: edge.relation.clone(),
            direction,
            weight: edge.weight,
            memory: View::new(id.clone(), memory, "", page_bytes),
        }
    }));
    let memory = View::new(origin.id.clone(), &origin, "", page_bytes);
    let room = (page_bytes - PAGE_OVERHEAD).saturating_sub(json_bytes(&memory));
    let next_cursor = window.fit(&mut related, room, answer.edges.len());
    let warning = answer.truncated.then(|| {
        format!("Only the {RELATED_MAX} strongest associations are listed. Name some relations.")
    });
    Ok(Neighbourhood {
        memory,
        related,
        next_cursor,
        warning,
    })
}

fn other_end<'a>(edge: &'a types::Edge, origin: &str) -> (Direction, &'a String) {
    match edge.from == origin {
        true => (Direction::Out, &edge.to),
        false => (Direction::In, &edge.from),
    }
}

/// The memory with this id, or else the entity with this name.
async fn find(space: &SpaceClient, id: &str) -> Result<types::Memory, Error> {
    let found = match space.get(id).await {
        // A name need not be a valid id.
        Err(error) if error.kind == engram_client::ErrorKind::Invalid => None,
        found => found?,
    };
    let found = match found {
        None => space.get(&entity_id(id)).await?,
        found => found,
    };
    found.ok_or_else(|| {
        Error::Invalid(format!(
            "there is no memory or entity {id:?}; use search to find its id"
        ))
    })
}
