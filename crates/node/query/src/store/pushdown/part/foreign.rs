//! What a page knows of the nodes, edges and lists of other parts.

use engram_core::partition::Name;
use engram_core::transaction::Heading;
use engram_core::types::{EdgeKey, MemoryHash, Relation};
use engram_cypher::store::Token;
use rustc_hash::FxHashMap;

use super::PartStore;
use crate::store::pushdown::messages::Field;
use crate::store::pushdown::packing::Fact;

const PAGE_ITEMS: usize = 256;
/// What an entry of a hash table takes, with its spare room.
const ENTRY_BYTES: usize = 40;

/// An array by handle that takes room only where it is set.
pub struct Paged<T> {
    pages: Vec<Option<Box<[Option<T>; PAGE_ITEMS]>>>,
    used: usize,
}

impl<T> Default for Paged<T> {
    fn default() -> Self {
        Self {
            pages: Vec::new(),
            used: 0,
        }
    }
}

impl<T: Copy> Paged<T> {
    #[inline]
    pub fn get(&self, at: u32) -> Option<T> {
        self.pages.get(at as usize / PAGE_ITEMS)?.as_ref()?[at as usize % PAGE_ITEMS]
    }

    #[inline]
    pub fn set(&mut self, at: u32, value: T) {
        let (page, at) = (at as usize / PAGE_ITEMS, at as usize % PAGE_ITEMS);
        if page >= self.pages.len() {
            self.pages.resize_with(page + 1, || None);
        }
        let page = self.pages[page].get_or_insert_with(|| {
            self.used += 1;
            Box::new([None; PAGE_ITEMS])
        });
        page[at] = Some(value);
    }

    fn bytes(&self) -> usize {
        size_of_val(&*self.pages) + self.used * size_of::<[Option<T>; PAGE_ITEMS]>()
    }
}

#[derive(Default)]
pub struct Foreign<'p> {
    pub nodes: Vec<ForeignNode>,
    /// The positions among `nodes` of the own vertices, and the handles of the others.
    numbers: Paged<u32>,
    by_hash: FxHashMap<u128, u32>,
    pub edges: Vec<ForeignEdge>,
    by_ends: FxHashMap<([u32; 2], Token), u32>,
    pub node_columns: Columns<'p>,
    pub edge_columns: Columns<'p>,
    pub ways: Vec<Lists>,
    /// The edges of all lists, each with its other end.
    pub listed: Vec<[u32; 2]>,
    pub kept_bytes: usize,
}

pub struct ForeignNode {
    pub hash: MemoryHash,
    pub handle: u32,
    pub part: u16,
    pub exists: Option<bool>,
}

pub struct ForeignEdge {
    pub ends: [u32; 2],
    /// With its ordinal.
    relation: Token,
    pub kind: Token,
}

/// By field, then by position among the foreign nodes or edges.
#[derive(Default)]
pub struct Columns<'p>(Vec<(Field<Token>, Vec<Fact<'p>>)>);

/// Where the edges that other parts store are in [`Foreign::listed`].
pub type Span = [u32; 2];

/// The lists of one heading and some types.
pub struct Lists {
    pub heading: Heading,
    pub types: Vec<Token>,
    pub names: Vec<Name>,
    pub of_nodes: Paged<Span>,
    /// By source and target.
    pub of_pairs: FxHashMap<[u32; 2], Span>,
    pub counts: Vec<Counts>,
}

/// How many edges of a list lead to nodes with these labels.
pub struct Counts {
    pub labels: Vec<Token>,
    /// In the other parts.
    pub elsewhere: Paged<u32>,
    pub in_all: Paged<u32>,
}

impl<'p> Columns<'p> {
    #[inline]
    pub fn get(&self, field: Field<Token>) -> &[Fact<'p>] {
        let found = self.0.iter().find(|it| it.0 == field);
        found.map_or(&[], |it| &it.1)
    }

    #[inline]
    pub fn fact(&self, field: Field<Token>, number: usize) -> Fact<'p> {
        self.get(field).get(number).copied().unwrap_or_default()
    }

    /// The column, with room for so many facts.
    pub fn edit(&mut self, field: Field<Token>, len: usize) -> &mut [Fact<'p>] {
        let at = self
            .0
            .iter()
            .position(|it| it.0 == field)
            .unwrap_or_else(|| {
                self.0.push((field, Vec::new()));
                self.0.len() - 1
            });
        self.0[at].1.resize(len, Fact::Unknown);
        &mut self.0[at].1
    }

    fn bytes(&self) -> usize {
        self.0.iter().map(|it| size_of_val(&*it.1)).sum()
    }
}

impl Lists {
    /// The position of the counts for these labels.
    pub(crate) fn counts_for(&mut self, labels: &[Token]) -> usize {
        (self.counts.iter().position(|it| it.labels == labels)).unwrap_or_else(|| {
            self.counts.push(Counts {
                labels: labels.to_vec(),
                elsewhere: Paged::default(),
                in_all: Paged::default(),
            });
            self.counts.len() - 1
        })
    }

    fn bytes(&self) -> usize {
        let counts = self
            .counts
            .iter()
            .map(|it| it.elsewhere.bytes() + it.in_all.bytes());
        self.of_nodes.bytes() + self.of_pairs.len() * ENTRY_BYTES + counts.sum::<usize>()
    }
}

impl Foreign<'_> {
    pub fn bytes(&self) -> usize {
        let arrays =
            size_of_val(&*self.nodes) + size_of_val(&*self.edges) + size_of_val(&*self.listed);
        let tables = self.numbers.bytes() + (self.by_hash.len() + self.by_ends.len()) * ENTRY_BYTES;
        let facts = self.node_columns.bytes() + self.edge_columns.bytes() + self.kept_bytes;
        arrays + tables + facts + self.ways.iter().map(Lists::bytes).sum::<usize>()
    }

    pub(crate) fn reserve_edges(&mut self, more: usize) {
        self.edges.reserve(more);
        self.by_ends.reserve(more);
        self.listed.reserve(more);
    }

    pub fn span(&self, [start, len]: Span) -> &[[u32; 2]] {
        &self.listed[start as usize..][..len as usize]
    }
}

impl<'p> PartStore<'p> {
    /// As [`Self::number_of`], if the node has a position yet.
    #[inline]
    pub(super) fn known_number(&self, foreign: &Foreign<'p>, node: u32) -> Option<u32> {
        (node.checked_sub(self.view.vertex_end())).or_else(|| foreign.numbers.get(node))
    }

    /// The position among the foreign nodes of a vertex that the part does not show, or of a handle beyond its vertices.
    #[inline]
    pub(super) fn number_of(&self, foreign: &mut Foreign<'p>, node: u32) -> usize {
        self.known_number(foreign, node).unwrap_or_else(|| {
            let home = self.view.foreign_slot(node).and_then(|it| self.part_of(it));
            let home = home.filter(|it| *it != self.part);
            let exists = home.is_none().then_some(false);
            self.add_node(
                foreign,
                Some(node),
                (home.unwrap_or(self.part), self.view.hash(node)),
                exists,
            )
        }) as usize
    }

    /// Returns its position.
    fn add_node(
        &self,
        foreign: &mut Foreign<'p>,
        vertex: Option<u32>,
        (part, hash): (usize, MemoryHash),
        exists: Option<bool>,
    ) -> u32 {
        let number = foreign.nodes.len() as u32;
        foreign.nodes.push(ForeignNode {
            hash,
            handle: vertex.unwrap_or(self.view.vertex_end() + number),
            part: part as u16,
            exists,
        });
        match vertex {
            Some(vertex) => foreign.numbers.set(vertex, number),
            None => drop(foreign.by_hash.insert(u128::from_le_bytes(hash.0), number)),
        }
        number
    }

    /// The handle of a node that another part names as one of `place`. `vertex` is the own one with that hash.
    pub(super) fn meet(
        &self,
        foreign: &mut Foreign<'p>,
        place: (usize, MemoryHash),
        vertex: Option<u32>,
        exists: Option<bool>,
    ) -> u32 {
        let known = match vertex {
            Some(vertex) => foreign.numbers.get(vertex),
            None => foreign
                .by_hash
                .get(&u128::from_le_bytes(place.1.0))
                .copied(),
        };
        let number = known.unwrap_or_else(|| self.add_node(foreign, vertex, place, exists));
        let node = &mut foreign.nodes[number as usize];
        // No live edge may have told where it is.
        if usize::from(node.part) != place.0 {
            (node.part, node.exists) = (place.0 as u16, None);
        }
        node.exists = exists.or(node.exists);
        node.handle
    }

    /// The tokens of a relation and of its type.
    pub(super) fn relation_tokens(&self, relation: &Relation) -> [Token; 2] {
        [relation.as_str(), relation.type_name()].map(|it| self.own.handles.borrow_mut().token(it))
    }

    /// The handle of an edge that another part stores.
    pub(super) fn meet_edge(
        &self,
        foreign: &mut Foreign<'p>,
        ends: [u32; 2],
        [relation, kind]: [Token; 2],
    ) -> u32 {
        let number = foreign.by_ends.entry((ends, relation)).or_insert_with(|| {
            foreign.edges.push(ForeignEdge {
                ends,
                relation,
                kind,
            });
            foreign.edges.len() as u32 - 1
        });
        self.view.edge_end() + *number
    }

    pub(super) fn key_of(&self, foreign: &Foreign<'p>, edge: u32) -> Option<EdgeKey> {
        let Some(number) = edge.checked_sub(self.view.edge_end()) else {
            return self.view.edge_key(edge);
        };
        let edge = foreign.edges.get(number as usize)?;
        let [from, to] = edge.ends.map(|it| self.hash_in(foreign, it));
        let relation = Relation::new(self.own.handles.borrow().name(edge.relation))?;
        Some(EdgeKey { from, to, relation })
    }

    /// The position of some lists in [`Foreign::ways`].
    pub(super) fn way_of(
        &self,
        foreign: &mut Foreign<'p>,
        heading: Heading,
        types: &[Token],
    ) -> usize {
        let known = (foreign.ways.iter()).position(|it| it.heading == heading && it.types == types);
        known.unwrap_or_else(|| {
            foreign.ways.push(Lists {
                heading,
                types: types.to_vec(),
                names: self.names(types),
                of_nodes: Paged::default(),
                of_pairs: FxHashMap::default(),
                counts: Vec::new(),
            });
            foreign.ways.len() - 1
        })
    }
}
