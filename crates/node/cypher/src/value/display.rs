//! Values as text: Cypher literals, the strings of `toString()`, and tagged text for types that JSON lacks.

use std::fmt::{self, Write};
use std::sync::Arc;

use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use engram_types::value::tags;

use super::{List, Value};
use crate::Result;
use crate::error::invalid;
use crate::temporal::DateTime;

/// How much of a user's text an error repeats.
const EXCERPT_CHARS_MAX: usize = 80;

/// The start of a text, quoted for an error message.
pub(crate) fn excerpt(text: &str) -> String {
    match text.char_indices().nth(EXCERPT_CHARS_MAX) {
        Some((end, _)) => format!("{}…", Quoted(&text[..end])),
        None => Quoted(text).to_string(),
    }
}

/// The shortest text that reads back as the same float, in the notation of Neo4j: `0.5`, `1.0E10`, `-Infinity`.
pub(super) struct Float(pub f64);

impl fmt::Display for Float {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let value = self.0;
        if value.is_infinite() {
            return f.write_str(if value < 0.0 { "-Infinity" } else { "Infinity" });
        }
        if value.is_nan() || value == 0.0 || (1e-3..1e7).contains(&value.abs()) {
            return write!(f, "{value:?}");
        }
        let text = format!("{value:E}");
        f.write_str(&if text.contains('.') {
            text
        } else {
            text.replace('E', ".0E")
        })
    }
}

struct Quoted<'a>(&'a str);

impl fmt::Display for Quoted<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_char('\'')?;
        for character in self.0.chars() {
            match character {
                '\'' | '\\' => write!(f, "\\{character}")?,
                '\n' => f.write_str("\\n")?,
                '\r' => f.write_str("\\r")?,
                '\t' => f.write_str("\\t")?,
                _ if character.is_control() => write!(f, "\\u{:04X}", u32::from(character))?,
                _ => f.write_char(character)?,
            }
        }
        f.write_char('\'')
    }
}

fn write_key(f: &mut fmt::Formatter<'_>, key: &str) -> fmt::Result {
    let is_plain = key.starts_with(|first: char| !first.is_ascii_digit())
        && key
            .chars()
            .all(|character| character.is_ascii_alphanumeric() || character == '_');
    if is_plain {
        f.write_str(key)
    } else {
        write!(f, "`{}`", key.replace('`', "``"))
    }
}

fn write_separated<T>(
    f: &mut fmt::Formatter<'_>,
    [open, close]: [char; 2],
    items: &[T],
    write: impl Fn(&mut fmt::Formatter<'_>, &T) -> fmt::Result,
) -> fmt::Result {
    f.write_char(open)?;
    for (index, item) in items.iter().enumerate() {
        f.write_str(if index == 0 { "" } else { ", " })?;
        write(f, item)?;
    }
    f.write_char(close)
}

/// The expression that gives the value. Bytes and entities have none, and print as base64 and as their handles.
impl fmt::Display for Value {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Null => f.write_str("null"),
            Self::Bool(value) => write!(f, "{value}"),
            Self::Int(value) => write!(f, "{value}"),
            Self::Float(value) => Float(*value).fmt(f),
            Self::String(text) => Quoted(text).fmt(f),
            Self::Bytes(bytes) => write!(f, "bytes('{}')", BASE64.encode(bytes)),
            Self::List(list) => write_separated(f, ['[', ']'], list, |f, item| item.fmt(f)),
            Self::Map(map) => write_separated(f, ['{', '}'], map.entries(), |f, (key, value)| {
                write_key(f, key)?;
                write!(f, ": {value}")
            }),
            Self::Node(node) => write!(f, "(#{})", node.0),
            Self::Relationship(relationship) => write!(f, "[#{}]", relationship.0),
            Self::Path(path) => path.nodes.iter().enumerate().try_for_each(|(index, node)| {
                write!(f, "(#{})", node.0)?;
                path.relationships
                    .get(index)
                    .map_or(Ok(()), |next| write!(f, "-[#{}]-", next.0))
            }),
            Self::Date(value) => write!(f, "date('{value}')"),
            Self::LocalTime(value) => write!(f, "localtime('{value}')"),
            Self::Time(value) => write!(f, "time('{value}')"),
            Self::LocalDateTime(value) => write!(f, "localdatetime('{value}')"),
            Self::DateTime(value) => write!(f, "datetime('{value}')"),
            Self::Duration(value) => write!(f, "duration('{value}')"),
            Self::Point(point) => point.fmt(f),
        }
    }
}

impl Value {
    /// What `toString()` gives, or `None` for a type that it refuses.
    pub fn to_text(&self) -> Option<Arc<str>> {
        match self {
            Self::String(text) => Some(Arc::clone(text)),
            Self::Bool(_) | Self::Int(_) | Self::Float(_) | Self::Point(_) => {
                Some(self.to_string().into())
            }
            Self::LocalTime(value) => Some(format!("{value:#}").into()),
            Self::Time(value) => Some(format!("{value:#}").into()),
            Self::LocalDateTime(value) => Some(format!("{value:#}").into()),
            Self::DateTime(value) => Some(format!("{value:#}").into()),
            Self::Bytes(_) => None,
            _ => self.to_tagged_text().map(|(_, text)| text.into()),
        }
    }

    /// The type and the lossless text of a scalar that JSON cannot hold. The tags and the text are stored, so they
    /// never change.
    pub fn to_tagged_text(&self) -> Option<(&'static str, String)> {
        Some(match self {
            Self::Float(value) if !value.is_finite() => (tags::FLOAT, Float(*value).to_string()),
            Self::Bytes(bytes) => (tags::BYTES, BASE64.encode(bytes)),
            Self::Date(value) => (tags::DATE, value.to_string()),
            Self::LocalTime(value) => (tags::LOCAL_TIME, value.to_string()),
            Self::Time(value) => (tags::TIME, value.to_string()),
            Self::LocalDateTime(value) => (tags::LOCAL_DATE_TIME, value.to_string()),
            Self::DateTime(value) => (tags::DATE_TIME, value.to_string()),
            Self::Duration(value) => (tags::DURATION, value.to_string()),
            Self::Point(point) => (tags::POINT, point.to_well_known_text()),
            _ => return None,
        })
    }

    /// The inverse of [`Value::to_tagged_text`] and [`List::to_packed_text`].
    pub fn from_tagged_text(tag: &str, text: &str) -> Result<Self> {
        let unreadable =
            |expected: &str| invalid(format!("cannot read {} as {expected}", excerpt(text)));
        Ok(match tag {
            tags::FLOAT => Self::Float(text.parse().map_err(|_| unreadable("a float"))?),
            tags::BYTES => Self::Bytes(
                BASE64
                    .decode(text)
                    .map_err(|_| unreadable("base64"))?
                    .into(),
            ),
            tags::VECTOR => Self::List(
                List::from_packed_text(text).ok_or_else(|| unreadable("a packed vector"))?,
            ),
            tags::DATE => Self::Date(text.parse()?),
            tags::LOCAL_TIME => Self::LocalTime(text.parse()?),
            tags::TIME => Self::Time(text.parse()?),
            tags::LOCAL_DATE_TIME => Self::LocalDateTime(text.parse()?),
            tags::DATE_TIME => DateTime::from_stored(text)?.into(),
            tags::DURATION => Self::Duration(Arc::new(text.parse()?)),
            tags::POINT => Self::Point(Arc::new(text.parse()?)),
            _ => {
                return Err(invalid(format!(
                    "unknown type {}; use date, time, localtime, datetime, localdatetime, duration, point, bytes or float",
                    excerpt(tag)
                )));
            }
        })
    }
}
