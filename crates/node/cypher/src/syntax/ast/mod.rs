//! The syntax tree.
//!
//! Chains of operators are flat lists, so the depth of a tree is that of its brackets, which the
//! parser limits. Comparing and hashing ignore spans: `n.a + 1` equals `(n.a+1)` written elsewhere.

mod clause;
mod command;
mod expression;
mod pattern;
mod walk;

use std::hash::{Hash, Hasher};

pub use clause::*;
pub use command::*;
pub use expression::*;
pub use pattern::*;

/// A range of bytes in the text of the statement. All spans compare as equal.
#[derive(Clone, Copy, Debug, Default, Eq)]
pub struct Span {
    pub start: u32,
    pub end: u32,
}

impl Span {
    /// From the start of this span to the end of `last`.
    pub fn to(self, last: Span) -> Span {
        Span {
            start: self.start,
            end: last.end,
        }
    }
}

impl PartialEq for Span {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl Hash for Span {
    fn hash<H: Hasher>(&self, _: &mut H) {}
}

/// A variable or a column, where it is declared.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Name {
    pub text: String,
    pub span: Span,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Statement {
    pub mode: Mode,
    /// `CYPHER batches=off`, with which tests get batches of one row and no columns.
    pub is_row_by_row: bool,
    /// The name after `USE`.
    pub database: Option<String>,
    pub body: Body,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Mode {
    Run,
    Explain,
    Profile,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Body {
    Query(Query),
    Command(Box<Command>),
}

/// One or more parts, joined by `UNION`.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Query {
    pub parts: Vec<SingleQuery>,
    /// `UNION ALL`. The parser refuses a mix of the two kinds.
    pub all: bool,
}

/// One or more clauses.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct SingleQuery {
    pub clauses: Vec<Clause>,
    pub span: Span,
}
