//! The handles of a transaction, which last as long as it does, and what it has read, which it can read again.

use std::collections::VecDeque;
use std::sync::Arc;

use engram_api::memories::cypher_values::from_stored;
use engram_core::partition::{JoinedColumns, Name};
use engram_core::transaction::{Heading, Lookup};
use engram_core::types::{EdgeKey, HashSlot, MemoryHash, Relation, Values};
use engram_cypher::schema::EntityKind;
use engram_cypher::store::{Ends, ID_FIELD, NO_HANDLE, Neighbor, Token};
use engram_cypher::{NodeId, RelationshipId, Value};
use rustc_hash::{FxHashMap, FxHashSet};

use super::by_value::{Scanned, Table};
use super::edge_lookups::{EdgeTable, StoredEdgeTable};
use super::estimates::Sample;
use super::{CONFIDENCE, CONTENT, EMBEDDING, EXPIRES_AT, WEIGHT};

/// Records and lists of neighbours that one transaction keeps, in bytes. Beyond that it reads them again.
const CACHE_BYTES_MAX: usize = 256 << 20;
/// What a handle takes in its list and its table, with their spare room.
const HANDLE_BYTES: usize = 72;
/// The same for an entry of a cache, beside its contents.
pub const ENTRY_BYTES: usize = 64;

/// The fields have the first tokens.
const FIELDS: [&str; 6] = [ID_FIELD, CONTENT, EMBEDDING, CONFIDENCE, EXPIRES_AT, WEIGHT];
pub const ID_TOKEN: Token = Token(0);
pub const CONTENT_TOKEN: Token = Token(1);
pub const EMBEDDING_TOKEN: Token = Token(2);
pub const CONFIDENCE_TOKEN: Token = Token(3);
pub const EXPIRES_AT_TOKEN: Token = Token(4);
pub const WEIGHT_TOKEN: Token = Token(5);

/// The fields, and the names of a short statement.
const USUAL_NAMES: usize = 24;

pub fn is_node_field(key: Token) -> bool {
    key.0 <= EXPIRES_AT_TOKEN.0
}

#[derive(Clone)]
pub struct Handles {
    /// If set, handles are positions in it, and the tables of nodes and relationships below stay empty.
    pub positions: Option<Arc<JoinedColumns>>,
    tokens_of_names: FxHashMap<(usize, Name), Token>,
    names: Vec<Arc<str>>,
    tokens: FxHashMap<Arc<str>, Token>,
    name_bytes: usize,
    /// The labels that were asked for, by their bit in [`Labels`].
    label_bits: Vec<Token>,
    nodes: Vec<NodeEntry>,
    nodes_by_hash: FxHashMap<u128, u32>,
    relationships: Vec<RelationshipEntry>,
    relationships_by_ends: FxHashMap<(u32, u32, Token), u32>,
    /// The last relation, and its type.
    last_relation: (Token, Token),
}

#[derive(Clone)]
struct NodeEntry {
    hash: MemoryHash,
    part: u16,
    labels: Labels,
}

/// What is known about some labels of a node.
#[derive(Clone, Copy, Default)]
struct Labels {
    known: u16,
    present: u16,
}

#[derive(Clone, Copy)]
struct RelationshipEntry {
    start: u32,
    end: u32,
    /// With its ordinal.
    relation: Token,
    kind: Token,
}

impl Default for Handles {
    fn default() -> Self {
        let mut handles = Self {
            positions: None,
            tokens_of_names: FxHashMap::default(),
            names: Vec::with_capacity(USUAL_NAMES),
            tokens: FxHashMap::with_capacity_and_hasher(USUAL_NAMES, Default::default()),
            name_bytes: 0,
            label_bits: Vec::new(),
            nodes: Vec::new(),
            nodes_by_hash: FxHashMap::default(),
            relationships: Vec::new(),
            relationships_by_ends: FxHashMap::default(),
            last_relation: (ID_TOKEN, ID_TOKEN),
        };
        for field in FIELDS {
            handles.token(field);
        }
        handles
    }
}

impl Handles {
    pub fn bytes(&self) -> usize {
        let handles = self.names.len() + self.nodes.len() + self.relationships.len();
        handles * HANDLE_BYTES + self.name_bytes
    }

    pub fn node_count(&self) -> usize {
        self.nodes.len()
    }

    pub(crate) fn relationship_count(&self) -> usize {
        self.relationships.len()
    }

    pub fn token(&mut self, name: &str) -> Token {
        if let Some(token) = self.tokens.get(name) {
            return *token;
        }
        let (token, name) = (Token(self.names.len() as u32), Arc::<str>::from(name));
        self.name_bytes += name.len();
        self.names.push(Arc::clone(&name));
        self.tokens.insert(name, token);
        token
    }

    /// The token of a name in one part of `positions`.
    pub fn token_of(&mut self, name: (usize, Name)) -> Token {
        if let Some(token) = self.tokens_of_names.get(&name) {
            return *token;
        }
        let token = self.token(
            &self
                .positions
                .as_ref()
                .map(|it| it.parts()[name.0].text(name.1))
                .unwrap_or_default(),
        );
        self.tokens_of_names.insert(name, token);
        token
    }

    pub fn name(&self, token: Token) -> &Arc<str> {
        &self.names[token.0 as usize]
    }

    pub fn names(&self, tokens: &[Token]) -> Vec<String> {
        tokens.iter().map(|it| self.name(*it).to_string()).collect()
    }

    /// The handle of a memory that exists in this part.
    #[inline]
    pub fn node(&mut self, part: usize, hash: MemoryHash) -> NodeId {
        if let Some(view) = &self.positions {
            // Only a damaged index names a memory without a position, and the statement then fails.
            let vertex = view.parts()[part].vertex(hash);
            return NodeId(vertex.map_or(NO_HANDLE, |it| view.handle(part, it)).into());
        }
        let (nodes, known) = (&mut self.nodes, &mut self.nodes_by_hash);
        let number = known.entry(u128::from_le_bytes(hash.0)).or_insert_with(|| {
            nodes.push(NodeEntry {
                hash,
                part: part as u16,
                labels: Labels::default(),
            });
            nodes.len() as u32 - 1
        });
        NodeId((*number).into())
    }

    pub(crate) fn set_part(&mut self, node: NodeId, part: usize) {
        self.nodes[node.0 as usize].part = part as u16;
    }

    /// Gives the memory a new handle if it is found again.
    pub(crate) fn retire_node(&mut self, hash: MemoryHash) {
        self.nodes_by_hash.remove(&u128::from_le_bytes(hash.0));
    }

    /// As [`Self::retire_node`]. Its ends must not be retired yet.
    pub(crate) fn retire_relationship(&mut self, key: &EdgeKey) {
        let relation = self.token(key.relation.as_str());
        if let (Some(start), Some(end)) = (self.known_node(key.from), self.known_node(key.to)) {
            (self.relationships_by_ends).remove(&(start.0 as u32, end.0 as u32, relation));
        }
    }

    pub(crate) fn known_node(&self, hash: MemoryHash) -> Option<NodeId> {
        let number = self.nodes_by_hash.get(&u128::from_le_bytes(hash.0));
        number.map(|it| NodeId((*it).into()))
    }

    #[inline]
    pub fn place(&self, node: NodeId) -> (usize, MemoryHash) {
        if let Some(view) = &self.positions {
            let (part, view, vertex) = view.locate(node.0 as u32);
            return (part, view.hash(vertex));
        }
        let entry = &self.nodes[node.0 as usize];
        (entry.part.into(), entry.hash)
    }

    /// 0 once all bits are taken.
    #[inline]
    fn label_bit(&mut self, label: Token) -> u16 {
        match self.label_bits.iter().position(|it| *it == label) {
            Some(place) => 1 << place,
            None if self.label_bits.len() < u16::BITS as usize => {
                self.label_bits.push(label);
                1 << (self.label_bits.len() - 1)
            }
            None => 0,
        }
    }

    #[inline]
    pub(crate) fn known_label(&mut self, node: NodeId, label: Token) -> Option<bool> {
        let (bit, labels) = (self.label_bit(label), self.nodes[node.0 as usize].labels);
        (labels.known & bit != 0).then_some(labels.present & bit != 0)
    }

    pub(crate) fn note_label(&mut self, node: NodeId, label: Token, is_present: bool) {
        let bit = self.label_bit(label);
        let labels = &mut self.nodes[node.0 as usize].labels;
        labels.known |= bit;
        labels.present |= if is_present { bit } else { 0 };
    }

    /// The handles of nodes and of relationships.
    pub fn counts(&self) -> [usize; 2] {
        [self.nodes.len(), self.relationships.len()]
    }

    /// Keeps the tokens, and so many of the first handles.
    pub fn truncate(&mut self, [nodes, relationships]: [usize; 2]) {
        self.nodes.truncate(nodes);
        self.nodes_by_hash.retain(|_, it| (*it as usize) < nodes);
        self.relationships.truncate(relationships);
        (self.relationships_by_ends).retain(|_, it| (*it as usize) < relationships);
    }

    pub(crate) fn forget_labels(&mut self) {
        (self.nodes.iter_mut()).for_each(|it| it.labels = Labels::default());
    }

    /// The relationship between `node` and `other`, as seen from `node`.
    #[inline]
    pub fn neighbor(
        &mut self,
        (node, heading): (NodeId, Heading),
        other: NodeId,
        relation: &Relation,
    ) -> Neighbor {
        if **self.name(self.last_relation.0) != *relation.as_str() {
            self.last_relation = (
                self.token(relation.as_str()),
                self.token(relation.type_name()),
            );
        }
        let (stored, (relation, kind)) = (relation, self.last_relation);
        let (start, end) = match heading {
            Heading::Out => (node.0 as u32, other.0 as u32),
            Heading::In => (other.0 as u32, node.0 as u32),
        };
        if let Some(view) = &self.positions {
            let key = EdgeKey {
                from: view.hash(start),
                to: view.hash(end),
                relation: stored.clone(),
            };
            let (part, columns, _) = view.locate(start);
            let edge = columns.find_edge(&key).map(|it| view.handle(part, it));
            let relationship = RelationshipId(edge.unwrap_or(NO_HANDLE).into());
            return Neighbor {
                relationship,
                node: other,
                kind,
            };
        }
        let (all, known) = (&mut self.relationships, &mut self.relationships_by_ends);
        let number = known.entry((start, end, relation)).or_insert_with(|| {
            all.push(RelationshipEntry {
                start,
                end,
                relation,
                kind,
            });
            all.len() as u32 - 1
        });
        Neighbor {
            relationship: RelationshipId((*number).into()),
            node: other,
            kind,
        }
    }

    pub fn ends(&mut self, relationship: RelationshipId) -> Ends {
        if let Some(view) = &self.positions {
            let edge = relationship.0 as u32;
            let [start, end] = [Heading::In, Heading::Out]
                .map(|it| NodeId(view.other_end(edge, it).unwrap_or(NO_HANDLE).into()));
            let (part, view, edge) = view.locate(edge);
            let kind = (part, view.kind(edge));
            return Ends {
                start,
                kind: self.token_of(kind),
                end,
            };
        }
        let entry = self.relationships[relationship.0 as usize];
        Ends {
            start: NodeId(entry.start.into()),
            kind: entry.kind,
            end: NodeId(entry.end.into()),
        }
    }

    /// With the part that stores it.
    pub fn edge_key(&self, relationship: RelationshipId) -> Option<(usize, EdgeKey)> {
        if let Some(view) = &self.positions {
            let (part, view, edge) = view.locate(relationship.0 as u32);
            return Some((part, view.edge_key(edge)?));
        }
        let entry = self.relationships[relationship.0 as usize];
        let (from, to) = (
            &self.nodes[entry.start as usize],
            &self.nodes[entry.end as usize],
        );
        let key = EdgeKey {
            from: from.hash,
            to: to.hash,
            relation: Relation::new(self.name(entry.relation))?,
        };
        Some((from.part.into(), key))
    }

    /// A stored null reads as absent.
    pub fn properties(&mut self, stored: Values, is_field: fn(Token) -> bool) -> Properties {
        let entries = stored.into_iter();
        let entries = entries.map(|(key, value)| (self.token(&key), from_stored(value)));
        Properties {
            entries: entries.filter(|(_, value)| !value.is_null()).collect(),
            is_field,
        }
    }
}

pub struct Properties {
    entries: Vec<(Token, Value)>,
    is_field: fn(Token) -> bool,
}

impl Properties {
    #[inline]
    pub fn get(&self, key: Token) -> Option<&Value> {
        self.entries.iter().find(|it| it.0 == key).map(|it| &it.1)
    }

    /// A stored `_id` is data, such as that of MongoDB.
    pub(crate) fn without_fields(&self) -> Vec<(Token, Value)> {
        let entries = self.entries.iter();
        entries
            .filter(|it| it.0 == ID_TOKEN || !(self.is_field)(it.0))
            .cloned()
            .collect()
    }

    pub fn bytes(&self) -> usize {
        self.entries.iter().map(|it| 8 + it.1.size_bytes()).sum()
    }
}

pub struct NodeRecord {
    pub element_id: Arc<str>,
    pub labels: Vec<Token>,
    pub properties: Properties,
    pub content: Option<Arc<str>>,
    pub confidence: f64,
    pub expires_at_millis: Option<i64>,
}

pub struct EdgeRecord {
    pub weight: f64,
    pub properties: Properties,
}

/// A node, a heading, and the number of a list of types in [`Caches::type_lists`].
pub type ListKey = (NodeId, Heading, u32);

#[derive(Default)]
pub struct Caches {
    pub records: FxHashMap<NodeId, Arc<NodeRecord>>,
    pub embeddings: FxHashMap<NodeId, Value>,
    pub edges: FxHashMap<RelationshipId, Arc<EdgeRecord>>,
    /// In the order of the other end's hash.
    pub neighbors: FxHashMap<ListKey, Arc<[Neighbor]>>,
    /// By source and target.
    pub pairs: FxHashMap<[MemoryHash; 2], Vec<Relation>>,
    /// By labels and key.
    pub tables: FxHashMap<(Vec<Token>, Token), Table>,
    /// By `id()`, the edges that the bases lack, as far as a lookup has numbered them. And how many of each part that is.
    pub new_edges: (FxHashMap<i64, u32>, Vec<usize>),
    pub looked_up: super::looked_up::LookedUp,
    /// Bytes held by these caches.
    pub bytes: usize,
    /// What `bytes` was after the last trim.
    trimmed_bytes: usize,
    /// How often one read has filled half of the room.
    pub floods: u32,
    pub type_lists: Vec<(Vec<Token>, Arc<[String]>)>,
    /// By type and key.
    pub by_value: FxHashMap<(Token, Token), EdgeTable>,
    pub stored_by_value: FxHashMap<(Token, Token), StoredEdgeTable>,
    /// The types and keys that were searched for a value.
    pub searched_edges: FxHashSet<(Token, Token)>,
    /// By type: whether its relationships are looked up in an index.
    pub is_large: FxHashMap<Token, bool>,
    pub samples: FxHashMap<(Option<Token>, Heading), Arc<Sample>>,
    /// The lookups that were last counted.
    pub counts: VecDeque<(Lookup, u64)>,
    /// The lookups that were last estimated.
    pub matches: VecDeque<(Lookup, u64)>,
    /// How many of the statement's scans have taken a sample in vain.
    pub narrow_scans: usize,
    /// The labels and keys whose column was searched for a value.
    pub searched: FxHashSet<(Vec<Token>, Token)>,
    /// By labels and key.
    pub scanned: FxHashMap<(Vec<Token>, Option<String>), Scanned>,
    /// The declared indexes that were not ready. Asking again might build them for each row.
    pub unready: FxHashSet<(EntityKind, Token, Token)>,
    pub schemas: super::schemas::Schemas,
    /// The memories whose ids the transaction has drawn.
    pub drawn: FxHashSet<MemoryHash>,
    pub last_drawn: u128,
    /// The first new node with each number.
    pub numbered: FxHashMap<i64, MemoryHash>,
    /// The slot of the first node that the transaction has named by its id, or created.
    pub first_slot: Option<HashSlot>,
    /// For two memories and a type, the positions that the snapshot has and the next one to try.
    pub positions: FxHashMap<EdgeKey, (Vec<u32>, u32)>,
    /// Whether the space is a branch or a device.
    pub is_copy: Option<bool>,
}

impl Caches {
    pub fn trim(&mut self, room: usize) {
        let room = room.min(CACHE_BYTES_MAX);
        if self.bytes > room {
            self.floods += u32::from(self.bytes - self.trimmed_bytes > room / 2);
            self.clear();
        }
        self.trimmed_bytes = self.bytes;
    }

    /// Drops what can be read again, which is all that names a handle.
    pub fn clear(&mut self) {
        (self.records, self.embeddings, self.edges, self.neighbors) = Default::default();
        (self.tables, self.by_value, self.stored_by_value, self.bytes) = Default::default();
        (
            self.looked_up,
            self.pairs,
            self.new_edges,
            self.trimmed_bytes,
        ) = Default::default();
    }
}
