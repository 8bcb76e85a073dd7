//! What a statement asks the partitions, what these ask each other, and the answers.
//!
//! A message names the version of its sender, and a node of another version declines it. So these types may change.

use std::sync::Arc;

use engram_api::base::access::Tenant;
use engram_api::base::views::Address;
use engram_cluster::control::{LocalFallback, PartitionRecord, SpaceExtensions, SpaceRecord};
use engram_core::partition::{EdgeSample, GraphView};
use engram_core::planted;
use engram_core::scope::Scope;
use engram_core::transaction::Numbering;
use engram_core::transaction::{Heading, Lookup, Observation, WriteKeys};
use engram_core::types::{EdgeKey, MemoryHash, SlotRange, SpaceConfig};
use serde::{Deserialize, Serialize};

use super::copies::{CopyAnswer, CopyQuestion};
use super::packing::Blob;

/// The snapshot of a statement, as every node can reach it.
#[derive(Clone, Serialize, Deserialize)]
pub struct Layout {
    pub space: SpaceSettings,
    pub parts: usize,
    /// In the order of their numbers. A message has only those that its questions need.
    pub sites: Vec<Site>,
}

/// What a part knows of its space, on the statement's node as on any other. A [`SpaceRecord`] would lose most of its
/// fields in a message.
#[derive(Clone, Serialize, Deserialize)]
pub struct SpaceSettings {
    config: SpaceConfig,
    scope: Option<String>,
    numbering: Arc<Numbering>,
}

impl SpaceSettings {
    pub fn of(space: &SpaceRecord) -> Self {
        Self {
            config: space.config.clone(),
            scope: space.scope().map(|it| it.name().to_owned()),
            numbering: Arc::clone(&space.extensions.numbering),
        }
    }

    /// The space as if it had only this partition. The fields that are left empty concern writes, searches and the
    /// choice of the snapshot, none of which a part does.
    pub(crate) fn with_only(&self, place: PartitionRecord) -> Option<SpaceRecord> {
        let scope = self.scope.as_deref().map(Scope::new).transpose().ok()?;
        let mut extensions = SpaceExtensions::default();
        if !planted!("query-part-has-long-ids") {
            extensions.numbering = Arc::clone(&self.numbering);
        }
        let space = SpaceRecord {
            config: self.config.clone(),
            replicas: 1,
            partitions: vec![place],
            local_fallback: LocalFallback::default(),
            text: None,
            history: None,
            extensions: Arc::new(extensions),
            as_of: None,
        };
        Some(space.narrowed_to(scope.as_ref()))
    }
}

#[derive(Clone, Serialize, Deserialize)]
pub struct Site {
    pub part: usize,
    pub place: PartitionRecord,
    /// `None` for a part of the statement's node, unless other nodes may ask about it.
    pub address: Option<Address>,
    #[serde(skip)]
    pub view: Option<Arc<GraphView>>,
    pub outline: Outline,
}

/// What the other parts must know of one.
#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Outline {
    /// `None` while it has no columns.
    pub base: Option<u64>,
    /// Whether a later snapshot will have the columns that this one lacks.
    pub is_building: bool,
    /// How many nodes of the base are gone.
    pub removed: usize,
    /// Whether a node differs from the base.
    pub has_changed_nodes: bool,
    /// The labels that all its nodes have. `None` if it has no nodes.
    pub universal: Option<Vec<String>>,
    pub copy_bytes: usize,
}

/// The questions for the parts on one node.
#[derive(Serialize, Deserialize)]
pub struct Message {
    pub tenant: Tenant,
    pub layout: Layout,
    pub asked: Vec<(usize, Vec<Question>)>,
}

#[derive(Clone, Serialize, Deserialize)]
pub enum Question {
    /// After a barrier: the keys that have changed since the snapshot, or are locked. Only as the last question.
    Unsettled,
    Outline,
    Matches(Lookup),
    /// The nodes of each lookup that has fewer than so many, up to so many bytes.
    FewMatches(Vec<Lookup>, usize, usize),
    Samples(SampleSubject),
    KeepSample(SampleSubject, EdgeSample),
    /// How many relationships of each type these nodes have here.
    CountTypes(Blob, Heading),
    Page(Box<PageRequest>),
    /// Whether these nodes exist, and their fields, up to so many bytes.
    Facts(Blob, Vec<Field<String>>, usize),
    EdgeFacts(Vec<EdgeKey>, Field<String>, usize),
    Lists(Box<ListRequest>),
    /// How many relationships of these types lead to each owner from nodes with these labels, up to so many bytes.
    Degrees(Owners, [Vec<String>; 2], usize),
    /// Which of these nodes the base lacks.
    NotInBase(Blob),
    /// The nodes of the base that are gone.
    Removed,
    /// The nodes that differ from the base. A part with more than so many declines.
    Changed(usize),
    Copy(CopyQuestion),
}

impl Question {
    /// Whether the part that answers may ask others.
    pub fn is_nested(&self) -> bool {
        match self {
            Self::CountTypes(_, heading) => *heading == Heading::Out,
            question => matches!(question, Self::Page(_)),
        }
    }
}

#[derive(Serialize, Deserialize)]
pub enum Answer {
    Declined,
    Unsettled(WriteKeys),
    Outline(Outline),
    Matches(Matches),
    /// Each node with its id, for the first lookups.
    FewMatches(Vec<Option<Vec<(String, MemoryHash)>>>),
    Samples(Vec<EdgeSample>),
    Kept,
    /// The position of a node, a type, and a count.
    Types(Vec<(usize, String, usize)>),
    Page(Box<Page>),
    /// A column for each field, of so many first items.
    Facts(usize, Vec<Blob>),
    /// Also the answer to [`Question::Degrees`], without the edges.
    Lists(Lists),
    Positions(Vec<u32>),
    Hashes(Blob),
    Copy(CopyAnswer),
}

/// A label, or none for all nodes, and a heading.
pub type SampleSubject = (Option<String>, Heading);

/// What one part knows about a lookup.
#[derive(Serialize, Deserialize)]
pub struct Matches {
    /// The nodes with its labels.
    pub labelled: u64,
    /// `None` if they are many, and counting them would cost as much as a scan.
    pub count: Option<u64>,
    /// The count, or at least the length of a first page.
    pub at_least: u64,
    /// At least the matches among the nodes that the planner tests.
    pub leading: Vec<MemoryHash>,
}

/// Something that a node or a relationship has. `N` is a name.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Field<N> {
    Exists,
    Label(N),
    Key(N),
    Labels,
    /// As a list of keys and values in turn.
    Properties,
    ElementId,
}

impl<N> Field<N> {
    pub fn map<M>(&self, name: impl FnOnce(&N) -> M) -> Field<M> {
        match self {
            Self::Exists => Field::Exists,
            Self::Label(it) => Field::Label(name(it)),
            Self::Key(it) => Field::Key(name(it)),
            Self::Labels => Field::Labels,
            Self::Properties => Field::Properties,
            Self::ElementId => Field::ElementId,
        }
    }
}

/// The nodes whose relationships are wanted.
#[derive(Clone, Serialize, Deserialize)]
pub enum Owners {
    Listed(Blob),
    /// Each with the only other end that is wanted.
    Pairs(Blob),
    /// All in these slots from one hash to another. That costs less than listing most of them.
    Between([MemoryHash; 2], SlotRange),
}

#[derive(Clone, Serialize, Deserialize)]
pub struct ListRequest {
    pub owners: Owners,
    pub heading: Heading,
    pub types: Vec<String>,
    pub edge_fields: Vec<Field<String>>,
    /// Of the other ends, if they are the sources.
    pub end_fields: Vec<Field<String>>,
    pub bytes_max: usize,
    /// Whether the first list is wanted even if it is larger.
    pub is_needed: bool,
}

#[derive(Default, Serialize, Deserialize)]
pub struct Lists {
    /// How many of the first owners it answers for. For [`Owners::Between`] that is all or 0.
    pub covered: usize,
    /// For each owner with edges: its position, or for [`Owners::Between`] its hash, and their count.
    pub owners: Blob,
    /// For each edge: the hash of the other end, the position of its relation, and 0 if the end is a node of this part
    /// or else its slot plus 1.
    pub edges: Blob,
    pub relations: Vec<String>,
    /// The edge fields and the end fields, for each edge. Empty if they take too much room.
    pub columns: Vec<Blob>,
}

#[derive(Clone, Serialize, Deserialize)]
pub struct PageRequest {
    pub text: String,
    pub parameters: Blob,
    pub now_unix_nanos: i128,
    /// What the planner was told, in its order.
    pub estimates: Vec<u64>,
    pub fingerprint: u64,
    pub fragment: usize,
    pub form: Form,
    pub seeds: Seeds,
    /// The numbers of the input rows that the part gets.
    pub rows: Vec<u32>,
    /// For each of their values: 0 and the value, or how many values earlier the same one stands.
    pub inputs: Blob,
    pub lists_reads: bool,
    pub after: Option<Cursor>,
    pub records_max: usize,
    pub bytes_max: usize,
}

/// The executor's [`Form`](engram_cypher::store::pushdown::Form).
#[derive(Clone, Copy, Serialize, Deserialize)]
pub enum Form {
    Rows,
    Operands,
    First(usize),
    Groups,
}

#[derive(Clone, Serialize, Deserialize)]
pub enum Seeds {
    Scan {
        lookup: Lookup,
        /// Whether testing the column costs less than the index.
        is_wide: bool,
        /// The few nodes of a short scan are in the order of their ids.
        is_by_id: bool,
    },
    Rows,
    Edges {
        column: usize,
        headings: Vec<Heading>,
        types: Vec<String>,
    },
}

/// Where a page has ended.
#[derive(Clone, Serialize, Deserialize)]
pub struct Cursor {
    /// The sort key of a seed.
    pub key: Vec<u8>,
    /// How many records of that seed were sent. `None` for all.
    pub records: Option<u64>,
}

#[derive(Default, Serialize, Deserialize)]
pub struct Page {
    /// For each record: the sort key of its seed, or none if the last one holds, and its values.
    pub records: Blob,
    pub width: usize,
    pub next: Option<Cursor>,
    pub row_counts: Vec<u64>,
    /// Each with its part, or none for all. `None` if they are not listed.
    pub reads: Option<Vec<(Option<usize>, Observation)>>,
    /// The lists of types that were followed.
    pub followed: Vec<Vec<String>>,
    /// Of its own questions to other parts.
    pub rounds: u64,
    pub bytes: u64,
}
