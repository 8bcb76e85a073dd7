//! What a listing asks of a partition, what that answers, and page tokens. Field order is the format between nodes.

use engram_core::scope::Scope;
use serde::{Deserialize, Serialize};

use crate::base::failure::InputError;
use crate::base::scopes;

/// The place of an entry in its listing.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Key {
    /// The name of a scope or a session, the id of a document, or the turn key of a message.
    pub name: String,
    /// The time of a message.
    pub millis: i64,
    /// Tells equal names apart: the id of a message, or a session as its turn keys name it.
    pub id: String,
}

impl Key {
    pub fn named(name: impl Into<String>) -> Self {
        Self {
            name: name.into(),
            ..Self::default()
        }
    }

    pub(crate) fn to_token(&self, letter: char) -> String {
        let bytes = postcard::to_vec(self).unwrap_or_default();
        let digits = String::from_iter(bytes.iter().map(|byte| format!("{byte:02x}")));
        format!("{letter}{digits}")
    }

    /// `None` for the first page.
    pub(crate) fn from_token(letter: char, token: &str) -> Result<Option<Self>, InputError> {
        if token.is_empty() {
            return Ok(None);
        }
        let byte = |at: usize| u8::from_str_radix(token.get(at..at + 2)?, 16).ok();
        let bytes: Option<Vec<u8>> = (1..token.len()).step_by(2).map(byte).collect();
        let key = bytes.and_then(|it| postcard::from_bytes::<Self>(&it).ok());
        let key = key.filter(|it| it.to_token(letter) == token);
        key.map(Some).ok_or(InputError::PageToken)
    }
}

/// The entries that a partition is asked for.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Span {
    pub scope: Option<String>,
    pub prefix: String,
    pub after: Option<Key>,
    pub limit: u32,
    /// The answer ends with the entry that brings it to this size.
    pub bytes_max: u32,
}

impl Span {
    pub fn scope(&self) -> Result<Option<Scope>, InputError> {
        self.scope.as_deref().map(scopes::checked).transpose()
    }

    pub fn is_behind(&self, key: &Key) -> bool {
        self.after.as_ref().is_none_or(|after| key > after)
    }
}

/// All entries of a [`Span`] up to a key.
#[derive(Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Slice {
    /// Ascending, each with its item as Protobuf.
    pub(super) entries: Vec<(Key, Vec<u8>)>,
    /// `None` if no entry follows.
    pub(super) end: Option<Key>,
    /// The entries of all pages, if the listing counts them.
    pub(super) total: u64,
}

impl Slice {
    /// Takes ascending entries until the span is full. An entry without an item has been removed since it was found.
    /// `has_more` says whether the partition has entries beyond these.
    pub(super) fn of<T: prost::Message, E>(
        span: &Span,
        found: impl IntoIterator<Item = Result<(Key, Option<T>), E>>,
        mut has_more: bool,
    ) -> Result<Self, E> {
        let (mut slice, mut bytes) = (Self::default(), 0);
        for entry in found {
            if slice.entries.len() >= span.limit as usize || bytes >= span.bytes_max as usize {
                has_more = true;
                break;
            }
            let (key, item) = entry?;
            if let Some(item) = item {
                bytes += item.encoded_len();
                slice.entries.push((key.clone(), item.encode_to_vec()));
            }
            slice.end = Some(key);
        }
        slice.end = slice.end.filter(|_| has_more);
        Ok(slice)
    }

    /// It ends where the first part ends: behind that, entries of that part may be missing.
    pub(super) fn merged(parts: impl Iterator<Item = Self>) -> Self {
        let mut all = Self::default();
        for part in parts {
            all.entries.extend(part.entries);
            all.end = all.end.into_iter().chain(part.end).min();
            all.total += part.total;
        }
        let end = all.end.as_ref();
        all.entries.retain(|it| end.is_none_or(|end| it.0 <= *end));
        all.entries.sort_unstable();
        all
    }
}
