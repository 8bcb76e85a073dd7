//! What a semantic memory stores about its episodes, in its property `engram`.
//!
//! The list outlives the episodes and their associations, so a purge finds what was derived from an
//! episode that was forgotten long before.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;

use serde::Serialize;

use super::{SEMANTIC_PREFIX, canonical, digest};
use crate::derivation::{DOCUMENTS, EPISODE_LABELS, EPISODES};
use crate::scope::{Scope, id_in, split_id};
use crate::types::{HashSlot, MemoryId, Value, Values};

const QUOTED: &str = "quoted";
/// Hexadecimal digits of a member's digest.
const DIGEST_DIGITS: usize = 16;
/// Hexadecimal digits that follow the `#` in the id of a chunk.
const CHUNK_DIGITS: usize = 12;

/// An episode as it was when it was consolidated.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[non_exhaustive]
pub struct Member {
    pub id: MemoryId,
    pub digest: u64,
}

impl Member {
    /// `owner` is the value of the property `within`. The vector counts only without a content, so a
    /// change of model leaves an episode the same.
    #[must_use]
    pub fn new(id: MemoryId, owner: Option<&Value>, content: &str, vector: &[f32]) -> Self {
        let vector = if content.is_empty() { vector } else { &[] };
        let digest = digest(&(owner.map(canonical), content, vector)) as u64;
        Self { id, digest }
    }

    /// Whether the episode had this text.
    #[must_use]
    pub fn had(&self, owner: Option<&Value>, content: &str) -> bool {
        *self == Self::new(self.id.clone(), owner, content, &[])
    }

    /// The document, if the id is that of a later chunk of one.
    #[must_use]
    pub fn document(&self) -> Option<&str> {
        let (document, hash) = self.id.as_str().rsplit_once('#')?;
        let is_hash = hash.len() == CHUNK_DIGITS && hash.bytes().all(|it| it.is_ascii_hexdigit());
        is_hash.then_some(document)
    }
}

/// The bookkeeping of one semantic memory.
#[derive(Clone, Debug, Default, PartialEq)]
#[non_exhaustive]
pub struct Record {
    /// See [`super::Rules::series`].
    pub series: u128,
    /// See [`super::Rules::scope`].
    pub scope: u128,
    pub within: String,
    /// The episodes that it stands for.
    pub settled: Vec<Member>,
    /// The episodes that a run is about to add.
    pub staged: Vec<Member>,
    /// The episodes that have left it, and their documents. Its earlier versions may have their text, so a purge of
    /// one has to find it.
    pub former: BTreeSet<String>,
    /// The labels of those episodes that have any. A filter that excludes one also excludes the semantic memory.
    pub labels: BTreeMap<MemoryId, BTreeSet<String>>,
    /// The episode whose text it has or had before a summary, with its properties, which exclude it likewise.
    pub quoted: Option<(MemoryId, Values)>,
    /// The digest of the input of the run that wrote it last; 0 if that run was abandoned.
    pub run: u128,
    /// The digest of the episodes that this run left ungrouped.
    pub rest: u128,
}

impl Record {
    /// The id of a semantic memory that begins with this record.
    #[must_use]
    pub fn id(&self) -> MemoryId {
        self.id_after("")
    }

    pub(super) fn id_in(&self, scope: Option<&Scope>) -> MemoryId {
        id_in(scope, self.id()).expect("a scope and 41 bytes")
    }

    /// An id that follows from this record and another id.
    #[must_use]
    pub fn id_after(&self, predecessor: &str) -> MemoryId {
        let digest = digest(&(self.scope, predecessor, Vec::from_iter(self.members())));
        MemoryId::new(format!("{SEMANTIC_PREFIX}{digest:032x}")).expect("41 bytes")
    }

    /// The id of the semantic memory that replaces the one with this record and this id. It has the same
    /// hash slot.
    #[must_use]
    pub fn successor_id(&self, predecessor: &str) -> MemoryId {
        let id = self.unstaged().id_after(predecessor);
        let id = id_in(Scope::of_id(predecessor).as_ref(), id);
        let mut id = String::from(id.expect("a scope and 41 bytes"));
        let (slot, kept) = (HashSlot::of(predecessor), id.len() - 8);
        for ending in 0..=u32::MAX {
            id.truncate(kept);
            write!(id, "{ending:08x}").expect("a string takes any text");
            if HashSlot::of(&id) == slot {
                break;
            }
        }
        MemoryId::new(id).expect("as long as before")
    }

    /// The record of a successor that is not settled yet. No run takes it for its own plan.
    #[must_use]
    pub fn all_staged(&self) -> Self {
        Self {
            settled: Vec::new(),
            staged: self.members().cloned().collect(),
            run: u128::MAX,
            rest: 0,
            ..self.clone()
        }
    }

    pub fn members(&self) -> impl Iterator<Item = &Member> {
        self.settled.iter().chain(&self.staged)
    }

    /// Whether it lists episodes of another scope than that of its semantic memory. Releases before 0.5 made those.
    #[must_use]
    pub fn crosses_scopes(&self, id: &str) -> bool {
        (self.members()).any(|it| split_id(it.id.as_str()).0 != split_id(id).0)
    }

    /// The first episode that had this text.
    #[must_use]
    pub fn source_of(&self, owner: Option<&Value>, text: &str) -> Option<&Member> {
        self.settled.iter().find(|it| it.had(owner, text))
    }

    /// Notes the labels that an episode has now.
    pub fn label(&mut self, episode: &MemoryId, labels: &[String]) {
        match labels {
            [] => self.labels.remove(episode),
            _ => (self.labels).insert(episode.clone(), labels.iter().cloned().collect()),
        };
    }

    /// Each label stands once, with the places of its episodes.
    fn labels_to_values(&self) -> Vec<Value> {
        let mut places = BTreeMap::<&String, Vec<String>>::new();
        for (place, member) in self.members().enumerate() {
            for label in self.labels.get(&member.id).into_iter().flatten() {
                places.entry(label).or_default().push(place.to_string());
            }
        }
        let entry = |(label, places): (&String, Vec<String>)| {
            let fields = [("name", label.clone()), ("of", places.join(" "))];
            Value::Object(
                fields
                    .map(|(key, it)| (key.to_owned(), Value::Text(it)))
                    .into(),
            )
        };
        places.into_iter().map(entry).collect()
    }

    /// The record after some episodes have left it.
    #[must_use]
    pub fn without(&self, has_left: impl Fn(&Member) -> bool) -> Self {
        let mut record = self.clone();
        for member in record.settled.extract_if(.., |it| has_left(it)) {
            record.former.extend(member.document().map(str::to_owned));
            record.former.insert(member.id.into());
        }
        if self.staged.iter().all(&has_left) {
            return record.unstaged();
        }
        record.staged.retain(|it| !has_left(it));
        record
    }

    /// The record after those of the staged episodes have joined that are still `unchanged`. An
    /// episode that joins again replaces its earlier entry.
    #[must_use]
    pub fn settle(&self, unchanged: Vec<Member>) -> Self {
        let mut record = self.clone();
        let is_new = |old: &Member| unchanged.iter().any(|it| it.id == old.id);
        record.settled.retain(|old| !is_new(old));
        for member in &unchanged {
            record.former.remove(member.id.as_str());
        }
        record.settled.extend(unchanged);
        record.staged.clear();
        record
    }

    /// The record without what a run has staged. It no longer shows that run as committed.
    #[must_use]
    pub fn unstaged(&self) -> Self {
        match self.staged.is_empty() {
            true => self.clone(),
            false => Self {
                staged: Vec::new(),
                run: 0,
                rest: 0,
                ..self.clone()
            },
        }
    }

    #[must_use]
    pub fn to_value(&self) -> Value {
        let text = |text: &str| Value::Text(text.to_owned());
        let hex = |digest: u128| Value::Text(format!("{digest:032x}"));
        let ids = self.members().map(|it| text(it.id.as_str()));
        let digests = self.members().map(|it| format!("{:016x}", it.digest));
        let fields = [
            (EPISODES, Value::List(ids.collect())),
            ("digests", Value::Text(digests.collect())),
            ("support", Value::Integer(self.settled.len() as i128)),
            ("within", text(&self.within)),
            ("series", hex(self.series)),
            ("scope", hex(self.scope)),
            (
                "run",
                Value::Text(format!("{:x}/{:x}", self.run, self.rest)),
            ),
        ];
        let mut fields = Values::from(fields.map(|(key, value)| (key.to_owned(), value)));
        let mut documents = BTreeSet::from_iter(self.members().filter_map(Member::document));
        documents.extend(self.former.iter().map(String::as_str));
        if !documents.is_empty() {
            let documents = Value::List(documents.into_iter().map(text).collect());
            fields.insert(DOCUMENTS.to_owned(), documents);
        }
        let labels = self.labels_to_values();
        if !labels.is_empty() {
            fields.insert(EPISODE_LABELS.to_owned(), Value::List(labels));
        }
        if let Some((episode, properties)) = &self.quoted
            && let Some(place) = self.members().position(|it| it.id == *episode)
        {
            let quoted = [
                ("of".to_owned(), Value::Integer(place as i128)),
                ("properties".to_owned(), Value::Object(properties.clone())),
            ];
            fields.insert(QUOTED.to_owned(), Value::Object(quoted.into()));
        }
        Value::Object(fields)
    }

    /// `None` unless [`Self::to_value`] could have made it.
    #[must_use]
    pub fn from_value(value: &Value) -> Option<Self> {
        let fields = value.as_object()?;
        let text = |key| fields.get(key)?.as_text();
        let hex = |digits| u128::from_str_radix(digits, 16).ok();
        let (Value::List(ids), Value::Integer(support)) =
            (fields.get(EPISODES)?, fields.get("support")?)
        else {
            return None;
        };
        let digests = text("digests")?;
        let member = |(place, id): (usize, &Value)| {
            let digits = digests.get(place * DIGEST_DIGITS..(place + 1) * DIGEST_DIGITS)?;
            Some(Member {
                id: MemoryId::new(id.as_text()?).ok()?,
                digest: u64::from_str_radix(digits, 16).ok()?,
            })
        };
        let members: Vec<Member> = ids.iter().enumerate().map(member).collect::<Option<_>>()?;
        let (settled, staged) = members.split_at_checked(usize::try_from(*support).ok()?)?;
        let (run, rest) = text("run")?.split_once('/')?;
        let others = fields.get(DOCUMENTS).and_then(Value::as_list);
        let others = others.into_iter().flatten().filter_map(Value::as_text);
        let mut former = BTreeSet::from_iter(others.map(str::to_owned));
        for document in members.iter().filter_map(Member::document) {
            former.remove(document);
        }
        let mut labels = BTreeMap::<_, BTreeSet<_>>::new();
        for entry in (fields.get(EPISODE_LABELS).and_then(Value::as_list))
            .into_iter()
            .flatten()
        {
            let text = |key| entry.as_object()?.get(key)?.as_text();
            for place in text("of")?.split(' ') {
                let episode = members.get(place.parse::<usize>().ok()?)?.id.clone();
                labels
                    .entry(episode)
                    .or_default()
                    .insert(text("name")?.to_owned());
            }
        }
        let quoted = fields
            .get(QUOTED)
            .and_then(Value::as_object)
            .and_then(|it| {
                let Value::Integer(place) = it.get("of")? else {
                    return None;
                };
                let episode = members.get(usize::try_from(*place).ok()?)?.id.clone();
                Some((episode, it.get("properties")?.as_object()?.clone()))
            });
        Some(Self {
            quoted,
            former,
            labels,
            series: hex(text("series")?)?,
            scope: hex(text("scope")?)?,
            within: text("within")?.to_owned(),
            settled: settled.to_vec(),
            staged: staged.to_vec(),
            run: hex(run)?,
            rest: hex(rest)?,
        })
    }
}
