//! The values that were last made from cells. A statement that reads a list or a text again gets the same value.

use std::hash::BuildHasher;

use engram_api::memories::cypher_values::from_stored;
use engram_core::keys::decode;
use engram_core::value::Cell;
use engram_cypher::Value;
use rustc_hash::FxBuildHasher;

const SETS: usize = 16;
const WAYS: usize = 4;

/// Knows a cell by the address of its bytes, so it must not outlive its snapshot. The last used is first in its set.
#[derive(Default)]
pub struct Decoded(Option<Box<[[Entry; WAYS]; SETS]>>);

#[derive(Default)]
struct Entry {
    /// Cells of different types may share their bytes, so this has the type too.
    key: (usize, u8),
    value: Value,
}

/// `None` if only the record has the value.
#[inline]
pub fn decoded(cell: Cell<'_>) -> Option<Value> {
    match cell {
        Cell::Encoded(bytes) => {
            let mut items = Vec::new();
            if cell.read_list(&mut items).is_none() {
                return decode(bytes).ok().map(from_stored);
            }
            let values: Option<Vec<Value>> = items.into_iter().map(Value::from_cell).collect();
            values.map(Value::from)
        }
        _ => Value::from_cell(cell),
    }
}

impl Decoded {
    /// `None` if only the record has the value.
    #[inline]
    pub fn value_of(&mut self, cell: Cell<'_>) -> Option<Value> {
        let (bytes, kind) = match cell {
            Cell::Vector {
                bytes,
                is_double,
                is_packed,
            } => (bytes, u8::from(is_double) + 2 * u8::from(is_packed)),
            Cell::Text(bytes) => (bytes, 4),
            Cell::Encoded(bytes) => (bytes, 5),
            _ => return Value::from_cell(cell),
        };
        let key = (bytes.as_ptr().addr(), kind);
        let set =
            &mut self.0.get_or_insert_default()[FxBuildHasher.hash_one(key.0) as usize % SETS];
        let known = set.iter().position(|it| it.key == key);
        if known.is_none() {
            let value = decoded(cell)?;
            set[WAYS - 1] = Entry { key, value };
        }
        (0..known.unwrap_or(WAYS - 1))
            .rev()
            .for_each(|at| set.swap(at, at + 1));
        Some(set[0].value.clone())
    }
}
