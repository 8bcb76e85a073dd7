//! The reads of a store that keeps its graph in columns. Each covers a batch of rows.

use engram_types::value::Cell;

use super::{Direction, Neighbor, Store, Token};
use crate::error::Result;
use crate::transaction::narrow;

/// Stands for null in a batch of handles. It has no labels, properties or relationships.
pub const NO_HANDLE: u32 = u32::MAX;

/// The relationships of a batch of nodes. The three lists have the same length.
#[derive(Default)]
pub struct Expansion {
    /// The position in the batch of the node that the relationship was found at.
    pub origins: Vec<u32>,
    pub relationships: Vec<u32>,
    /// The other ends.
    pub nodes: Vec<u32>,
}

impl Expansion {
    fn lists(&mut self) -> [&mut Vec<u32>; 3] {
        [&mut self.origins, &mut self.relationships, &mut self.nodes]
    }

    pub(crate) fn truncate(&mut self, len: usize) {
        self.lists().into_iter().for_each(|it| it.truncate(len));
    }

    pub(crate) fn append(&mut self, origin: usize, neighbors: &[Neighbor]) {
        self.relationships
            .extend(neighbors.iter().map(|it| narrow(it.relationship.0)));
        self.nodes
            .extend(neighbors.iter().map(|it| narrow(it.node.0)));
        self.origins.resize(self.nodes.len(), origin as u32);
    }

    /// Removes some of the relationships from `start` on. `is_removed` gets the origin and the relationship.
    pub(crate) fn remove(&mut self, start: usize, mut is_removed: impl FnMut(u32, u32) -> bool) {
        let mut kept = start;
        for at in start..self.nodes.len() {
            if !is_removed(self.origins[at], self.relationships[at]) {
                self.lists().into_iter().for_each(|it| it[kept] = it[at]);
                kept += 1;
            }
        }
        self.truncate(kept);
    }
}

/// What a thread gets for one piece of a scan.
pub struct Piece<'a> {
    pub number: usize,
    /// Has the snapshot, the handles and the tokens of the store that shares the scan, and has columns.
    pub store: &'a dyn Store,
    pub interrupt: &'a dyn Fn() -> Result<()>,
}

/// Which relationships to follow, as in [`Store::relationships`].
#[derive(Clone, Copy)]
pub struct Way<'a> {
    pub direction: Direction,
    pub types: &'a [Token],
}

/// Answers as the [`Store`] does that lends it.
pub trait Columns {
    fn node_cells(&self, nodes: &[u32], key: Token) -> Vec<Cell<'_>>;

    fn relationship_cells(&self, relationships: &[u32], key: Token) -> Vec<Cell<'_>>;

    /// Shows `visit` the embedding of each node that has one, with its position. `None` if `visit` gives up, or if the
    /// key does not name the embedding on all of them.
    fn embeddings(
        &self,
        nodes: &[u32],
        key: Token,
        visit: &mut dyn FnMut(usize, &[f32]) -> Option<()>,
    ) -> Option<()>;

    /// The type of each relationship. `None` if one is not in the store.
    fn types(&self, relationships: &[u32]) -> Option<Vec<Token>>;

    /// The node that each relationship leads to in one direction. `None` for both, or if one is not in the store.
    fn far_ends(&self, relationships: &[u32], direction: Direction) -> Option<Vec<u32>>;

    /// A number for each node. Nodes with the same number have the same labels. `None` if one is not in the store.
    fn label_sets(&self, nodes: &[u32]) -> Option<Vec<usize>>;

    fn have_label(&self, nodes: &[u32], label: Token) -> Vec<bool>;

    /// Expands `nodes[first..]` until it has found `enough`. Returns the position of the first node that is left.
    fn expand(
        &self,
        nodes: &[u32],
        first: usize,
        way: Way<'_>,
        enough: usize,
        found: &mut Expansion,
    ) -> usize;

    /// As [`Self::expand`], but only from each of the first nodes to the one at the same position among the second.
    fn expand_into(
        &self,
        nodes: [&[u32]; 2],
        first: usize,
        way: Way<'_>,
        enough: usize,
        found: &mut Expansion,
    ) -> usize;

    /// For each node, how many relationships lead to nodes with all of `labels`. `None` if they must be visited for that.
    fn degrees(&self, nodes: &[u32], way: Way<'_>, labels: &[Token]) -> Option<Vec<u32>>;

    /// How many relationships have one of these types, if that is known and every node has all of `labels`.
    fn count_relationships(&self, types: &[Token], labels: &[Token]) -> Option<u64>;

    /// For each node, at least the number of its relationships. This is not a read.
    fn degree_bounds(&self, nodes: &[u32], way: Way<'_>) -> Vec<u32>;

    /// About `count` nodes with these labels, in the order of a scan, that `ORDER BY` puts strictly before all others.
    /// `order` is a key, and whether it descends. `None` if a scan has to tell, as it does for a large `count`.
    fn first_nodes(&self, labels: &[Token], order: (Token, bool), count: usize)
    -> Option<Vec<u32>>;

    /// How many nodes have these labels, if one scan of them may replace lookups by these keys. That scan has the order
    /// of the lookups, and conflicts with no further write. This is not a read.
    fn count_for_join(&self, labels: &[Token], keys: &[Token]) -> Option<usize>;

    /// How many threads [`Self::share`] would use now. It may be called only if they are several.
    fn threads(&self) -> usize;

    /// Calls `work` once for each number below `pieces`, in any order and on any threads.
    fn share(&self, pieces: usize, work: &(dyn Fn(Piece<'_>) + Sync));
}
