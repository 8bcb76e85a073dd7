//! The memories with some labels and a property value: the filters that a query planner asks for.

use serde::{Deserialize, Serialize};

use crate::filter::{Comparison, Expression, Filter, Literal, Test};
use crate::model::Value;
use crate::scope::Scope;
use crate::value::tags;

/// Field and variant order is part of the log's format.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Lookup {
    /// The name of a scope.
    pub scope: Option<String>,
    /// The memory has all of them.
    pub labels: Vec<String>,
    /// A property path, as in a filter.
    pub property: Option<(String, ValueTest)>,
}

/// Its values are texts, numbers or booleans. Any other value matches nothing.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum ValueTest {
    OneOf(Vec<Value>),
    /// With both ends, and with the infinite floats.
    Between(Option<Value>, Option<Value>),
    Exists,
}

impl Lookup {
    /// The filter that defines what it finds; `None` if that is every memory.
    #[must_use]
    pub fn filter(&self) -> Option<Filter> {
        let scope = self.scope.iter().filter_map(|name| Scope::new(name).ok());
        let labels = self.labels.iter().map(|it| Test::Label(vec![it.clone()]));
        let tests = scope.map(Test::Scope).chain(labels).map(Expression::Test);
        let property = self.property.iter().map(|(key, it)| it.expression(key));
        all_of(tests.chain(property).collect()).map(|expression| Filter { expression })
    }
}

impl ValueTest {
    fn expression(&self, key: &str) -> Expression {
        let exists = |key: String| Expression::Test(Test::Exists(key));
        match self {
            Self::Exists => exists(key.to_owned()),
            Self::OneOf(values) => Expression::Test(Test::In {
                key: key.to_owned(),
                values: values.iter().filter_map(literal).collect(),
            }),
            Self::Between(low, high) => {
                let ends = [
                    (Comparison::GreaterOrEqual, low),
                    (Comparison::LessOrEqual, high),
                ];
                let bounds = ends.into_iter().filter_map(|(comparison, value)| {
                    Some(Expression::Test(Test::Compare {
                        key: key.to_owned(),
                        comparison,
                        value: literal(value.as_ref()?)?,
                    }))
                });
                let within = all_of(bounds.collect()).unwrap_or_else(|| exists(key.to_owned()));
                let not_finite = exists(format!("{key}.{}", tags::key(tags::FLOAT)));
                Expression::Or(vec![within, not_finite])
            }
        }
    }
}

fn all_of(mut parts: Vec<Expression>) -> Option<Expression> {
    match parts.len() {
        0 | 1 => parts.pop(),
        _ => Some(Expression::And(parts)),
    }
}

fn literal(value: &Value) -> Option<Literal> {
    let can_match = value.view().is_scalar() && *value != Value::Null;
    can_match.then(|| Literal::Plain(value.clone()))
}
