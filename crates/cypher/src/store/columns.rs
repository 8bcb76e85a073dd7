//! The reads of a store that keeps its graph in columns. Each covers a batch of rows.

use engram_types::value::Cell;

use super::{Direction, Token};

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

/// Which relationships to follow, as in [`Store::relationships`](super::Store::relationships).
#[derive(Clone, Copy)]
pub struct Way<'a> {
    pub direction: Direction,
    pub types: &'a [Token],
}

/// Answers as the [`Store`](super::Store) does that lends it. All handles of that store are below [`NO_HANDLE`].
pub trait Columns {
    fn node_cells(&self, nodes: &[u32], key: Token) -> Vec<Cell<'_>>;

    fn relationship_cells(&self, relationships: &[u32], key: Token) -> Vec<Cell<'_>>;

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
}
