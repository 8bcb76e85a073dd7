//! Runs fragments of a plan where the data is (ADR 0065).
//!
//! The store of a statement lends [`Partitions`]. It carries a [`Job`] to each partition, whose [`Part`] plans the same
//! statement again and runs one fragment on its own seeds. The records of all parts return in the order of their seeds.

use super::{Direction, Expansion, Selection, Token, Way};
use crate::error::Result;
use crate::value::{Map, Value};

/// A graph of which other nodes hold a part.
pub trait Partitions {
    /// Calls `planner` until it has run on true estimates. A first call only collects the questions, so that they take
    /// one round. The parts repeat the last call with the same estimates.
    fn plan(&self, planner: &mut dyn FnMut() -> Result<()>) -> Result<()>;

    /// `None` if the statement has to run the fragment itself.
    fn start(&self, job: &Job<'_>, start: &Start<'_>) -> Result<Option<Box<dyn Records + '_>>>;

    /// For `PROFILE`: counts the statement's traffic, which costs some time.
    fn count_traffic(&self);

    /// What it has counted so far.
    fn traffic(&self) -> Traffic;
}

/// One fragment of a statement, for some of its input rows.
pub struct Job<'j> {
    pub text: &'j str,
    pub parameters: &'j Map,
    pub now_unix_nanos: i128,
    pub task: Task,
    /// The values that the fragment reads of each row, one row after another.
    pub inputs: &'j [Value],
    pub rows: usize,
    pub writes: bool,
    /// Whether the fragment may read more than the properties of its seeds.
    pub leaves_part: bool,
    /// The records that the first page should have, if the statement may stop early.
    pub records_wanted: Option<usize>,
}

/// Whether an input of a [`Job`] is the very list or map of the row before. It then travels once, and stays one value, so
/// that the part hashes it once.
pub fn is_repeat(last: &Value, value: &Value) -> bool {
    matches!(value, Value::List(_) | Value::Map(_)) && crate::execute::is_same(last, value)
}

#[derive(Clone, Copy)]
pub struct Task {
    /// A part whose plan has another fingerprint refuses the task.
    pub fingerprint: u64,
    pub fragment: usize,
    pub form: Form,
}

/// What a record is.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Form {
    /// The slots that later operators read, for each row.
    Rows,
    /// The operands of the sort or aggregation that follows, for each row.
    Operands,
    /// The same for so many first rows of a sort.
    First(usize),
    /// A group of the operator that follows, with its partial aggregates.
    Groups,
}

impl Form {
    /// Whether a page may end between two records of one seed.
    pub fn has_all_rows(self) -> bool {
        matches!(self, Self::Rows | Self::Operands)
    }
}

/// The seeds of a fragment. Each belongs to one part.
pub enum Start<'s> {
    /// The nodes of a scan, for the only input row.
    Scan(Selection),
    /// Each input row, in the part of the node in this column.
    Node(usize),
    /// The relationships of the node in this column, each in the part that stores it.
    Edges(usize, Way<'s>),
}

pub trait Records {
    /// Replaces `record` with the next one.
    fn next(&mut self, record: &mut Vec<Value>) -> Result<Next>;

    /// Under `PROFILE`, the rows of each operator by its number.
    fn row_counts(&self) -> &[u64];
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Next {
    /// With the position of its input row.
    Record(usize),
    End,
    /// A part could not go on, perhaps because a row fails. Only the statement's own executor raises errors.
    Declined,
}

#[derive(Clone, Copy, Default)]
pub struct Traffic {
    /// Exchanges of messages that had to follow one another.
    pub rounds: u64,
    pub bytes: u64,
}

/// One partition while it fills a page of records. Its [`Store`](super::Store) shows the whole graph.
///
/// An origin names a seed: it is the node of a scan, and otherwise counts the seeds of the page.
pub trait Part {
    /// Replaces `seeds` with the next ones, or with none at the end of the page. `origins` gets their input rows. The
    /// executor holds `used_bytes` so far.
    fn next_seeds(&self, used_bytes: usize, seeds: &mut Expansion) -> Result<()>;

    /// Sorts as the records must come.
    fn sort_key(&self, origin: u32) -> Vec<u8>;

    /// Appends a record, unless an earlier page had it. Returns whether the page has room for more.
    fn emit(&self, origin: Option<u32>, record: &[Value]) -> Result<bool>;

    /// Whether [`Self::fetch`] might have to ask another part.
    fn lacks(&self, nodes: &[u32], wants: &Wants, reach: Reach) -> bool;

    /// Gets from other parts what is about to be read, for many nodes at once.
    fn fetch(&self, nodes: &[u32], wants: &Wants, reach: Reach) -> Result<()>;

    /// The same for the relationships between each of the first nodes and the one at its position among the second.
    fn fetch_between(&self, nodes: [&[u32]; 2], hop: &WantedHop) -> Result<()>;

    /// From now until [`Self::fetch_guessed`], a read that needs another part gets a guess instead.
    fn start_guessing(&self);

    /// Gets all that was guessed in one round, unless it is very much.
    fn fetch_guessed(&self) -> Result<()>;

    /// How many reads have needed another part so far, guessed or not.
    fn misses(&self) -> usize;

    /// How many different things the next [`Self::fetch_guessed`] would get.
    fn guesses(&self) -> usize;
}

/// What a fragment reads of the nodes in one slot.
#[derive(Clone, Default)]
pub struct Wants {
    pub labels: Vec<Token>,
    pub keys: Vec<Token>,
    pub hops: Vec<WantedHop>,
}

#[derive(Clone)]
pub struct WantedHop {
    pub direction: Direction,
    pub types: Vec<Token>,
    /// The properties of the relationships.
    pub keys: Vec<Token>,
    /// Whether it only counts the relationships that lead to nodes with the labels of `far`.
    pub is_counted: bool,
    pub far: Wants,
}

impl WantedHop {
    pub fn way(&self) -> Way<'_> {
        Way {
            direction: self.direction,
            types: &self.types,
        }
    }
}

/// How much of some [`Wants`] is needed now.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Reach {
    /// The labels and keys. The lists of the hops may come along, which saves the next round.
    Nodes,
    /// The hops too, and whether their far ends exist.
    Hop,
    /// All, because a count follows its branches without a prefetch between them.
    All,
}
