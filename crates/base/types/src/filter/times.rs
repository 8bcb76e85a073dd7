//! Tests of a memory's own times, such as `created >= "2026-05-01"`.

use super::{Comparison, Expression, Literal, Test};
use crate::model::Value;
use crate::time::{MESSAGE_TIME, VALID_FROM, VALID_TO};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum TimeField {
    Created,
    Updated,
    ValidFrom,
    ValidTo,
    /// When a message was said; for another memory the start of its validity, or else its creation.
    Time,
}

impl TimeField {
    pub const ALL: [Self; 5] = [
        Self::Created,
        Self::Updated,
        Self::ValidFrom,
        Self::ValidTo,
        Self::Time,
    ];

    pub fn name(self) -> &'static str {
        match self {
            Self::Created => "created",
            Self::Updated => "updated",
            Self::ValidFrom => "valid_from",
            Self::ValidTo => "valid_to",
            Self::Time => "time",
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TimeTest {
    pub(super) field: TimeField,
    pub(super) comparison: Comparison,
    pub(super) millis: i64,
}

impl TimeTest {
    /// The same in terms of properties, which are indexed. `None` for the times that only the record has.
    #[must_use]
    pub fn expanded(self) -> Option<Expression> {
        let compare = |key: &str| {
            Expression::Test(Test::Compare {
                key: key.to_owned(),
                comparison: self.comparison,
                value: Literal::Plain(Value::Integer(self.millis.into())),
            })
        };
        let first_of = |key: &str, otherwise: Expression| {
            let exists = Expression::Test(Test::Exists(key.to_owned()));
            let is_absent = Expression::Not(Box::new(exists.clone()));
            Expression::Or(vec![
                Expression::And(vec![exists, compare(key)]),
                Expression::And(vec![is_absent, otherwise]),
            ])
        };
        match self.field {
            TimeField::Created | TimeField::Updated => None,
            TimeField::ValidFrom => Some(compare(VALID_FROM)),
            TimeField::ValidTo => Some(compare(VALID_TO)),
            TimeField::Time => {
                let field = TimeField::Created;
                let created = Expression::Test(Test::Time(Self { field, ..self }));
                Some(first_of(MESSAGE_TIME, first_of(VALID_FROM, created)))
            }
        }
    }
}
