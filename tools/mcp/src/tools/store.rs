//! Engram's own tools that write: `remember` and `forget`.

use std::collections::HashSet;
use std::sync::Arc;

use engram_client::{SpaceClient, types};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use super::{About, Context, Effect, Reply, Tool};
use crate::error::{Error, at_most};
use crate::graph::{
    Graph, RELATION_NAME_BYTES, RESERVED, concurrently, entity_name, get_many, is_reserved,
};
use crate::limits::ITEMS_MAX;

pub(super) fn tools() -> Vec<Tool> {
    vec![Tool::new(&REMEMBER, remember), Tool::new(&FORGET, forget)]
}

const REMEMBER: About = About {
    name: "remember",
    title: "Remember a text",
    effect: Effect::Destroys,
    description: "Store a fact, a decision, a note or a whole document, so that search and context \
        find it in later conversations. Write it to make sense alone, with names instead of \
        pronouns: texts that mention the same names are linked. Returns its id. Storing the same \
        text again makes no second copy. To correct a memory, pass its id, which replaces it.",
};

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct Note {
    /// What to remember, as plain text or Markdown.
    text: String,
    /// A short title.
    #[serde(default)]
    title: String,
    /// The id of a memory to replace, or a new id. By default it is derived from title and text.
    #[serde(default)]
    id: String,
    /// Tags for filters, which test them as: label = "work"
    #[serde(default)]
    labels: Vec<String>,
    /// JSON values for filters, which test them as: property.year >= 2020
    #[serde(default)]
    properties: Map<String, Value>,
    /// Associations from this memory to existing ones.
    #[serde(default)]
    links: Vec<Link>,
    /// Another space to use instead of the server's own.
    #[serde(default)]
    space: String,
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct Link {
    /// The id of the other memory. That of an entity is "entity:" and its name.
    to: String,
    /// How this memory relates to it, such as "about" or "supersedes".
    relation: String,
}

#[derive(Serialize, JsonSchema)]
struct Remembered {
    id: String,
    /// The number of passages into which the text was split.
    chunks: u32,
    /// The text was already stored like this.
    unchanged: bool,
}

impl Reply for Remembered {}

async fn remember(context: Arc<Context>, note: Note) -> Result<Remembered, Error> {
    let space = context.space(&note.space).await?;
    check(&space, &note).await?;
    let properties = note.properties.into_iter();
    let document = types::Document {
        id: note.id,
        text: note.text,
        title: note.title,
        format: types::DocumentFormat::Markdown.into(),
        labels: note.labels,
        properties: properties.map(|(key, value)| (key, value.into())).collect(),
        single_hit: true,
        ..Default::default()
    };
    let request = types::AddRequest {
        documents: vec![document],
        ..Default::default()
    };
    let mut answer = Box::pin(space.add(request)).await?;
    let added = answer.documents.pop().unwrap_or_default();
    let links = note.links.into_iter().map(|link| {
        let edge = types::EdgeWrite {
            from: added.id.clone(),
            to: link.to,
            relation: link.relation,
            replace: true,
            ..Default::default()
        };
        space.put_edge(types::PutEdgeRequest {
            edge: Some(edge),
            ..Default::default()
        })
    });
    concurrently(links).await.map_err(Error::incomplete)?;
    Ok(Remembered {
        id: added.id,
        chunks: added.chunks,
        unchanged: added.unchanged,
    })
}

/// Finds what would damage the graph, or fail only after the text is stored.
async fn check(space: &SpaceClient, note: &Note) -> Result<(), Error> {
    let invalid = |message: &str| Err(Error::Invalid(message.to_owned()));
    if note.text.trim().is_empty() {
        return invalid("the text is empty; to remove a memory, use forget");
    }
    if is_reserved(&note.id) || note.labels.iter().any(|it| it.starts_with(RESERVED)) {
        return invalid(
            "ids that start with \"entity:\" or \"mcp:\", and labels that start with \"mcp:\", \
             belong to the knowledge graph; use add_observations, or another id or label",
        );
    }
    at_most("links", note.links.len(), ITEMS_MAX, "items")?;
    if !(note.links.iter()).all(|link| (1..=RELATION_NAME_BYTES).contains(&link.relation.len())) {
        return invalid(&format!(
            "the relation of a link must have 1 to {RELATION_NAME_BYTES} bytes"
        ));
    }
    let targets = Vec::from_iter(note.links.iter().map(|link| link.to.clone()));
    let found = get_many(space, &targets).await?;
    let found: HashSet<String> = found.into_iter().map(|memory| memory.id).collect();
    match targets.iter().find(|id| !found.contains(*id)) {
        Some(id) => invalid(&format!(
            "nothing was stored, because there is no memory {id:?} to link to; use search to find \
             its id"
        )),
        None => Ok(()),
    }
}

const FORGET: About = About {
    name: "forget",
    title: "Forget memories",
    effect: Effect::Destroys,
    description: "Permanently delete memories by id, with the associations from and to them. A long \
        text goes with all its passages, and an entity with its relations. Get the ids from search, \
        context or related.",
};

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct Ids {
    /// The exact ids of the memories.
    #[schemars(length(max = 100))]
    ids: Vec<String>,
    /// Another space to use instead of the server's own.
    #[serde(default)]
    space: String,
}

#[derive(Serialize, JsonSchema)]
struct Forgotten {
    /// The ids that were deleted.
    forgotten: Vec<String>,
    /// The ids that no memory had.
    missing: Vec<String>,
}

impl Reply for Forgotten {}

async fn forget(context: Arc<Context>, given: Ids) -> Result<Forgotten, Error> {
    at_most("ids", given.ids.len(), ITEMS_MAX, "items")?;
    let space = context.space(&given.space).await?;
    let (mut ids, mut seen) = (given.ids, HashSet::new());
    ids.retain(|id| seen.insert(id.clone()));
    // A missing id is forgotten too: an interrupted call may have left passages or associations of
    // it. Those of a missing entity stay, because they mirror relations.
    let mut plain: HashSet<String> = ids.iter().filter(|id| !is_reserved(id)).cloned().collect();
    let (mut existing, mut entities) = (HashSet::new(), Vec::new());
    for memory in get_many(&space, &ids).await? {
        if let Some(name) = entity_name(&memory) {
            entities.push(name);
        } else if memory.id.starts_with(RESERVED) {
            return Err(Error::Invalid(format!(
                "{:?} is a record of the knowledge graph; use delete_relations for a relation",
                memory.id
            )));
        } else {
            plain.insert(memory.id.clone());
        }
        existing.insert(memory.id);
    }
    let other = (space.name() != context.graph.space().name()).then(|| Graph::new(space.clone()));
    let graph = other.as_ref().unwrap_or(&context.graph);
    Box::pin(graph.delete_entities(&entities)).await?;
    let forgets = plain.into_iter().map(|id| {
        space.forget_and_detach(types::ForgetRequest {
            id,
            ..Default::default()
        })
    });
    concurrently(forgets).await.map_err(Error::incomplete)?;
    let (forgotten, missing) = ids.into_iter().partition(|id| existing.contains(id));
    Ok(Forgotten { forgotten, missing })
}
