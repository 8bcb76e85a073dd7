//! The clauses of a query.

use super::{Expr, Label, Name, PathPattern, Query, Span};
use crate::schema::DefinitionKind;

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Clause {
    pub kind: ClauseKind,
    pub span: Span,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum ClauseKind {
    Match(Box<Match>),
    Unwind(Box<Unwind>),
    LoadCsv(Box<LoadCsv>),
    With(Box<Projection>),
    Return(Box<Projection>),
    /// Ends a query without a result.
    Finish,
    Create(Vec<PathPattern>),
    Merge(Box<Merge>),
    Set(Vec<SetItem>),
    Remove(Vec<RemoveItem>),
    Delete {
        detach: bool,
        targets: Vec<Expr>,
    },
    Foreach(Box<Foreach>),
    Call(Box<ProcedureCall>),
    Subquery(Box<Subquery>),
    /// Only ever the first clause of a statement; a `RETURN` may follow it.
    Show(Box<Show>),
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Match {
    pub optional: bool,
    pub patterns: Vec<PathPattern>,
    pub predicate: Option<Expr>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Unwind {
    pub list: Expr,
    pub variable: Name,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct LoadCsv {
    pub with_headers: bool,
    pub url: Expr,
    pub variable: Name,
    /// `FIELDTERMINATOR`
    pub delimiter: Option<char>,
    /// `ENCODING`
    pub encoding: Option<&'static engram_encoding::text::Encoding>,
}

/// The body of `WITH` or `RETURN`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Projection {
    pub distinct: bool,
    /// `*`: every variable in scope, ordered by name, before the items.
    pub star: bool,
    pub items: Vec<ProjectionItem>,
    pub order: Vec<SortItem>,
    pub skip: Option<Expr>,
    pub limit: Option<Expr>,
    /// The `WHERE` of `WITH`.
    pub predicate: Option<Expr>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct ProjectionItem {
    pub expr: Expr,
    /// The column: the alias, or else the name of a variable, or else the expression's source text.
    pub name: Name,
    pub aliased: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct SortItem {
    pub expr: Expr,
    pub descending: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Merge {
    pub pattern: PathPattern,
    /// The items of each `ON CREATE SET`.
    pub on_create: Vec<Vec<SetItem>>,
    pub on_match: Vec<Vec<SetItem>>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum SetItem {
    /// `target.key = value`, where `key` is a string literal, or `target[key] = value`.
    Property {
        target: Expr,
        key: Expr,
        value: Expr,
    },
    /// `target = value`
    Replace { target: Expr, value: Expr },
    /// `target += value`
    Extend { target: Expr, value: Expr },
    /// `target:A:$(b)`
    Labels { target: Expr, labels: Vec<Label> },
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum RemoveItem {
    /// `target.key`, where `key` is a string literal, or `target[key]`.
    Property {
        target: Expr,
        key: Expr,
    },
    Labels {
        target: Expr,
        labels: Vec<Label>,
    },
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Foreach {
    pub variable: Name,
    pub list: Expr,
    /// Only clauses that write.
    pub clauses: Vec<Clause>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct ProcedureCall {
    pub optional: bool,
    /// With its namespace, as written: `db.labels`.
    pub name: Name,
    /// `None` without parentheses: the arguments are the parameters of the same names.
    pub arguments: Option<Vec<Expr>>,
    pub yields: Option<Yield>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Yield {
    /// `YIELD *`, which has no items.
    pub star: bool,
    pub items: Vec<YieldItem>,
    pub predicate: Option<Expr>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct YieldItem {
    pub column: Name,
    /// The alias, or else the column.
    pub variable: Name,
}

/// `CALL { .. }`
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Subquery {
    pub optional: bool,
    pub imports: Imports,
    pub query: Query,
    pub in_transactions: Option<InTransactions>,
}

/// The outer variables that a subquery sees.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Imports {
    /// `CALL { .. }`: if a part begins with `WITH`, that clause sees the outer variables.
    LeadingWith,
    /// `CALL (*) { .. }`: all, in every clause.
    All,
    /// `CALL (a, b) { .. }`: these, in every clause, also after a `WITH` that omits them.
    Named(Vec<Name>),
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct InTransactions {
    /// `OF n ROWS`
    pub rows: Option<Expr>,
    /// `n CONCURRENT`, an upper bound. Batches run one after another.
    pub concurrency: Option<Expr>,
    pub on_error: OnError,
    /// `REPORT STATUS AS name`
    pub status: Option<Name>,
}

/// What follows a batch that has failed and was rolled back.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum OnError {
    Fail,
    Continue,
    /// The later rows pass without running the subquery.
    Break,
}

/// `SHOW ..`: a source of rows, with one variable for each column of the listing.
///
/// The parser writes what follows as ordinary clauses. `YIELD a AS b ORDER BY b WHERE ..` becomes a
/// `WITH`, and `YIELD` without `RETURN` gains a `RETURN` of the same columns. If no `RETURN`
/// follows, as after `YIELD *` or without `YIELD`, the result has the listing's columns in order.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Show {
    pub listing: Listing,
    /// Whether there is a `YIELD`, which makes the optional columns available.
    pub all_columns: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Listing {
    /// Of one kind, or all.
    Indexes(Option<DefinitionKind>),
    Constraints,
    Procedures,
    Functions,
    Databases,
    Settings,
    CurrentUser,
}
