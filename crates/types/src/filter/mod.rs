//! The one filter grammar: which memories a recall returns and a spread activates.
//!
//! [`Filter::parse`] is called where a request enters and wherever a filter arrives over the
//! wire. [`Filter::matches`] defines what passes; a partition answers from its attribute index. The
//! grammar is in docs/reference/filter.md. Parsing is bounded in bytes and depth and
//! never panics.

mod evaluate;
mod lexer;
mod parser;
mod render;
mod scoped;
mod temporal;
mod times;

#[doc(hidden)]
pub use temporal::TaggedTexts;
#[doc(hidden)]
pub use times::TimeTest;

use crate::model::{MemoryId, Relation, Unit, Value};
use crate::scope::Scope;
use crate::value::ValueRef;

/// Where a semantic memory has the labels of its episodes.
const EPISODE_LABELS_PATH: &str = "engram.labels.name";

/// A parsed filter.
#[derive(Clone, Debug, PartialEq)]
pub struct Filter {
    #[doc(hidden)]
    pub expression: Expression,
}

/// Why a text is no filter, and at which byte of it.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("filter, byte {position}: {reason}")]
pub struct FilterError {
    pub position: usize,
    pub reason: FilterErrorReason,
}

/// What is wrong there.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum FilterErrorReason {
    #[error("the filter has {bytes} bytes; at most {max} are allowed", max = crate::limits::FILTER_BYTES_MAX)]
    TooLong { bytes: usize },
    #[error("nested deeper than {max}", max = crate::limits::FILTER_DEPTH_MAX)]
    TooDeep,
    #[error("expected {expected}, found {found}")]
    Unexpected {
        expected: &'static str,
        found: String,
    },
    #[error("the quoted text is not closed")]
    OpenText,
    #[error("there is no escape sequence \\{0}; use one of \\\\ \\\" \\' \\n \\r \\t")]
    Escape(char),
    #[error("{0} is not a number")]
    Number(String),
    #[error("a confidence must be in [0, 1]")]
    Confidence,
}

#[derive(Clone, Debug, PartialEq)]
#[doc(hidden)]
pub enum Expression {
    /// At least two, none of them an `And`.
    And(Vec<Expression>),
    /// At least two, none of them an `Or`.
    Or(Vec<Expression>),
    Not(Box<Expression>),
    Test(Test),
}

#[derive(Clone, Debug, PartialEq)]
#[doc(hidden)]
pub enum Test {
    /// The memory has one of these labels; never empty.
    Label(Vec<String>),
    /// A test of labels under `not`. It also holds for a semantic memory whose episodes have one, since it quotes them.
    ExcludedLabel(Vec<String>),
    /// The property is there.
    Exists(String),
    /// The property is a list with this item.
    Has {
        key: String,
        item: Literal,
    },
    /// The property equals one of these; never empty.
    In {
        key: String,
        values: Vec<Literal>,
    },
    Compare {
        key: String,
        comparison: Comparison,
        value: Literal,
    },
    Confidence {
        comparison: Comparison,
        value: Unit,
    },
    Edge(EdgeTest),
    Scope(Scope),
    Time(TimeTest),
}

impl Test {
    /// What [`Self::ExcludedLabel`] stands for.
    #[must_use]
    pub fn own_or_quoted(labels: &[String]) -> Expression {
        let quoted = Self::In {
            key: EPISODE_LABELS_PATH.to_owned(),
            values: labels.iter().cloned().map(Literal::Text).collect(),
        };
        Expression::Or(vec![
            Expression::Test(Self::Label(labels.to_vec())),
            Expression::Test(quoted),
        ])
    }
}

/// The memory has an out-edge of this relation: any, or the one to `to`.
#[derive(Clone, Debug, PartialEq)]
#[doc(hidden)]
pub struct EdgeTest {
    #[doc(hidden)]
    pub relation: Relation,
    #[doc(hidden)]
    pub to: Option<MemoryId>,
}

#[derive(Clone, Debug, PartialEq)]
#[doc(hidden)]
pub enum Literal {
    /// It also compares with temporal values, if it is written as one.
    Text(String),
    /// A scalar that compares only with its own type. The texts of a lookup are such: replicas of different releases
    /// repeat lookups to validate a commit, and must find the same memories.
    Plain(Value),
}

impl Literal {
    pub fn view(&self) -> ValueRef<'_> {
        match self {
            Self::Text(text) => ValueRef::Text(text),
            Self::Plain(value) => value.view(),
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[doc(hidden)]
pub enum Comparison {
    Equal,
    /// Exactly where `Equal` is false.
    NotEqual,
    Less,
    LessOrEqual,
    Greater,
    GreaterOrEqual,
}

#[cfg(test)]
mod tests;
