//! Whether one memory passes a filter. This is the definition; the attribute index must agree.

use std::cmp::Ordering;
use std::collections::BTreeSet;

use super::times::TimeField;
use super::{Comparison, EdgeTest, Expression, Filter, Literal, Test};
use crate::model::{Hlc, Memory, Unit};
use crate::value::{PropertiesRef, ValueRef};

/// What a filter looks at.
#[derive(Clone, Copy)]
struct Parts<'a> {
    id: &'a str,
    labels: &'a BTreeSet<String>,
    properties: PropertiesRef<'a>,
    confidence: Unit,
    /// Of the creation and the last write.
    times: (Hlc, Hlc),
    has_edge: &'a dyn Fn(&EdgeTest) -> bool,
}

impl Filter {
    /// Whether the memory passes, taken by itself: as if it had no associations.
    #[must_use]
    pub fn matches(&self, memory: &Memory) -> bool {
        self.matches_with_edges(memory, &|_| false)
    }

    /// Whether it tests associations, which [`Self::matches`] does not see.
    #[must_use]
    pub fn tests_edges(&self) -> bool {
        fn tests(expression: &Expression) -> bool {
            match expression {
                Expression::And(parts) | Expression::Or(parts) => parts.iter().any(tests),
                Expression::Not(inner) => tests(inner),
                Expression::Test(test) => matches!(test, Test::Edge(_)),
            }
        }
        tests(&self.expression)
    }

    pub fn matches_with_edges(
        &self,
        memory: &Memory,
        has_edge: &dyn Fn(&EdgeTest) -> bool,
    ) -> bool {
        self.expression.holds(Parts {
            id: memory.id.as_str(),
            labels: &memory.labels,
            properties: PropertiesRef::new(&memory.properties, &memory.values),
            confidence: memory.confidence,
            times: (memory.created, memory.updated),
            has_edge,
        })
    }
}

impl Expression {
    /// Recursion is as deep as the parser allows.
    fn holds(&self, parts: Parts<'_>) -> bool {
        match self {
            Self::And(all) => all.iter().all(|one| one.holds(parts)),
            Self::Or(any) => any.iter().any(|one| one.holds(parts)),
            Self::Not(inner) => !inner.holds(parts),
            Self::Test(test) => test.holds(parts),
        }
    }
}

impl Test {
    fn holds(&self, parts: Parts<'_>) -> bool {
        let compares = |path: &str, comparison: Comparison, value: &Literal| {
            let holds = |held: ValueRef<'_>| comparison.holds(order(held, value));
            parts.properties.any_at(path, &holds)
        };
        match self {
            Self::Label(any) => any.iter().any(|label| parts.labels.contains(label)),
            Self::Excluded(test) => test.or_of_episodes().holds(parts),
            Self::Exists(key) => parts.properties.any_at(key, &|_| true),
            Self::Has { key, item } => parts.properties.any_at(key, &|held| {
                held.members()
                    .any(|it| order(it, item) == Some(Ordering::Equal))
            }),
            Self::In { key, values } => {
                (values.iter()).any(|value| compares(key, Comparison::Equal, value))
            }
            Self::Compare {
                key,
                comparison: Comparison::NotEqual,
                value,
            } => !compares(key, Comparison::Equal, value),
            Self::Compare {
                key,
                comparison,
                value,
            } => compares(key, *comparison, value),
            Self::Confidence { comparison, value } => {
                comparison.holds(Some(parts.confidence.cmp(value)))
            }
            Self::Scope(scope) => scope.contains(parts.id),
            Self::Edge(test) => (parts.has_edge)(test),
            Self::Time(test) => match test.expanded() {
                Some(expression) => expression.holds(parts),
                None => {
                    let (created, updated) = parts.times;
                    let time = if test.field == TimeField::Created {
                        created
                    } else {
                        updated
                    };
                    test.comparison
                        .holds(Some((time.millis() as i64).cmp(&test.millis)))
                }
            },
        }
    }
}

/// How a stored value compares with a literal; `None` between types.
fn order(held: ValueRef<'_>, literal: &Literal) -> Option<Ordering> {
    match held {
        ValueRef::Object(fields) => literal.temporal_order(fields),
        _ => held.compare(literal.view()),
    }
}

impl Comparison {
    /// `None`, nothing to compare with, is unequal and in no order.
    fn holds(self, order: Option<Ordering>) -> bool {
        match self {
            Self::Equal => order == Some(Ordering::Equal),
            Self::NotEqual => order != Some(Ordering::Equal),
            Self::Less => order == Some(Ordering::Less),
            Self::LessOrEqual => order.is_some_and(Ordering::is_le),
            Self::Greater => order == Some(Ordering::Greater),
            Self::GreaterOrEqual => order.is_some_and(Ordering::is_ge),
        }
    }
}
