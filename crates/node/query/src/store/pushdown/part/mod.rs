//! The graph as one part sees it: its own columns, and what it has fetched from the other parts for one page.
//!
//! A handle is a position in the own columns. The ends of its edges have positions there even if another part has them.
//! Further nodes and edges of other parts are numbered after those.
//!
//! What must hold: every answer and every order is that of the same graph in one partition.

mod columns;
mod existence;
mod fetch;
mod foreign;
mod guesses;
mod mirrored;
mod reads;
mod rounds;
mod store;

use std::cell::{Cell, OnceCell, RefCell};
use std::sync::Arc;

use engram_core::partition::{ColumnView, Name};
use engram_core::transaction::{Heading, Lookup};
use engram_core::types::{HashSlot, MemoryHash, Relation};
use engram_cypher::store::pushdown::Traffic;
use engram_cypher::store::{NO_HANDLE, Token};
use engram_cypher::{Error, NodeId, RelationshipId, Result};

use self::existence::Existence;
use self::foreign::Foreign;
use self::guesses::Guesses;
use self::mirrored::Mirroring;
use self::reads::Reads;
use super::messages::Layout;
use super::mirrors::Mirror;
use super::packing::Entities;
use crate::link::Link;
use crate::store::EngineStore;

/// Keeps the answers and the mirrors that cells borrow from.
#[derive(Default)]
pub struct Arena {
    bytes: Vec<u8>,
    mirror: Option<Arc<Mirror>>,
    next: OnceCell<Box<Arena>>,
}

impl Drop for Arena {
    /// Without recursion, which would grow with the rounds.
    fn drop(&mut self) {
        let mut next = self.next.take();
        while let Some(mut arena) = next {
            next = arena.next.take();
        }
    }
}

pub struct PartStore<'p> {
    /// Shows the part alone. Its tokens and handles are those of this store.
    own: &'p EngineStore,
    view: &'p ColumnView,
    /// For edges whose ends are known to exist.
    unchecked: ColumnView,
    layout: &'p Arc<Layout>,
    part: usize,
    /// The labels that every node of the graph has.
    universal: Vec<Token>,
    arena: Cell<&'p Arena>,
    foreign: RefCell<Foreign<'p>>,
    existence: RefCell<Existence>,
    guesses: RefCell<Guesses>,
    mirroring: RefCell<Mirroring<'p>>,
    reads: RefCell<Reads>,
    estimates: RefCell<std::vec::IntoIter<u64>>,
    /// Of a read in a batch, which cannot fail. Its answer and all later ones are void.
    failure: RefCell<Option<Error>>,
    traffic: Cell<Traffic>,
}

impl<'p> PartStore<'p> {
    /// The store must have columns.
    pub fn new(
        (own, layout, part): (&'p EngineStore, &'p Arc<Layout>, usize),
        arena: &'p Arena,
    ) -> Self {
        let view = &own.lent().view.parts()[0];
        let mut outlines = layout
            .sites
            .iter()
            .filter_map(|it| it.outline.universal.as_ref());
        let mut universal = outlines.next().cloned().unwrap_or_default();
        outlines.for_each(|other| universal.retain(|it| other.contains(it)));
        let knows_all = layout.sites.len() == layout.parts;
        let universal = universal.iter().filter(|_| knows_all);
        Self {
            universal: universal
                .map(|it| own.handles.borrow_mut().token(it))
                .collect(),
            unchecked: match layout.parts {
                1 => view.clone(),
                _ => view.with_all_ends(),
            },
            own,
            view,
            layout,
            part,
            arena: Cell::new(arena),
            foreign: RefCell::default(),
            existence: RefCell::default(),
            guesses: RefCell::default(),
            mirroring: RefCell::default(),
            reads: RefCell::default(),
            estimates: RefCell::default(),
            failure: RefCell::default(),
            traffic: Cell::default(),
        }
    }

    /// The planner gets these estimates, one after another.
    pub fn begin(&mut self, estimates: Vec<u64>, lists_reads: bool) {
        *self.estimates.get_mut() = estimates.into_iter();
        *self.reads.get_mut() = Reads::new(lists_reads);
    }

    pub fn link(&self) -> &Link {
        &self.own.link
    }

    pub fn unfit(&self) -> Error {
        self.own.unfit()
    }

    /// Fails if a read has failed, or the statement is over.
    pub fn check(&self) -> Result<()> {
        self.or_failure(())
            .and_then(|()| self.link().check_interrupt())
    }

    /// An answer that rests on reads in batches.
    #[inline]
    fn or_failure<T>(&self, answer: T) -> Result<T> {
        self.failure.borrow().clone().map_or(Ok(answer), Err)
    }

    /// Keeps the error of a read that cannot return one.
    fn succeeds(&self, read: impl FnOnce() -> Result<()>) -> bool {
        if self.failure.borrow().is_none()
            && let Err(error) = read()
        {
            self.failure.replace(Some(error));
        }
        self.failure.borrow().is_none()
    }

    /// What it holds of other parts.
    pub fn bytes(&self) -> usize {
        self.foreign.borrow().bytes()
    }

    pub fn cache_bytes_max(&self) -> usize {
        self.own.memory.cache_bytes_max()
    }

    fn keep(&self, foreign: &mut Foreign<'p>, bytes: Vec<u8>) -> &'p [u8] {
        foreign.kept_bytes += bytes.len();
        &self.grow_arena(bytes, None).bytes
    }

    fn grow_arena(&self, bytes: Vec<u8>, mirror: Option<Arc<Mirror>>) -> &'p Arena {
        let next = OnceCell::new();
        let last: &'p Arena = (self.arena.get().next).get_or_init(|| {
            Box::new(Arena {
                bytes,
                mirror,
                next,
            })
        });
        self.arena.set(last);
        last
    }

    /// A graph of one part, or a scope, has no node elsewhere.
    #[inline]
    fn is_alone(&self) -> bool {
        self.layout.parts == 1
    }

    /// For the handle of a node, or [`NO_HANDLE`].
    #[inline]
    fn is_foreign(&self, node: u32) -> bool {
        node >= self.view.stored_nodes() && node != NO_HANDLE && !self.view.shows(node)
    }

    #[inline]
    fn is_foreign_edge(&self, edge: u32) -> bool {
        edge >= self.view.edge_end() && edge != NO_HANDLE
    }

    fn other_parts(&self) -> impl Iterator<Item = usize> + use<> {
        let own = self.part;
        (0..self.layout.parts).filter(move |it| *it != own)
    }

    fn part_of(&self, slot: HashSlot) -> Option<usize> {
        let sites = &self.layout.sites;
        let after = sites.partition_point(|it| it.place.slots.start <= slot.0);
        let site = &sites[after.checked_sub(1)?];
        site.place.slots.contains(slot).then_some(site.part)
    }

    fn texts(&self, tokens: &[Token]) -> Vec<String> {
        self.own.handles.borrow().names(tokens)
    }

    fn names(&self, tokens: &[Token]) -> Vec<Name> {
        self.own.names_in(self.own.lent(), tokens).clone()
    }

    fn token_of(&self, name: Name) -> Token {
        self.own.handles.borrow_mut().token_of((0, name))
    }

    /// The labels that some node may lack.
    fn tested(&self, labels: &[Token]) -> Vec<Token> {
        let tested = labels.iter().filter(|it| !self.universal.contains(it));
        tested.copied().collect()
    }

    #[inline]
    pub fn hash(&self, node: u32) -> MemoryHash {
        match node < self.view.vertex_end() {
            true => self.view.hash(node),
            false => self.hash_in(&self.foreign.borrow(), node),
        }
    }

    #[inline]
    fn hash_in(&self, foreign: &Foreign<'_>, node: u32) -> MemoryHash {
        match node.checked_sub(self.view.vertex_end()) {
            Some(number) => foreign.nodes[number as usize].hash,
            None => self.view.hash(node),
        }
    }

    /// Of an own node.
    pub fn stored_id(&self, node: u32) -> String {
        let snapshot = self.own.snapshot();
        let id = (snapshot.parts[0].view()).and_then(|it| it.id(self.view.hash(node)));
        id.map(|it| it.as_str().to_owned()).unwrap_or_default()
    }

    /// The next own nodes of a lookup behind `after`, and where to go on if there may be more.
    pub fn scan(
        &self,
        lookup: &Lookup,
        after: Option<MemoryHash>,
        is_wide: bool,
    ) -> Result<(Vec<u32>, Option<MemoryHash>)> {
        if is_wide {
            return self.own.column_page(lookup, after);
        }
        let found = self.own.page(lookup, after, usize::MAX)?.0.into_iter();
        let nodes = self.view.nodes_of(&Vec::from_iter(found.map(|it| it.0)));
        let nodes: Option<_> = nodes.into_iter().collect();
        Ok((nodes.ok_or_else(|| self.unfit())?, None))
    }

    /// The nodes that an edge leaves and reaches.
    fn ends_of(&self, edge: u32) -> [u32; 2] {
        match edge.checked_sub(self.view.edge_end()) {
            Some(number) => self.foreign.borrow().edges[number as usize].ends,
            None => [Heading::In, Heading::Out].map(|it| self.view.other_end(edge, it)),
        }
    }

    fn kind_of(&self, edge: u32) -> Token {
        match edge.checked_sub(self.view.edge_end()) {
            Some(number) => self.foreign.borrow().edges[number as usize].kind,
            None => self.token_of(self.view.kind(edge)),
        }
    }
}

impl Entities for PartStore<'_> {
    fn place(&self, node: NodeId) -> (usize, MemoryHash) {
        let (node, foreign) = (node.0 as u32, &mut *self.foreign.borrow_mut());
        if !self.is_foreign(node) {
            return (self.part, self.view.hash(node));
        }
        let number = self.number_of(foreign, node);
        (
            foreign.nodes[number].part.into(),
            foreign.nodes[number].hash,
        )
    }

    fn node(&self, part: usize, hash: MemoryHash) -> Option<NodeId> {
        let node = match part == self.part {
            true => self.view.node(hash)?,
            false => {
                let foreign = &mut *self.foreign.borrow_mut();
                self.meet(foreign, (part, hash), self.view.vertex(hash), Some(true))
            }
        };
        Some(NodeId(node.into()))
    }

    fn describe(&self, relationship: RelationshipId) -> Option<([NodeId; 2], Relation)> {
        let edge = relationship.0 as u32;
        let key = self.key_of(&self.foreign.borrow(), edge)?;
        Some((self.ends_of(edge).map(|it| NodeId(it.into())), key.relation))
    }

    fn relationship(&self, ends: [NodeId; 2], relation: &Relation) -> Option<RelationshipId> {
        let ends = ends.map(|it| it.0 as u32);
        let edge = match self.is_foreign(ends[0]) {
            true => {
                let relation = self.relation_tokens(relation);
                self.meet_edge(&mut self.foreign.borrow_mut(), ends, relation)
            }
            false => self.view.find_edge(&engram_core::types::EdgeKey {
                from: self.hash(ends[0]),
                to: self.hash(ends[1]),
                relation: relation.clone(),
            })?,
        };
        Some(RelationshipId(edge.into()))
    }
}
