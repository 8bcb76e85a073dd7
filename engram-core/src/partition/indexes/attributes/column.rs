//! The values that memories have at one property path, by type.

use std::sync::Arc;

use super::key::Key;
use super::key_list::text_bytes;
use super::rows::Row;
use super::sorted::Sorted;
use crate::limits::INDEXED_TEXT_BYTES_MAX;
use crate::value::{NumberKey, ValueRef};

/// Whether an entry comes or goes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Edit {
    Insert,
    Remove,
    /// An insertion during a bulk build. See [`Sorted::stage`].
    Stage,
}

impl Edit {
    /// Applies the edit and accounts for it in `bytes`.
    pub fn apply<K: Key + Copy>(self, sorted: &mut Sorted<K>, key: K, row: Row, bytes: &mut usize) {
        match self {
            Self::Insert => {
                *bytes +=
                    usize::from(sorted.insert(key.query(), row).is_some()) * Sorted::<K>::PAIR_BYTES
            }
            Self::Stage => sorted.stage(key.query(), row, bytes),
            Self::Remove => {
                let freed = usize::from(sorted.remove(key.query(), row)) * Sorted::<K>::PAIR_BYTES;
                *bytes = bytes.saturating_sub(freed);
            }
        }
    }

    /// As [`Self::apply`]; the pairs of one text share its characters.
    pub(crate) fn apply_text(self, sorted: &mut Texts, text: &str, row: Row, bytes: &mut usize) {
        let shared_bytes = text_bytes(text.len());
        match self {
            Self::Insert => {
                if let Some(is_first) = sorted.insert(text, row) {
                    *bytes += Texts::PAIR_BYTES + usize::from(is_first) * shared_bytes;
                }
            }
            Self::Remove if sorted.remove(text, row) => {
                let freed = usize::from(sorted.get(text).is_none()) * shared_bytes;
                // A damaged chunk may hide other pairs of the text.
                *bytes = bytes.saturating_sub(Texts::PAIR_BYTES + freed);
            }
            Self::Remove => {}
            Self::Stage => sorted.stage(text, row, bytes),
        }
    }
}

pub type Texts = Sorted<Arc<str>>;

/// A value of which the index keeps only the kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Unvalued {
    LongText,
    ListOrObject,
}

#[derive(Clone, Default)]
pub struct Column {
    pub numbers: Sorted<NumberKey>,
    pub texts: Texts,
    pub booleans: Sorted<bool>,
    pub nulls: Sorted<()>,
    pub others: Sorted<Unvalued>,
}

impl Column {
    pub fn edit(&mut self, edit: Edit, value: ValueRef<'_>, row: Row, bytes: &mut usize) {
        match value {
            ValueRef::Number(number) => edit.apply(&mut self.numbers, number.key(), row, bytes),
            ValueRef::Boolean(boolean) => edit.apply(&mut self.booleans, boolean, row, bytes),
            ValueRef::Null => edit.apply(&mut self.nulls, (), row, bytes),
            ValueRef::Text(text) if text.len() <= INDEXED_TEXT_BYTES_MAX => {
                edit.apply_text(&mut self.texts, text, row, bytes);
            }
            ValueRef::Text(_) => edit.apply(&mut self.others, Unvalued::LongText, row, bytes),
            ValueRef::List(_) | ValueRef::Object(_) => {
                edit.apply(&mut self.others, Unvalued::ListOrObject, row, bytes)
            }
        }
    }

    pub fn finish(&mut self, bytes: &mut usize) {
        self.numbers.finish(bytes);
        self.texts.finish(bytes);
        self.booleans.finish(bytes);
        self.nulls.finish(bytes);
        self.others.finish(bytes);
    }

    pub fn is_empty(&self) -> bool {
        let scalars =
            self.numbers.len() + self.texts.len() + self.booleans.len() + self.nulls.len();
        scalars + self.others.len() == 0
    }
}
