//! Engram's own tools that write: `remember` and `forget`.

use std::collections::HashSet;
use std::sync::Arc;

use engram_client::{SpaceClient, types};
use engram_types::model::Values;
use engram_types::text::document::{PROPERTY, TEXT, derived_id, text_digest};
use engram_types::time::{SUPERSEDES, VALID_FROM, VALID_TO, normalise_validity, version_id};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use super::{About, Context, Effect, Reply, Tool};
use crate::error::{Error, at_most};
use crate::graph::{
    Graph, RELATION_NAME_BYTES, RESERVED, concurrently, entity_name, get_many, is_reserved,
    since_epoch,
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
        text again makes no second copy, unless it was superseded: then it holds again. To correct \
        a memory, pass its id; its properties stay, and its labels unless you pass others. If a fact \
        has changed, store the new one with a link \"supersedes\" to the old one: that is kept, and \
        found only for the time when it held. To store a conversation word for word, pass messages \
        instead of text.",
};

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct Note {
    /// What to remember, as plain text or Markdown. Required unless there are messages.
    #[serde(default)]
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
    /// From when it holds, such as 2026-05-01. With a link "supersedes", the default is now.
    #[serde(default)]
    valid_from: String,
    /// From when it no longer holds.
    #[serde(default)]
    valid_to: String,
    /// Associations from this memory to existing ones.
    #[serde(default)]
    links: Vec<Link>,
    /// Turns in the order spoken, each with "content" and perhaps "role", "speaker", "time" and "id". Send a
    /// transcript or its last turns: those that are stored already, or forgotten, are not stored again.
    #[serde(default)]
    #[schemars(length(max = 100))]
    messages: Vec<Map<String, Value>>,
    /// The name of the conversation of the messages.
    #[serde(default)]
    session: String,
    /// The messages are only the new turns. Repeating such a call stores them again.
    #[serde(default)]
    append: bool,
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
    /// Of the text, or of the last message.
    id: String,
    /// The id of each message; empty for one that has no text or was forgotten.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    ids: Vec<String>,
    /// The number of passages into which the text was split, or of messages.
    chunks: u32,
    /// The text was already stored like this.
    unchanged: bool,
}

impl Reply for Remembered {}

impl Note {
    /// With the ends of the validity.
    fn all_properties(&self) -> Map<String, Value> {
        let ends = [(VALID_FROM, &self.valid_from), (VALID_TO, &self.valid_to)].into_iter();
        let ends = ends.filter(|(_, time)| !time.is_empty());
        let mut all = self.properties.clone();
        all.extend(ends.map(|(key, it)| (key.to_owned(), it.as_str().into())));
        all
    }

    fn has_times(&self) -> bool {
        !self.valid_from.is_empty() || !self.valid_to.is_empty()
    }

    /// The id that the server would derive. `None` for properties that it refuses.
    fn first_id(&self) -> Option<String> {
        let exact = |(key, it)| Some((key, types::Value::from(it).try_into().ok()?));
        let mut values: Values =
            (self.all_properties().into_iter().map(exact)).collect::<Option<_>>()?;
        normalise_validity(&mut Default::default(), &mut values).ok()?;
        let labels = self.labels.iter().cloned().collect();
        Some(derived_id(&self.title, &self.text, &labels, &values))
    }

    /// Whether the stored text that begins with `first` is another. Some writes leave no digest, or an outdated one.
    fn differs_from(&self, first: &types::Memory) -> bool {
        let marks = first.json_properties().remove(PROPERTY).unwrap_or_default();
        let passage = (first.content.strip_prefix(&self.title)).unwrap_or(&first.content);
        (marks.get(TEXT)).is_some_and(|it| *it != text_digest(&self.title, &self.text))
            || !self.text.contains(passage.trim())
    }

    fn id_after(&self, earlier: &str) -> String {
        version_id(&format!("{}\n{}", self.title, self.text), earlier)
    }
}

async fn stored(space: &SpaceClient, id: &str) -> Result<Option<types::Memory>, Error> {
    Ok(get_many(space, &[id.to_owned()]).await?.pop())
}

fn is_superseded(memory: &types::Memory) -> bool {
    let (validity, now) = (memory.validity(), since_epoch().as_millis() as i64);
    validity.is_superseded && validity.to.is_some_and(|to| to <= now)
}

/// Stores a text under a derived id, unless that would overwrite a correction or leave the text superseded. It then
/// takes a further id. Also returns the version that it follows.
async fn restate(
    space: &SpaceClient,
    note: &Note,
    mut id: String,
) -> Result<(types::AddedDocument, Option<String>), Error> {
    let mut next = Some(id.clone())
        .filter(|it| !it.is_empty())
        .or_else(|| note.first_id());
    // A fact with a time holds for that time. One without holds from now on.
    let (is_timeless, mut earlier) = (!note.has_times(), None);
    while let Some(taken) = next
        && let Some(it) = stored(space, &taken).await?
        && (is_timeless && is_superseded(&it) || note.differs_from(&it))
    {
        id = note.id_after(&it.id);
        (next, earlier) = (Some(id.clone()), is_timeless.then_some(it.id));
    }
    Ok((add(space, note, id).await?, earlier))
}

/// A correction keeps the properties of the stored text, and its labels unless it brings others.
async fn add(space: &SpaceClient, note: &Note, id: String) -> Result<types::AddedDocument, Error> {
    let properties = note.all_properties().into_iter();
    let mut document = types::Document {
        id,
        text: note.text.clone(),
        title: note.title.clone(),
        format: types::DocumentFormat::Markdown.into(),
        labels: note.labels.clone(),
        properties: properties.map(|(key, value)| (key, value.into())).collect(),
        single_hit: true,
        ..Default::default()
    };
    if !document.id.is_empty()
        && let Some(mut corrected) = stored(space, &document.id).await?
    {
        // The server maintains its own, but keeps only the end of a superseded text.
        let keeps_end = !note.has_times() && !corrected.validity().is_superseded;
        let is_own = |key: &str| key == "engram" || key.starts_with("engram_");
        (corrected.properties).retain(|key, _| !is_own(key) || key == VALID_TO && keeps_end);
        corrected.properties.extend(document.properties);
        document.properties = corrected.properties;
        if note.labels.is_empty() {
            document.labels = corrected.labels;
        }
    }
    let request = types::AddRequest {
        documents: vec![document],
        ..Default::default()
    };
    let mut answer = Box::pin(space.add(request)).await?;
    Ok(answer.documents.pop().unwrap_or_default())
}

async fn remember(context: Arc<Context>, mut note: Note) -> Result<Remembered, Error> {
    let space = context.space(&note.space).await?;
    if !note.messages.is_empty() {
        return Box::pin(remember_messages(&space, note)).await;
    }
    check(&space, &note).await?;
    let (versions, links): (Vec<_>, Vec<_>) =
        (std::mem::take(&mut note.links).into_iter()).partition(|it| it.relation == SUPERSEDES);
    let mut superseded = Vec::from_iter(versions.into_iter().map(|it| it.to));
    // Under the id of the version that it supersedes, the text would replace that one.
    let id = match superseded.first() {
        Some(earlier) if note.id.is_empty() || superseded.contains(&note.id) => {
            note.id_after(earlier)
        }
        _ => note.id.clone(),
    };
    let is_derived = id.is_empty() || id != note.id;
    let (added, earlier) = match is_derived {
        true => Box::pin(restate(&space, &note, id)).await?,
        false => (add(&space, &note, id).await?, None),
    };
    superseded.extend(earlier);
    for supersedes in superseded {
        let request = types::SupersedeRequest {
            id: added.id.clone(),
            supersedes,
            ..Default::default()
        };
        space.supersede(request).await.map_err(Error::incomplete)?;
    }
    let links = links.into_iter().map(|link| {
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
        ids: Vec::new(),
        chunks: added.chunks,
        unchanged: added.unchanged,
    })
}

fn check_reserved(id: &str, labels: &[String]) -> Result<(), Error> {
    if is_reserved(id) || labels.iter().any(|it| it.starts_with(RESERVED)) {
        return Err(Error::Invalid(
            "ids that start with \"entity:\" or \"mcp:\", and labels that start with \"mcp:\", \
             belong to the knowledge graph; use add_observations, or another id or label"
                .to_owned(),
        ));
    }
    Ok(())
}

/// Finds what would damage the graph, or fail only after the text is stored.
async fn check(space: &SpaceClient, note: &Note) -> Result<(), Error> {
    let invalid = |message: &str| Err(Error::Invalid(message.to_owned()));
    if note.text.trim().is_empty() {
        return invalid("the text is empty; to remove a memory, use forget");
    }
    check_reserved(&note.id, &note.labels)?;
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

async fn remember_messages(space: &SpaceClient, note: Note) -> Result<Remembered, Error> {
    if [&note.text, &note.title, &note.id]
        .iter()
        .any(|it| !it.is_empty())
        || !note.links.is_empty()
    {
        let message = "text, title, id and links do not apply to messages; make two calls";
        return Err(Error::Invalid(message.to_owned()));
    }
    at_most("messages", note.messages.len(), ITEMS_MAX, "items")?;
    let properties = note.all_properties();
    let (mut messages, mut has_text) = (Vec::new(), false);
    for (number, message) in (1..).zip(note.messages) {
        let invalid = |why| Error::Invalid(format!("message {number}: {why}"));
        let mut message = types::ChatMessage::from_json(message.into()).map_err(invalid)?;
        message.labels.extend_from_slice(&note.labels);
        (message.properties).extend(
            properties
                .iter()
                .map(|(key, it)| (key.clone(), it.clone().into())),
        );
        check_reserved(&message.id, &message.labels)?;
        has_text |= !message.text.trim().is_empty();
        messages.push(message.into_json().into());
    }
    if !has_text {
        return Err(Error::Invalid("no message has a text".to_owned()));
    }
    let request = types::AddMessagesRequest {
        messages,
        session: note.session,
        append: note.append,
        ..Default::default()
    };
    let answers = space.add_messages(request).await?.messages;
    let stored = Vec::from_iter(answers.iter().filter(|it| !it.id.is_empty()));
    Ok(Remembered {
        id: stored.last().map(|it| it.id.clone()).unwrap_or_default(),
        ids: answers.iter().map(|it| it.id.clone()).collect(),
        chunks: stored.len() as u32,
        unchanged: stored
            .iter()
            .all(|it| it.outcome() == types::MessageOutcome::Unchanged),
    })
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
        space.forget_with(types::ForgetRequest {
            id,
            ..Default::default()
        })
    });
    concurrently(forgets).await.map_err(Error::incomplete)?;
    let (forgotten, missing) = ids.into_iter().partition(|id| existing.contains(id));
    Ok(Forgotten { forgotten, missing })
}
