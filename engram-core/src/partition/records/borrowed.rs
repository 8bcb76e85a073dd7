//! Records whose texts stay in the store's buffer, for the scans that build indexes.
//!
//! What must hold: each type here has the encoding of the owned type that it names. A map reads as a list of pairs.

use serde::Deserialize;

use super::{MemoryRecord, StoredTerms};
use crate::index::VectorId;
use crate::keys::BadRecord;
use crate::storage::StorageError;
use crate::text::MemoryText;
use crate::types::{Hlc, Sequence, Unit, Value, Values};
use crate::value::{ListRef, Number, ValueRef};

/// The version of [`crate::keys::encode`].
pub(super) const PLAIN: u8 = 1;

/// A [`crate::types::PropertyValue`].
#[derive(PartialEq, Deserialize)]
enum Simple<'a> {
    Text(&'a str),
    Number(f64),
    Boolean(bool),
    List(Vec<String>),
}

/// A [`Value`].
#[derive(PartialEq, Deserialize)]
enum Exact<'a> {
    Null,
    Boolean(bool),
    Integer(i128),
    Float(f64),
    Text(&'a str),
    List(Vec<Value>),
    Object(Values),
}

impl Simple<'_> {
    fn view(&self) -> ValueRef<'_> {
        match self {
            Self::Text(it) => ValueRef::Text(it),
            Self::Number(it) => ValueRef::Number(Number::Float(*it)),
            Self::Boolean(it) => ValueRef::Boolean(*it),
            Self::List(it) => ValueRef::List(ListRef::Texts(it)),
        }
    }
}

impl Exact<'_> {
    fn view(&self) -> ValueRef<'_> {
        match self {
            Self::Null => ValueRef::Null,
            Self::Boolean(it) => ValueRef::Boolean(*it),
            Self::Integer(it) => ValueRef::Number(Number::Integer(*it)),
            Self::Float(it) => ValueRef::Number(Number::Float(*it)),
            Self::Text(it) => ValueRef::Text(it),
            Self::List(it) => ValueRef::List(ListRef::Values(it)),
            Self::Object(it) => ValueRef::Object(it),
        }
    }
}

/// The fields of a memory that filters test.
#[derive(Deserialize)]
pub struct Fields<'a> {
    #[serde(borrow)]
    pub labels: Vec<&'a str>,
    #[serde(borrow)]
    simple: Vec<(&'a str, Simple<'a>)>,
    #[serde(borrow)]
    exact: Vec<(&'a str, Exact<'a>)>,
    pub confidence: Unit,
    pub expires_at_millis: Option<u64>,
    pub vector: Option<VectorId>,
}

impl<'a> Fields<'a> {
    pub fn encode(MemoryRecord { memory, vector, .. }: &MemoryRecord) -> Vec<u8> {
        let maps = (&memory.labels, &memory.properties, &memory.values);
        crate::keys::encode(&(maps, memory.confidence, memory.expires_at_millis, vector))
    }

    pub fn decode(bytes: &'a [u8]) -> Option<Self> {
        postcard::from_bytes(bytes.strip_prefix(&[PLAIN])?).ok()
    }

    /// In the order of [`crate::value::PropertiesRef::iter`].
    pub fn properties(&self) -> impl Iterator<Item = (&str, ValueRef<'_>)> {
        let simple = self.simple.iter().map(|it| (it.0, it.1.view()));
        simple.chain(self.exact.iter().map(|it| (it.0, it.1.view())))
    }

    /// The properties that `other` lacks, or has with another value.
    pub(crate) fn properties_not_in<'s>(
        &'s self,
        other: &'s Self,
    ) -> impl Iterator<Item = (&'s str, ValueRef<'s>)> {
        fn lacks<V: PartialEq>(map: &[(&str, V)], (key, value): &(&str, V)) -> bool {
            !map.binary_search_by(|it| it.0.cmp(key))
                .is_ok_and(|at| map[at].1 == *value)
        }
        let simple = self.simple.iter().filter(|it| lacks(&other.simple, it));
        let exact = self.exact.iter().filter(|it| lacks(&other.exact, it));
        (simple.map(|it| (it.0, it.1.view()))).chain(exact.map(|it| (it.0, it.1.view())))
    }
}

/// The parts of a [`MemoryRecord`] that the attribute index and the columns hold.
pub struct BorrowedMemory<'a> {
    pub id: &'a str,
    pub content: &'a str,
    pub version: Sequence,
    pub fields: Fields<'a>,
    encoded_text: Option<&'a [u8]>,
}

fn take<'a, T: Deserialize<'a>>(bytes: &mut &'a [u8]) -> Result<T, BadRecord> {
    let (value, rest) = postcard::take_from_bytes(bytes).map_err(|error| BadRecord::Malformed {
        reason: error.to_string(),
    })?;
    *bytes = rest;
    Ok(value)
}

fn take_version(bytes: &mut &[u8], newest: u8) -> Result<u8, BadRecord> {
    match take(bytes)? {
        found if (PLAIN..=newest).contains(&found) => Ok(found),
        found => Err(BadRecord::Version { found }),
    }
}

impl<'a> BorrowedMemory<'a> {
    pub fn decode(mut bytes: &'a [u8]) -> Result<Self, StorageError> {
        Self::take(&mut bytes).map_err(|error| error.at("a memory record"))
    }

    fn take(bytes: &mut &'a [u8]) -> Result<Self, BadRecord> {
        let format = take_version(bytes, MemoryRecord::WITH_TEXT)?;
        let (id, content, _model): (_, _, &[u8]) = take(bytes)?;
        let (labels, simple, confidence) = take(bytes)?;
        let (version, _times, vector): (_, [Hlc; 2], _) = take(bytes)?;
        let (exact, expires_at_millis) = match format {
            PLAIN => (Vec::new(), None),
            _ => take(bytes)?,
        };
        let fields = Fields {
            labels,
            simple,
            exact,
            confidence,
            expires_at_millis,
            vector,
        };
        Ok(Self {
            id,
            content,
            version,
            fields,
            encoded_text: (format == MemoryRecord::WITH_TEXT).then_some(*bytes),
        })
    }

    pub fn text(&self) -> Result<Option<MemoryText>, StorageError> {
        let Some(mut bytes) = self.encoded_text else {
            return Ok(None);
        };
        let (analyser, StoredTerms(terms), vector_key) =
            take(&mut bytes).map_err(|error| error.at("a memory record"))?;
        Ok(Some(MemoryText::new(analyser, terms, vector_key)))
    }
}

/// Lends each entry of an encoded [`crate::edges::Properties`].
pub fn visit_edge_properties(
    mut bytes: &[u8],
    mut each: impl FnMut(&str, ValueRef<'_>),
) -> Result<(), BadRecord> {
    for _ in 0..take::<usize>(&mut bytes)? {
        let (key, _, value): (&str, Sequence, Exact<'_>) = take(&mut bytes)?;
        each(key, value.view());
    }
    Ok(())
}
