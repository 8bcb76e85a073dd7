//! The operators of a plan.
//!
//! A plan is a list: each operator takes the rows of the one before it, and the first takes one row, the current one.

use std::ops::{Bound, Range};
use std::sync::{Arc, OnceLock};

use super::expression::{Expr, Name, Slot, Subquery};
use crate::error::Result;
use crate::functions::Aggregation;
use crate::store::{Direction, Relevant, Test, Token};
use crate::syntax::ast::{Bounds, Listing, OnError};
use crate::value::{Value, operators};

pub(crate) type Plan = Vec<Operator>;

pub(crate) struct Operator {
    pub op: Op,
    /// Its place among the row counts of `PROFILE`.
    pub number: usize,
    /// The slots that its plan has taken up to here.
    pub slots: Range<Slot>,
    pub estimated_rows: f64,
    /// Empty unless the plan is shown.
    pub details: String,
    /// The subqueries in its expressions.
    pub subqueries: Vec<Arc<Subquery>>,
    pub(super) outputs: OnceLock<Vec<Slot>>,
}

impl Operator {
    pub fn is_prefetch(&self) -> bool {
        matches!(self.op, Op::Prefetch(_))
    }

    /// The plan of an optional match, if it can take many rows at once.
    pub fn joint_plan(&self) -> Option<&[Operator]> {
        match &self.op {
            Op::Optional(plan, _) if plan.iter().all(|it| it.op.is_pattern_step()) => Some(plan),
            _ => None,
        }
    }
}

pub(crate) enum Op {
    Scan(Scan),
    Lookup(Lookup),
    Ends(Ends),
    /// Counts all nodes, or those with a label, as the single row of an aggregation.
    CountNodes(Option<Token>, Slot),
    /// From a node with many relationships, it finds the other end by the scan if that yields fewer nodes.
    Expand(Hop, Option<Box<Scan>>),
    VariableExpand(VariableExpand),
    Shortest(Box<Shortest>),
    Repeat(Box<Repeat>),
    Select(Box<Select>),
    Path(PathParts),
    HashJoin(Box<HashJoin>),
    NeighborJoin(Box<NeighborJoin>),
    Prefetch(Prefetch),
    LookAhead(LookAhead),
    Filter(Vec<Expr>),
    Project(Vec<(Slot, Expr)>),
    Unwind(Expr, Slot),
    LoadCsv(Box<LoadCsv>),
    Distinct(Vec<Slot>),
    Aggregate(Aggregate),
    Count(Count),
    Sort(Box<Sort>),
    Slice(Window),
    /// Reads all rows before it passes any on, and keeps these slots of each.
    Eager(Vec<Slot>),
    /// Runs the plan for each row. If it has no rows, the slots become null.
    Optional(Plan, Vec<Slot>),
    /// Runs the plan for each row, and passes on the plan's rows.
    Apply(Plan),
    /// Runs the plan for each row, and passes on that row.
    Run(Plan),
    /// Runs each plan in turn, for each row.
    Union(Vec<Plan>),
    Batches(Box<Batches>),
    Call(Call),
    Show(Listing, Vec<(&'static str, Slot)>),
    Create(Vec<Creation>),
    Merge(Box<Merge>),
    Update(Vec<Update>),
    Delete {
        detach: bool,
        targets: Vec<Expr>,
    },
}

impl Op {
    /// The plan that a subquery, an `OPTIONAL MATCH` or a `FOREACH` runs for each row.
    pub fn plan_for_each_row(&self) -> Option<&[Operator]> {
        match self {
            Self::Optional(plan, _) | Self::Apply(plan) | Self::Run(plan) => Some(plan),
            _ => None,
        }
    }

    /// Whether a pattern without a scan may consist of such operators alone.
    pub fn is_pattern_step(&self) -> bool {
        matches!(
            self,
            Self::Expand(..) | Self::VariableExpand(_) | Self::Filter(_) | Self::Prefetch(_)
        )
    }

    /// What a sort or an aggregation evaluates for each incoming row.
    pub fn operands(&self) -> Vec<&Expr> {
        match self {
            Self::Sort(sort) => sort.keys.iter().map(|it| &it.0).collect(),
            Self::Count(count) => count.keys.iter().map(|it| &it.1).collect(),
            Self::Aggregate(it) => {
                let arguments = it.calls.iter().flat_map(|it| &it.arguments);
                it.keys.iter().map(|it| &it.1).chain(arguments).collect()
            }
            _ => Vec::new(),
        }
    }
}

/// Yields the candidates of a selection. A filter after it checks them.
pub(crate) struct Scan {
    pub slot: Slot,
    pub labels: Vec<Name>,
    pub seeks: Vec<Seek>,
    /// Only without labels and seeks.
    pub relevant: Option<Relevant>,
    /// A value of the node, and the value of the row that the filter demands of it. Only if the selection is the same
    /// for all rows.
    pub key: Option<Box<[Expr; 2]>>,
}

#[derive(Clone)]
pub(crate) struct Seek {
    pub key: Token,
    pub relation: Relation,
    pub value: Expr,
}

/// How a property relates to a value.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Relation {
    Equals,
    In,
    Less,
    LessOrEqual,
    Greater,
    GreaterOrEqual,
    StartsWith,
    IsNotNull,
    /// The value lists a point and a distance.
    Near,
    /// The value lists two corners.
    InBox,
}

impl Relation {
    pub fn is_equality(self) -> bool {
        matches!(self, Self::Equals | Self::In)
    }

    /// The store's test for this relation to `value`; none if no property can pass it.
    pub fn test(self, value: Value) -> Result<Option<Test>> {
        use Bound::{Excluded, Included, Unbounded};
        Ok(Some(match self {
            Self::IsNotNull => Test::IsNotNull,
            _ if value.is_null() || value.holds_entity() && self == Self::Equals => {
                return Ok(None);
            }
            Self::Equals => Test::Equals(value),
            Self::In => Test::In(
                members(&value)?
                    .filter(|it| !it.holds_entity())
                    .cloned()
                    .collect(),
            ),
            Self::Less => Test::Range(Unbounded, Excluded(value)),
            Self::LessOrEqual => Test::Range(Unbounded, Included(value)),
            Self::Greater => Test::Range(Excluded(value), Unbounded),
            Self::GreaterOrEqual => Test::Range(Included(value), Unbounded),
            Self::StartsWith => match value {
                Value::String(prefix) => Test::StartsWith(prefix),
                _ => return Ok(None),
            },
            Self::Near | Self::InBox => match (self, value.as_list().map(|it| &it[..])) {
                (Self::InBox, Some([Value::Point(lower), Value::Point(upper)])) => {
                    Test::InCells(lower.keys_up_to(upper))
                }
                (Self::Near, Some([Value::Point(centre), distance]))
                    if let Some(distance) = distance.as_number() =>
                {
                    Test::InCells(centre.keys_near(distance))
                }
                // The filter reports what is wrong with the operands.
                _ => Test::IsNotNull,
            },
        }))
    }
}

/// The values that `IN` can find in its right operand.
pub(crate) fn members(list: &Value) -> Result<impl Iterator<Item = &Value>> {
    if list.as_list().is_none() {
        operators::is_in(&Value::Null, list)?;
    }
    Ok(list
        .as_list()
        .into_iter()
        .flatten()
        .filter(|it| !it.is_null()))
}

/// Yields the candidates for one value, for each of a list, or for a range of a relationship's property.
pub(crate) struct Lookup {
    pub slot: Slot,
    pub by: LookupKey,
    pub relation: Relation,
    pub value: Expr,
    /// The other end of a range.
    pub bound: Option<(Relation, Expr)>,
}

#[derive(Clone, Copy)]
pub(crate) enum LookupKey {
    Node,
    NodeElementId,
    NodeId,
    Relationship,
    RelationshipElementId,
    RelationshipId,
    RelationshipProperty { kind: Token, key: Token },
}

/// Where a node that an operator reaches goes.
#[derive(Clone, Copy)]
pub(crate) enum Target {
    Bind(Slot),
    /// The row passes only if the slot holds that node.
    Check(Slot),
}

/// Finds the nodes at a known relationship.
pub(crate) struct Ends {
    pub relationship: Slot,
    pub left: Target,
    pub right: Target,
    pub direction: Direction,
    pub types: Vec<Token>,
    /// As in [`Hop`].
    pub distinct_from: Vec<Slot>,
}

/// What every kind of expansion has.
pub(crate) struct Hop {
    pub from: Slot,
    pub to: Target,
    /// Takes the relationship, or the list of them from left to right.
    pub slot: Slot,
    pub direction: Direction,
    pub types: Vec<Token>,
    /// Whether `from` is the right end of the pattern.
    pub reversed: bool,
    /// Slots with the relationships that the same `MATCH` has used.
    pub distinct_from: Vec<Slot>,
    /// For one relationship between known nodes: the properties that the filter after it equates with these values.
    pub properties: Vec<(Token, Expr)>,
}

impl Hop {
    /// The slots that it fills, without that of the relationships if nothing reads it.
    pub fn filled_slots(&self, is_read: &[bool]) -> impl Iterator<Item = Slot> + use<> {
        let node = match self.to {
            Target::Bind(slot) => Some(slot),
            Target::Check(_) => None,
        };
        (is_read[self.slot].then_some(self.slot).into_iter()).chain(node)
    }
}

/// Conditions on each step of a path, which read the step from two slots.
#[derive(Clone)]
pub(crate) struct StepFilter {
    pub relationship: Slot,
    pub on_relationship: Vec<Expr>,
    pub node: Slot,
    pub on_node: Vec<Expr>,
}

pub(crate) struct VariableExpand {
    pub hop: Hop,
    pub bounds: Bounds,
    pub filter: StepFilter,
    /// Whether the statement's result is the same if an end is reached once rather than once for each path.
    pub ignores_duplicates: bool,
}

impl VariableExpand {
    /// Whether a breadth-first search for the ends can replace the enumeration of paths.
    pub fn is_search(&self, is_read: &[bool]) -> bool {
        // For one length above 1, the search would list nearly the same paths.
        let Bounds { min, max } = self.bounds;
        self.ignores_duplicates && (min <= 1 || max != Some(min)) && !is_read[self.hop.slot]
    }
}

pub(crate) struct Shortest {
    pub hop: Hop,
    pub bounds: Bounds,
    pub filter: StepFilter,
    pub all: bool,
    /// Builds the path and tests it. Only paths that pass count.
    pub check: Plan,
    pub has_conditions: bool,
    /// Whether equal ends are an error unless the empty path is allowed, as with `shortestPath(..)`.
    pub refuses_cycles: bool,
}

/// A quantified path pattern.
pub(crate) struct Repeat {
    pub hop: Hop,
    pub bounds: Bounds,
    /// Yields each repetition that leads from the node in `entry` to one in `exit`.
    pub body: Plan,
    pub entry: Slot,
    pub exit: Slot,
    /// The relationships of one repetition, from left to right.
    pub relationships: Vec<Slot>,
    /// Each variable's slot in the body, and the slot of its list.
    pub variables: Vec<(Slot, Slot)>,
}

/// Finds the shortest matches of a whole path pattern from one node.
pub(crate) struct Select {
    /// In the order of the search, which starts at the `from` of the first.
    pub segments: Vec<Segment>,
    pub start: Slot,
    pub path: PathParts,
    /// What a whole path must satisfy to count.
    pub conditions: Vec<Expr>,
    /// For each end, the paths that are wanted, or with `groups` the lengths.
    pub count: u64,
    pub groups: bool,
}

/// A link of a path pattern, and the node after it.
pub(crate) struct Segment {
    pub repeat: Repeat,
    /// Whether its slot takes one relationship, and not a list.
    pub is_single: bool,
    pub on_node: Vec<Expr>,
}

pub(crate) struct LoadCsv {
    pub url: Expr,
    pub slot: Slot,
    pub with_headers: bool,
    pub delimiter: Option<char>,
    pub encoding: Option<&'static engram_encoding::text::Encoding>,
    pub origin: CsvOrigin,
}

/// The slots that say where a row of `LOAD CSV` comes from.
#[derive(Clone, Copy)]
pub(crate) struct CsvOrigin {
    pub file: Slot,
    pub line: Slot,
}

#[derive(Clone)]
pub(crate) struct PathParts {
    pub slot: Slot,
    pub start: Slot,
    /// A relationship or a list of them, and the node after it.
    pub steps: Vec<(Slot, Slot)>,
}

/// Runs `build` once, and joins each row with those of its rows that have an equivalent key.
pub(crate) struct HashJoin {
    pub build: Plan,
    pub saved: Vec<Slot>,
    pub build_keys: Vec<Expr>,
    pub probe_keys: Vec<Expr>,
}

/// Runs `build` once for each value of `inputs`, and joins each row with those of its rows that `from` leads to.
pub(crate) struct NeighborJoin {
    pub build: Plan,
    pub inputs: Vec<Slot>,
    pub saved: Vec<Slot>,
    pub from: Slot,
    /// Holds the node at which `hop` ends. Without a hop, `build` has followed it backwards, and this must equal `from`.
    pub key: Slot,
    pub hop: Option<Hop>,
}

/// Gathers rows, and tells the store what will be read for them.
#[derive(Clone)]
pub(crate) struct Prefetch {
    pub node: Slot,
    /// The relationships to fetch; without them, the node itself.
    pub relationships: Option<(Direction, Vec<Token>)>,
    /// Holds the only other end that is wanted of the relationships.
    pub other: Option<Slot>,
    pub saved: Vec<Slot>,
}

/// Gathers rows, and tells the store what the next operator will look up for them.
pub(crate) struct LookAhead {
    pub lookups: Vec<super::look_ahead::RowLookup>,
    pub saved: Vec<Slot>,
}

pub(crate) struct Aggregate {
    pub keys: Vec<(Slot, Expr)>,
    pub calls: Vec<AggregateCall>,
}

pub(crate) struct AggregateCall {
    pub slot: Slot,
    pub aggregation: Aggregation,
    pub distinct: bool,
    pub arguments: Vec<Expr>,
}

/// An aggregation that only counts rows. Each incoming row stands for the product of its branches' matches.
pub(crate) struct Count {
    pub keys: Vec<(Slot, Expr)>,
    pub branches: Vec<Branch>,
    /// Each takes the count.
    pub slots: Vec<Slot>,
}

/// A tree of expansions whose nodes and relationships nothing else reads.
pub(crate) struct Branch {
    /// That of the operator that it replaces.
    pub number: usize,
    pub from: Slot,
    pub direction: Direction,
    pub types: Vec<Token>,
    /// Those of the node that it reaches.
    pub labels: Vec<Token>,
    pub is_optional: bool,
    /// As in [`Hop`].
    pub distinct_from: Vec<Slot>,
    /// Slots with nodes that it must not reach.
    pub other_than: Vec<Slot>,
    /// Nor may it reach a node that one of these does.
    pub unless: Vec<Branch>,
    /// Whether a degree tells too little, because the row rules out some of its matches or those of another branch.
    pub is_listed: bool,
    /// Those that start at the node that it reaches.
    pub branches: Vec<Branch>,
}

impl Branch {
    /// Whether the row rules out some of its matches. It then starts at a node of the row.
    pub fn reads_row(&self) -> bool {
        self.is_listed || !self.distinct_from.is_empty()
    }
}

pub(crate) struct Window {
    pub skip: Option<Expr>,
    pub limit: Option<Expr>,
}

pub(crate) struct Sort {
    /// Each key, and whether it descends.
    pub keys: Vec<(Expr, bool)>,
    pub saved: Vec<Slot>,
    pub window: Window,
}

/// `CALL { .. } IN TRANSACTIONS`
pub(crate) struct Batches {
    pub body: Plan,
    pub rows: Option<Expr>,
    /// The slots of an incoming row, and those of a row that the operator passes on.
    pub inputs: Vec<Slot>,
    pub saved: Vec<Slot>,
    pub on_error: OnError,
    pub status: Option<Slot>,
    /// Whether it passes rows on after each batch, and not after the last. No later operator then reads the graph.
    pub streams: bool,
}

pub(crate) struct Call {
    pub name: String,
    pub arguments: Vec<Expr>,
    /// The position of a column, and its slot.
    pub outputs: Vec<(usize, Slot)>,
}

pub(crate) enum Creation {
    Node {
        slot: Slot,
        labels: Vec<Name>,
        properties: Properties,
    },
    Relationship {
        slot: Slot,
        start: Slot,
        kind: Name,
        end: Slot,
        properties: Properties,
    },
    Path(PathParts),
}

pub(crate) enum Properties {
    Entries(Vec<(Token, Expr)>),
    Map(Expr),
}

pub(crate) struct Merge {
    pub search: Plan,
    /// The slots that `search` and `create` both fill.
    pub slots: Vec<Slot>,
    pub create: Vec<Creation>,
    pub on_create: Vec<Update>,
    pub on_match: Vec<Update>,
}

/// An item of `SET` or `REMOVE`, and the expression for its node or relationship.
pub(crate) struct Update {
    pub target: Expr,
    pub change: Change,
}

pub(crate) enum Change {
    /// All keys and values are evaluated before any is written.
    Properties(Vec<(Name, Expr)>),
    Replace(Expr),
    Extend(Expr),
    AddLabels(Vec<Name>),
    RemoveLabels(Vec<Name>),
}
