//! Cuts what a large transaction writes in one partition into pieces, each of which is a log entry (ADR 0075).

use std::iter::Chain;
use std::vec::IntoIter;

use engram_cluster::control::PartitionRecord;
use engram_core::keys::encoded_bytes;
use engram_core::limits::COMMAND_BYTES_MAX;
use engram_core::planted::{Limit, limit};
use engram_core::transaction::EdgeEdit;
use engram_core::types::EdgeKey;

use super::op_list::{ENTRY_RECORDS_MAX, Encoded, Indexed, OpList};

/// A piece ends at so many records or bytes. Its lock can then name most of its values.
pub const PIECE_RECORDS: Limit = limit(4_096, 32);
const PIECE_BYTES: usize = 1 << 20;

type Edges = Vec<(EdgeKey, EdgeEdit)>;

/// What a transaction writes in one partition.
pub struct Share {
    pub place: PartitionRecord,
    pub edges: Edges,
    pub ops: OpList,
}

/// Yields the writes of a share in their order.
pub struct Pieces {
    pub place: PartitionRecord,
    /// Of the whole share in the log.
    pub bytes: usize,
    edges: IntoIter<(EdgeKey, EdgeEdit)>,
    ops: Chain<IntoIter<Indexed>, Encoded>,
    /// The records of each piece.
    lengths: IntoIter<usize>,
}

/// The number of records in each piece, and their bytes.
fn cut(sizes: impl Iterator<Item = usize>) -> (Vec<usize>, usize) {
    let (mut lengths, mut piece_bytes, mut bytes) = (Vec::new(), 0, 0);
    for size in sizes {
        match lengths.last_mut() {
            Some(last) if *last < PIECE_RECORDS.get() && piece_bytes < PIECE_BYTES => *last += 1,
            _ => {
                lengths.push(1);
                piece_bytes = 0;
            }
        }
        (piece_bytes, bytes) = (piece_bytes + size, bytes + size);
    }
    let records = lengths.iter().sum();
    match records <= ENTRY_RECORDS_MAX.get() && bytes <= COMMAND_BYTES_MAX / 2 {
        true => (vec![records], bytes),
        false => (lengths, bytes),
    }
}

impl From<Share> for Pieces {
    fn from(Share { place, edges, ops }: Share) -> Self {
        let sizes = edges.iter().map(encoded_bytes);
        let (lengths, bytes) = cut(sizes.chain(ops.sizes()));
        let (decoded, encoded) = ops.split();
        Self {
            place,
            bytes,
            edges: edges.into_iter(),
            ops: decoded.into_iter().chain(encoded),
            lengths: lengths.into_iter(),
        }
    }
}

impl Pieces {
    pub fn left(&self) -> usize {
        self.lengths.len()
    }

    pub fn take_next(&mut self) -> Option<(Edges, Vec<Indexed>)> {
        let length = self.lengths.next()?;
        let edges = Vec::from_iter(self.edges.by_ref().take(length));
        let ops = self.ops.by_ref().take(length - edges.len()).collect();
        Some((edges, ops))
    }
}

#[cfg(test)]
mod tests {
    use std::iter::repeat_n;

    use super::*;

    #[test]
    fn only_what_exceeds_an_entry_is_cut_by_records_and_by_bytes() {
        let (entry, piece) = (ENTRY_RECORDS_MAX.get(), PIECE_RECORDS.get());
        assert_eq!(cut(repeat_n(1, entry)), (vec![entry], entry));
        let (lengths, _) = cut(repeat_n(1, entry + 1));
        assert_eq!(lengths, [vec![piece; entry / piece], vec![1]].concat());
        assert_eq!(cut(repeat_n(PIECE_BYTES / 2, 9)).0, [2, 2, 2, 2, 1]);
    }
}
