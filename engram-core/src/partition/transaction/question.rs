//! The reads of a [`GraphView`] as values, so that another node can ask them. Field and variant order is their format.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::edges::FarEnds;
use super::observe::digest_of;
use super::{Duplicate, DuplicateAnswer, DuplicateQuestion, GraphView, SchemaAnswer, WholeRecord};
use crate::history::Subject;
use crate::partition::FoundMemory;
use crate::partition::declared;
use crate::partition::device_sync::is_device;
use crate::storage::StorageError;
use crate::transaction::{Heading, Lookup, Observation};
use crate::types::{
    BackupKey, Decay, EdgeKey, HashSlot, MemoryHash, MemoryId, Relation, Sequence, Unit, Values,
    values_bytes,
};
use crate::value::join_properties;

/// An answer to a list of memories or edges ends with the one that brings it to this size.
const PAGE_BYTES: usize = 2 << 20;
/// What an edge takes in an answer beside its relation.
const NEIGHBOR_BYTES: usize = 24;

/// An answer may cover only the first items of a list, and then covers at least one.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum GraphQuestion {
    /// At most `limit` memories behind `after`.
    Find {
        lookup: Lookup,
        after: Option<MemoryHash>,
        limit: usize,
    },
    Count(Lookup),
    /// About what a lookup costs.
    Entries(Lookup),
    Exist(Vec<MemoryHash>),
    Nodes {
        memories: Vec<MemoryHash>,
        with_embeddings: bool,
    },
    Neighbors {
        memories: Vec<MemoryHash>,
        heading: Heading,
        types: Vec<String>,
    },
    Between(MemoryHash, MemoryHash),
    Edges(Vec<EdgeKey>),
    Observe(Vec<Observation>),
    /// Whether it is a branch or a device, whose writes meet those of its origin later.
    IsCopy,
    Duplicates,
    Ids(Vec<MemoryHash>),
    /// At least the labels that the snapshot shows.
    Labels,
    /// What differs between the snapshot and the state after this command, with or without the edges.
    Changed(Sequence, bool),
    /// At most `limit` edges behind `after` that have properties.
    EdgesWithProperties {
        after: Option<EdgeKey>,
        limit: usize,
    },
    /// For each edge that has evidence and a source, the slot of its target. Whether that exists is not looked at.
    Targets(Vec<EdgeKey>),
    /// The records behind this one, for a pack.
    Records(Option<BackupKey>),
    /// Since release 0.4.
    Declared(Box<declared::Request>),
    /// Since release 0.4. The memories whose existence each observation reads beside its own keys.
    FarEnds(Vec<Observation>),
    DuplicatesAcross(DuplicateQuestion),
    /// Counts 1 if this lookup of the property `_id` finds a memory, or if such properties were announced.
    IdProperties(Lookup),
    /// Since release 0.4. As `Between`, for each pair.
    Pairs(Vec<[MemoryHash; 2]>),
    /// The schema with this hash, for a reader who may have the one with this digest.
    Schema(MemoryHash, Option<u128>),
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum GraphAnswer {
    Found(Vec<MemoryHash>),
    Count(u64),
    Exist(Vec<bool>),
    Nodes(Vec<Option<GraphNode>>),
    /// With whether an edge was left out because its end is missing. Only writers need that, so a pack never says so.
    Neighbors(Vec<Vec<(MemoryHash, Option<HashSlot>, Relation)>>, bool),
    Between(Vec<Relation>),
    Edges(Vec<GraphEdge>),
    Digests(Vec<u128>),
    IsCopy(bool),
    Duplicates(Vec<Duplicate>),
    Ids(Vec<Option<MemoryId>>),
    Labels(Vec<String>),
    /// `None` if the replica does not know.
    Changed(Option<Vec<Subject>>),
    EdgeKeys(Vec<EdgeKey>),
    Targets(Vec<Option<HashSlot>>),
    /// With the last one's key, unless nothing follows it.
    Records(Vec<WholeRecord>, Option<BackupKey>),
    Declared(declared::Answer),
    FarEnds(Vec<FarEnds>),
    DuplicatesAcross(Box<DuplicateAnswer>),
    Pairs(Vec<Vec<Relation>>),
    Schema(Option<SchemaAnswer>),
}

/// What a snapshot is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GraphSummary {
    /// See [`Premises::state`](crate::transaction::Premises::state).
    pub state: [u128; 2],
    pub sequence: Sequence,
    pub now_millis: u64,
    /// Two snapshots with the same one show the same. `None` where weights decay, and in a branch, which a purge in
    /// its parent changes.
    pub fingerprint: Option<u128>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct GraphNode {
    pub id: MemoryId,
    pub content: String,
    pub labels: BTreeSet<String>,
    pub properties: Values,
    pub confidence: Unit,
    pub expires_at_millis: Option<u64>,
    pub embedding: Option<Vec<f32>>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct GraphEdge {
    /// After decay.
    pub weight: Unit,
    pub properties: Values,
}

impl From<FoundMemory> for GraphNode {
    fn from(FoundMemory { memory, embedding }: FoundMemory) -> Self {
        Self {
            id: memory.id,
            content: memory.content,
            labels: memory.labels,
            properties: join_properties(memory.properties, memory.values),
            confidence: memory.confidence,
            expires_at_millis: memory.expires_at_millis,
            embedding,
        }
    }
}

impl GraphNode {
    /// About what it takes in memory.
    #[must_use]
    pub fn bytes(&self) -> usize {
        let labels: usize = self.labels.iter().map(String::len).sum();
        let embedding = self.embedding.as_ref().map_or(0, |it| it.len() * 4);
        let parts = self.id.as_str().len() + self.content.len() + labels + embedding;
        size_of::<Self>() + parts + values_bytes(&self.properties)
    }
}

/// The answers to the first items, up to [`PAGE_BYTES`].
fn page<I, T>(
    items: &[I],
    bytes_of: impl Fn(&T) -> usize,
    mut answer: impl FnMut(&I) -> Result<T, StorageError>,
) -> Result<Vec<T>, StorageError> {
    let (mut answers, mut bytes) = (Vec::new(), 0);
    for item in items {
        let answer = answer(item)?;
        bytes += bytes_of(&answer);
        answers.push(answer);
        if bytes >= PAGE_BYTES {
            break;
        }
    }
    Ok(answers)
}

impl GraphView {
    #[must_use]
    pub fn summary(&self) -> GraphSummary {
        let (view, state) = (&self.view, self.digests());
        let is_steady = view.state.config.decay == Decay::None && view.history.fork.is_none();
        let expired = self.attributes.expired(view.now_millis).count();
        let shown = (view.partition, state, view.overlay.seen(), expired);
        GraphSummary {
            state,
            sequence: view.sequence(),
            now_millis: view.now_millis,
            fingerprint: is_steady.then(|| digest_of(&shown)),
        }
    }

    pub(super) fn digests(&self) -> [u128; 2] {
        [self.view.state.memory_digest, self.view.state.edge_digest]
    }

    /// May block.
    ///
    /// # Errors
    /// When storage or an index cannot be read.
    pub fn answer(&self, question: &GraphQuestion) -> Result<GraphAnswer, StorageError> {
        let answer = match question {
            GraphQuestion::Find {
                lookup,
                after,
                limit,
            } => GraphAnswer::Found(self.find_page(lookup, *after, *limit)?),
            GraphQuestion::Entries(lookup) => GraphAnswer::Count(match lookup.scope {
                Some(_) => self.count(lookup)?,
                None => self.attributes.entries_for(lookup) as u64,
            }),
            GraphQuestion::Count(lookup) => GraphAnswer::Count(self.count(lookup)?),
            GraphQuestion::IdProperties(lookup) => GraphAnswer::Count(u64::from(
                self.has_id_properties || !self.find_page(lookup, None, 1)?.is_empty(),
            )),
            GraphQuestion::Exist(memories) => {
                GraphAnswer::Exist(memories.iter().map(|it| self.exists(*it)).collect())
            }
            GraphQuestion::Nodes {
                memories,
                with_embeddings,
            } => {
                let bytes = |node: &Option<GraphNode>| node.as_ref().map_or(0, GraphNode::bytes);
                GraphAnswer::Nodes(page(memories, bytes, |it| {
                    self.node(*it, *with_embeddings)
                })?)
            }
            GraphQuestion::Neighbors {
                memories,
                heading,
                types,
            } => self.neighbors(memories, *heading, types)?,
            GraphQuestion::Between(from, to) => GraphAnswer::Between(self.between(*from, *to)?),
            GraphQuestion::Pairs(pairs) => {
                let bytes = |found: &Vec<Relation>| {
                    let sizes = found.iter().map(|it| NEIGHBOR_BYTES + it.as_str().len());
                    sizes.sum()
                };
                GraphAnswer::Pairs(page(pairs, bytes, |[from, to]| self.between(*from, *to))?)
            }
            GraphQuestion::Edges(keys) => {
                let bytes = |edge: &GraphEdge| values_bytes(&edge.properties);
                GraphAnswer::Edges(page(keys, bytes, |key| self.edge(key))?)
            }
            GraphQuestion::Schema(hash, known) => {
                GraphAnswer::Schema(self.schema(*hash)?.map(|it| it.answer(*known)))
            }
            GraphQuestion::IsCopy => {
                let view = &self.view;
                let is_branch = view.history.fork.is_some();
                GraphAnswer::IsCopy(is_branch || is_device(&*view.reader, view.partition)?)
            }
            GraphQuestion::Duplicates => GraphAnswer::Duplicates(self.duplicates(None)?),
            GraphQuestion::DuplicatesAcross(question) => {
                GraphAnswer::DuplicatesAcross(Box::new(self.answer_duplicates(question)?))
            }
            GraphQuestion::Ids(memories) => {
                GraphAnswer::Ids(memories.iter().map(|it| self.attributes.id(*it)).collect())
            }
            GraphQuestion::Labels => GraphAnswer::Labels(self.attributes.label_names()),
            GraphQuestion::Changed(other, with_edges) => {
                GraphAnswer::Changed(self.changed(*other, *with_edges)?)
            }
            GraphQuestion::EdgesWithProperties { after, limit } => {
                GraphAnswer::EdgeKeys(self.edges_with_properties(after.as_ref(), *limit)?)
            }
            GraphQuestion::Targets(keys) => {
                let target = |key: &EdgeKey| {
                    let live = self.live_edge(key)?.filter(|_| self.exists(key.from));
                    Ok(live.map(|(slot, _)| slot))
                };
                GraphAnswer::Targets(page(keys, |_| 0, target)?)
            }
            GraphQuestion::Records(after) => self.records(after.as_ref())?,
            GraphQuestion::Declared(request) => {
                GraphAnswer::Declared(self.answer_declared(request)?)
            }
            GraphQuestion::FarEnds(observations) => {
                let bytes =
                    |ends: &FarEnds| ends.as_ref().map_or(0, |it| it.len() * NEIGHBOR_BYTES);
                GraphAnswer::FarEnds(page(observations, bytes, |it| self.far_ends(it))?)
            }
            GraphQuestion::Observe(observations) => {
                let logged = self.logged_with_columns();
                let digests = observations.iter().map(|it| logged.observe(it));
                GraphAnswer::Digests(digests.collect::<Result<_, _>>()?)
            }
        };
        self.check()?;
        Ok(answer)
    }

    fn neighbors(
        &self,
        memories: &[MemoryHash],
        heading: Heading,
        types: &[String],
    ) -> Result<GraphAnswer, StorageError> {
        let bytes = |list: &Vec<(_, _, Relation)>| {
            let sizes = list.iter().map(|it| NEIGHBOR_BYTES + it.2.as_str().len());
            sizes.sum()
        };
        let mut lacks_end = false;
        let lists = page(memories, bytes, |memory| {
            let mut list = Vec::new();
            lacks_end |= self.edges((*memory, heading), types, &mut |it| {
                list.push((it.memory, it.elsewhere, it.relation.clone()));
            })?;
            Ok(list)
        })?;
        Ok(GraphAnswer::Neighbors(lists, lacks_end))
    }

    fn node(
        &self,
        hash: MemoryHash,
        with_embedding: bool,
    ) -> Result<Option<GraphNode>, StorageError> {
        let Some(record) = self.view.unexpired(hash)? else {
            return Ok(None);
        };
        Ok(Some(self.view.found(record, with_embedding)?.into()))
    }

    fn edge(&self, key: &EdgeKey) -> Result<GraphEdge, StorageError> {
        let weight = match self.columns()? {
            Some(columns) => columns.find_edge(key).map(|it| columns.weight(it)),
            None => self.live_edge(key)?.map(|(_, weight)| weight),
        };
        Ok(GraphEdge {
            weight: weight.unwrap_or(Unit::ZERO),
            properties: self.view.properties_of(key)?,
        })
    }
}
