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

pub use render::quoted;
pub use temporal::TaggedTexts;
pub(crate) use times::TimeTest;

use crate::model::{MemoryId, Relation, Unit, Value};
use crate::scope::Scope;
use crate::value::ValueRef;

/// Where a semantic memory has the labels of its episodes.
const EPISODE_LABELS_PATH: &str = "engram.labels.name";
/// Where it has the properties of the episode whose text it has.
const QUOTED_PROPERTIES_PATH: &str = "engram.quoted.properties.";

/// A parsed filter.
#[derive(Clone, Debug, PartialEq)]
pub struct Filter {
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
pub enum Expression {
    /// At least two, none of them an `And`.
    And(Vec<Expression>),
    /// At least two, none of them an `Or`.
    Or(Vec<Expression>),
    Not(Box<Expression>),
    Test(Test),
}

#[derive(Clone, Debug, PartialEq)]
pub enum Test {
    /// The memory has one of these labels; never empty.
    Label(Vec<String>),
    /// A test of labels or properties under `not`. It also holds for a semantic memory that quotes a passing episode.
    Excluded(Box<Test>),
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
    /// The same test of what a semantic memory records of its episodes. Engram's own properties have none.
    fn of_episodes(&self) -> Option<Self> {
        let mut test = self.clone();
        match &mut test {
            Self::Label(labels) => Some(Self::In {
                key: EPISODE_LABELS_PATH.to_owned(),
                values: labels.drain(..).map(Literal::Text).collect(),
            }),
            Self::Exists(key)
            | Self::Has { key, .. }
            | Self::In { key, .. }
            | Self::Compare { key, .. }
                if !key.starts_with("engram") =>
            {
                key.insert_str(0, QUOTED_PROPERTIES_PATH);
                Some(test)
            }
            _ => None,
        }
    }

    /// What [`Self::Excluded`] of this test stands for.
    #[must_use]
    pub fn or_of_episodes(&self) -> Expression {
        let tests = [self.clone()].into_iter().chain(self.of_episodes());
        let tests = tests.map(Expression::Test).collect();
        match self.is_unequal() {
            true => Expression::And(tests),
            false => Expression::Or(tests),
        }
    }

    fn is_unequal(&self) -> bool {
        matches!(self, Self::Compare { comparison, .. } if *comparison == Comparison::NotEqual)
    }

    /// `!=` is a negation too.
    fn under(self, is_negated: bool) -> Self {
        match is_negated != self.is_unequal() && self.of_episodes().is_some() {
            true => Self::Excluded(Box::new(self)),
            false => self,
        }
    }
}

/// The memory has an out-edge of this relation: any, or the one to `to`.
#[derive(Clone, Debug, PartialEq)]
pub struct EdgeTest {
    pub relation: Relation,
    pub to: Option<MemoryId>,
}

#[derive(Clone, Debug, PartialEq)]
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
