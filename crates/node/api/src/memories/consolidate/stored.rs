//! Episodes and semantic memories as they are stored, and the writes that make a semantic memory.

use std::collections::{BTreeSet, HashMap};

use engram_core::command::{Expected, Op, OutEdge, PutEdge, Remember, Update};
use engram_core::consolidate::{
    Centroid, INSTANCE_OF, Member, Record, SEMANTIC_LABEL, WITHIN_SCOPES, confidence,
};
use engram_core::derivation::{CONSOLIDATION_SOURCE, is_semantic_id};
use engram_core::edges::SOURCE;
use engram_core::keys::encode;
use engram_core::scope::split_id;
use engram_core::text::document::PROPERTY;
use engram_core::types::{MemoryId, Unit, Value, Values, set_property};
use engram_proto::v1;

use crate::base::failure::{Failure, InputError};
use crate::base::input;
use crate::base::reads::Reading;
use crate::base::token::Positions;
use crate::memories::MemoriesRoom;

/// Memories that one read fetches, so that its answer fits a message.
const MEMORIES_PER_READ: usize = 128;
/// The properties of an episode that its semantic memory records, and the size of each with its key.
const MARKS_MAX: usize = 256;
const MARK_BYTES_MAX: usize = 512;

pub(super) type ById = HashMap<String, v1::Memory>;

/// `None` unless the memory is a semantic one.
pub(super) fn record_of(memory: &v1::Memory) -> Option<Record> {
    let marks = memory.properties.get(PROPERTY);
    let marks = marks.filter(|_| is_semantic_id(&memory.id))?;
    Record::from_value(&marks.clone().try_into().ok()?)
}

/// The value of the property `within`; null counts as absent.
pub(super) fn owner_of(memory: &v1::Memory, within: &str) -> Option<Value> {
    let value = match within {
        "" => return None,
        WITHIN_SCOPES => Value::Text(split_id(&memory.id).0?.to_owned()),
        key => memory.exact_property(key)?,
    };
    (value != Value::Null).then_some(value)
}

pub(super) fn member_of(memory: &v1::Memory, within: &str) -> Result<Member, InputError> {
    let id = input::memory_id("an episode's id", &memory.id)?;
    let owner = owner_of(memory, within);
    let (content, vector) = (&memory.content, &memory.embedding);
    Ok(Member::new(id, owner.as_ref(), content, vector))
}

/// The record with the labels that its episodes have now. One that consolidation has forgotten keeps its last ones.
pub(super) fn relabelled(mut record: Record, episodes: &ById) -> Record {
    for member in Vec::from_iter(record.members().cloned()) {
        if let Some(episode) = episodes.get(member.id.as_str()) {
            record.label(&member.id, &episode.labels);
        }
    }
    record
}

/// The short values and lists among an episode's properties, which are what filters exclude by.
pub(super) fn marks_of(episode: &v1::Memory) -> Values {
    let is_scalar = |it: &Value| !matches!(it, Value::List(_) | Value::Object(_));
    let is_flat =
        |it: &Value| is_scalar(it) || it.as_list().is_some_and(|it| it.iter().all(is_scalar));
    let keys = episode.properties.keys();
    let keys = BTreeSet::from_iter(keys.filter(|it| !it.starts_with(PROPERTY)));
    let marks = keys
        .into_iter()
        .filter_map(|key| Some((key.clone(), episode.exact_property(key)?)));
    let is_short = |it: &(String, Value)| encode(it).len() <= MARK_BYTES_MAX;
    marks
        .filter(|it| is_flat(&it.1) && is_short(it))
        .take(MARKS_MAX)
        .collect()
}

/// Notes the present properties of the episode that had the semantic memory's text. A summary keeps the earlier episode.
pub(super) fn requote(record: &mut Record, (owner, text): (Option<&Value>, &str), episodes: &ById) {
    let source = record.source_of(owner, text).map(|it| &it.id);
    let source = source.or(record.quoted.as_ref().map(|it| &it.0)).cloned();
    if let Some(source) = source
        && let Some(episode) = episodes.get(source.as_str())
    {
        record.quoted = Some((source, marks_of(episode))).filter(|it| !it.1.is_empty());
    }
}

/// Members that are still stored as they were, and what follows from them.
pub(super) struct Present<'a> {
    pub members: Vec<Member>,
    pub memories: Vec<&'a v1::Memory>,
    pub centroid: Centroid,
}

impl<'a> Present<'a> {
    /// `earlier` is as in [`Centroid::of`].
    pub fn among(
        (members, within): (&[Member], &str),
        episodes: &'a ById,
        earlier: Option<(&[f32], usize)>,
    ) -> Self {
        let present = members.iter().filter_map(|member| {
            let memory = episodes.get(member.id.as_str())?;
            let is_same = member_of(memory, within).is_ok_and(|now| now == *member);
            // An expiry or a validity may have been set since. A copy of the text would outlive it.
            let is_usable = !memory.embedding.is_empty()
                && memory.expires_at_millis.is_none()
                && memory.validity().to.is_none();
            (is_same && is_usable).then(|| (member.clone(), memory))
        });
        let (members, memories): (_, Vec<&v1::Memory>) = present.unzip();
        let vectors = Vec::from_iter(memories.iter().map(|it| &it.embedding[..]));
        Self {
            members,
            centroid: Centroid::of(&vectors, earlier),
            memories,
        }
    }

    /// Empty if none has a content.
    pub fn central_text(&self) -> &'a str {
        let has_text = |place: usize| !self.memories[place].content.is_empty();
        let place = self.centroid.most_central(has_text);
        place.map_or("", |place| &self.memories[place].content)
    }

    /// The text of a semantic memory that has lost episodes; these members are those of the `record` that it has
    /// left. `None` if too little remains: the episodes are then free to be grouped again.
    pub fn text_for(&self, semantic: &'a v1::Memory, record: &Record) -> Option<&'a str> {
        let (owner, text) = (owner_of(semantic, &record.within), &semantic.content);
        // A summary may quote any episode, so only a text that a remaining episode had can stay.
        let keeps_text = (record.settled.iter()).any(|it| it.had(owner.as_ref(), text));
        match (record.settled.len(), self.members.len()) {
            (1, 1) => None,
            _ if keeps_text => Some(text),
            (_, 0) => None,
            _ => Some(self.central_text()),
        }
    }

    /// The associations of the wanted ones to their semantic memory. Writing them again changes no weight.
    pub fn edges(
        &self,
        to: &MemoryId,
        is_wanted: impl Fn(&MemoryId) -> bool,
    ) -> Result<Vec<Op>, InputError> {
        let relation = input::relation(INSTANCE_OF)?;
        let edge = |(member, weight): (&Member, &Unit)| {
            Op::PutEdge(PutEdge {
                from: member.id.clone(),
                edge: OutEdge {
                    to: to.clone(),
                    relation: relation.clone(),
                    weight: *weight,
                    confidence: Unit::ONE,
                },
                properties: [(
                    SOURCE.to_owned(),
                    Value::Text(CONSOLIDATION_SOURCE.to_owned()),
                )]
                .into(),
                replace: true,
            })
        };
        let weighted = self.members.iter().zip(&self.centroid.closeness);
        let wanted = weighted.filter(|(member, _)| is_wanted(&member.id));
        Ok(wanted.map(edge).collect())
    }
}

/// Creates a semantic memory without content or vector, which no search finds.
pub(super) fn creation(id: MemoryId, record: &Record, owner: Option<Value>) -> Remember {
    let mut values = Values::from([(PROPERTY.to_owned(), record.to_value())]);
    let mut properties = Default::default();
    if let Some(owner) = owner {
        set_property(&mut properties, &mut values, record.within.clone(), owner);
    }
    Remember {
        id,
        content: String::new(),
        embedding: None,
        embedding_model: String::new(),
        labels: [SEMANTIC_LABEL.to_owned()].into(),
        properties,
        confidence: confidence(record.settled.len()),
        edges: Vec::new(),
        expected: Expected::Absent,
        values,
        expires_at_millis: None,
    }
}

/// Replaces the record of a semantic memory that still has this version.
pub(super) fn record_update(id: MemoryId, version: u64, record: &Record) -> Update {
    let mut update = Update::new(id);
    update.expected = input::expected(Some(version));
    update.set_properties = [(PROPERTY.to_owned(), record.to_value())].into();
    update
}

impl MemoriesRoom {
    /// Those of the memories that exist, with their embeddings.
    pub(super) async fn stored_in_parts(
        &self,
        reading: &Reading<'_>,
        ids: Vec<String>,
    ) -> Result<ById, Failure> {
        let (mut found, mut positions) = (ById::new(), Positions::default());
        for part in ids.chunks(MEMORIES_PER_READ) {
            found.extend(self.stored(reading, part, true, &mut positions).await?);
        }
        Ok(found)
    }
}
