//! The operations of a commit. A decoded one takes several times its encoding, so those that exceed one log entry wait
//! encoded (ADR 0075).

use std::borrow::Cow;
use std::vec::IntoIter;

use engram_core::command::Op;
use engram_core::keys::{decode, encode, encoded_bytes};
use engram_core::limits::COMMAND_BYTES_MAX;
use engram_core::planted::{Limit, limit};

/// The records that a transaction changes with one log entry in a partition. Other writers wait while that is applied.
pub const ENTRY_RECORDS_MAX: Limit = limit(32_768, 96);
/// What a decoded operation takes with its maps, however few their entries are.
const DECODED_BYTES: usize = size_of::<Indexed>() + 640;

/// An operation and its index in the transaction.
pub type Indexed = (u32, Op);

#[derive(Default)]
pub struct OpList {
    decoded: Vec<Indexed>,
    decoded_bytes: usize,
    /// They follow the decoded ones.
    encoded: Vec<Box<[u8]>>,
    encoded_bytes: usize,
    is_encoding: bool,
}

/// About the memory of an operation that is not encoded.
pub fn decoded_bytes(op: &Op) -> usize {
    DECODED_BYTES + op.estimated_bytes()
}

fn decoded(bytes: &[u8]) -> Indexed {
    decode(bytes).unwrap_or_else(|error| unreachable!("this list has encoded it: {error}"))
}

impl From<Vec<Indexed>> for OpList {
    fn from(decoded: Vec<Indexed>) -> Self {
        Self {
            decoded,
            ..Self::default()
        }
    }
}

impl OpList {
    /// Operations are large, and a growing list would copy them repeatedly.
    pub fn with_capacity(ops: usize) -> Self {
        Self::from(Vec::with_capacity(ops.min(ENTRY_RECORDS_MAX.get())))
    }

    /// A list that encodes all its operations.
    pub fn encoding() -> Self {
        Self {
            is_encoding: true,
            ..Self::default()
        }
    }

    pub fn len(&self) -> usize {
        self.decoded.len() + self.encoded.len()
    }

    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    pub fn has_encoded(&self) -> bool {
        !self.encoded.is_empty()
    }

    pub fn memory_bytes(&self) -> usize {
        self.decoded.len() * DECODED_BYTES
            + size_of_val(&self.encoded[..])
            + self.decoded_bytes
            + self.encoded_bytes
    }

    /// What [`Self::into_vec`] would take.
    pub fn decoded_memory_bytes(&self) -> usize {
        self.memory_bytes() + self.encoded.len() * DECODED_BYTES
    }

    pub fn push(&mut self, op: Indexed) {
        self.is_encoding |= self.decoded.len() >= ENTRY_RECORDS_MAX.get()
            || self.decoded_bytes >= COMMAND_BYTES_MAX;
        if self.is_encoding {
            let bytes = Box::<[u8]>::from(&encode(&op)[..]);
            self.encoded_bytes += bytes.len();
            self.encoded.push(bytes);
        } else {
            self.decoded_bytes += op.1.estimated_bytes();
            self.decoded.push(op);
        }
    }

    pub fn iter(&self) -> impl Iterator<Item = Cow<'_, Op>> {
        let encoded = self.encoded.iter().map(|it| Cow::Owned(decoded(it).1));
        (self.decoded.iter().map(|it| Cow::Borrowed(&it.1))).chain(encoded)
    }

    /// What each operation takes in a log entry.
    pub fn sizes(&self) -> impl Iterator<Item = usize> {
        (self.decoded.iter().map(encoded_bytes)).chain(self.encoded.iter().map(|it| it.len()))
    }

    /// The decoded operations, and those that follow them.
    pub fn split(self) -> (Vec<Indexed>, Encoded) {
        (self.decoded, Encoded(self.encoded.into_iter()))
    }

    pub fn into_vec(self) -> Vec<Indexed> {
        let (mut ops, rest) = self.split();
        ops.extend(rest);
        ops
    }
}

/// Decodes operations one by one, and frees their bytes.
pub struct Encoded(IntoIter<Box<[u8]>>);

impl Iterator for Encoded {
    type Item = Indexed;

    fn next(&mut self) -> Option<Indexed> {
        self.0.next().map(|it| decoded(&it))
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        self.0.size_hint()
    }
}

impl ExactSizeIterator for Encoded {}

#[cfg(test)]
mod tests {
    use engram_core::command::Update;
    use engram_core::types::{MemoryId, Value};

    use super::*;

    fn update(index: u32, text_bytes: usize) -> Indexed {
        let mut update = Update::new(MemoryId::new(format!("n{index}")).unwrap());
        (update.set_properties).insert("text".into(), Value::Text("x".repeat(text_bytes)));
        (index, Op::Update(update))
    }

    #[test]
    fn what_exceeds_an_entry_takes_little_memory_and_comes_back_in_order() {
        let entry = ENTRY_RECORDS_MAX.get();
        for (count, text_bytes) in [(2 * entry, 1), (32, COMMAND_BYTES_MAX / 16)] {
            let ops = Vec::from_iter((0..count as u32).map(|it| update(it, text_bytes)));
            let (mut list, mut rest) = (OpList::default(), ops.iter().cloned());
            while !list.has_encoded() {
                list.push(rest.next().expect("an entry does not hold them all"));
            }
            let (before, left) = (list.memory_bytes(), rest.len());
            rest.for_each(|it| list.push(it));
            assert!(left >= count / 2 - 1);
            assert!(list.memory_bytes() - before < left * (text_bytes + 100));
            assert!(list.sizes().eq(ops.iter().map(encoded_bytes)));
            assert!(list.iter().eq(ops.iter().map(|it| Cow::Borrowed(&it.1))));
            assert_eq!(list.into_vec(), ops);
        }
    }
}
