//! A filter as text that parses to the same filter, with no parenthesis more than it needs.

use std::fmt::{self, Display, Formatter, Write};

use super::lexer::is_name;
use super::{Comparison, Expression, Filter, Literal, Test};
use crate::value::{Number, ValueRef};

impl Filter {
    /// The filter that a property is a list with this text.
    pub(crate) fn property_has(key: &str, text: &str) -> Self {
        let expression = Expression::Test(Test::Has {
            key: key.to_owned(),
            item: Literal::Text(text.to_owned()),
        });
        Self { expression }
    }

    /// The filter that a property equals a text, whatever characters that has.
    #[must_use]
    pub fn property_equals(key: &str, text: &str) -> Self {
        let expression = Expression::Test(Test::Compare {
            key: key.to_owned(),
            comparison: Comparison::Equal,
            value: Literal::Text(text.to_owned()),
        });
        Self { expression }
    }
}

impl Display for Filter {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        self.expression.fmt(f)
    }
}

impl Display for Expression {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::And(all) => separated(f, all, " and ", |f, part| match part {
                Self::Or(_) => write!(f, "({part})"),
                _ => part.fmt(f),
            }),
            Self::Or(any) => separated(f, any, " or ", |f, part| part.fmt(f)),
            Self::Not(inner) => match **inner {
                Self::And(_) | Self::Or(_) => write!(f, "not ({inner})"),
                _ => write!(f, "not {inner}"),
            },
            Self::Test(test) => test.fmt(f),
        }
    }
}

impl Display for Test {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::Excluded(test) => test.fmt(f),
            Self::Label(labels) => {
                if let [label] = labels.as_slice() {
                    f.write_str("label = ")?;
                    return f.write_str(&quoted(label));
                }
                f.write_str("label in (")?;
                separated(f, labels, ", ", |f, label| f.write_str(&quoted(label)))?;
                f.write_char(')')
            }
            Self::Scope(scope) => {
                f.write_str("scope = ")?;
                f.write_str(&quoted(scope.name()))
            }
            Self::Exists(key) => write!(f, "exists({})", Key(key)),
            Self::Has { key, item } => write!(f, "{} has {item}", Key(key)),
            Self::Edge(test) => {
                f.write_str("edge(")?;
                f.write_str(&quoted(test.relation.as_str()))?;
                f.write_char(')')?;
                let Some(to) = &test.to else { return Ok(()) };
                f.write_str(" = ")?;
                f.write_str(&quoted(to.as_str()))
            }
            Self::In { key, values } => {
                write!(f, "{} in (", Key(key))?;
                separated(f, values, ", ", |f, value| value.fmt(f))?;
                f.write_char(')')
            }
            Self::Compare {
                key,
                comparison,
                value,
            } => {
                write!(f, "{} {} {value}", Key(key), comparison.symbol())
            }
            Self::Time(test) => {
                write!(f, "{} {} ", test.field.name(), test.comparison.symbol())?;
                f.write_str(&quoted(&crate::time::format(test.millis)))
            }
            Self::Confidence { comparison, value } => {
                write!(f, "confidence {} {:?}", comparison.symbol(), value.to_f64())
            }
        }
    }
}

impl Display for Literal {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self.view() {
            ValueRef::Text(text) => f.write_str(&quoted(text)),
            ValueRef::Number(Number::Float(float)) => write!(f, "{float:?}"),
            ValueRef::Number(Number::Integer(integer)) => integer.fmt(f),
            ValueRef::Boolean(boolean) => boolean.fmt(f),
            ValueRef::Null => f.write_str("null"),
            ValueRef::List(_) | ValueRef::Object(_) => unreachable!("a literal is a scalar"),
        }
    }
}

impl Comparison {
    pub(super) fn symbol(self) -> &'static str {
        match self {
            Self::Equal => "=",
            Self::NotEqual => "!=",
            Self::Less => "<",
            Self::LessOrEqual => "<=",
            Self::Greater => ">",
            Self::GreaterOrEqual => ">=",
        }
    }
}

struct Key<'a>(&'a str);

impl Display for Key<'_> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.write_str("property.")?;
        let starts_well =
            |name: &str| name.starts_with(|c: char| c == '_' || c.is_ascii_alphabetic());
        if self
            .0
            .split('.')
            .all(|name| starts_well(name) && name.chars().all(is_name))
        {
            f.write_str(self.0)
        } else {
            f.write_str(&quoted(self.0))
        }
    }
}

/// A text as a literal of a filter.
#[must_use]
pub fn quoted(text: &str) -> String {
    let mut literal = String::from('"');
    for character in text.chars() {
        match character {
            '\\' | '"' | '\n' | '\r' | '\t' => literal.extend(character.escape_default()),
            _ => literal.push(character),
        }
    }
    literal + "\""
}

fn separated<T>(
    f: &mut Formatter<'_>,
    items: &[T],
    separator: &str,
    mut write: impl FnMut(&mut Formatter<'_>, &T) -> fmt::Result,
) -> fmt::Result {
    for (index, item) in items.iter().enumerate() {
        if index > 0 {
            f.write_str(separator)?;
        }
        write(f, item)?;
    }
    Ok(())
}
