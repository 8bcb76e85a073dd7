//! A point in the history of a space, and its text form.

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};

use crate::limits::PARTITIONS_MAX;
use crate::model::{PartitionId, Sequence};

/// How every cursor begins, and no tag.
pub const CURSOR_PREFIX: &str = "cur_";
/// Hexadecimal digits of the longest cursor.
const CURSOR_DIGITS_MAX: usize = 2 * (16 + 25 * PARTITIONS_MAX as usize);

/// A place in the changes of one partition.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(doc, non_exhaustive)]
pub struct Position {
    /// All changes up to this command lie before it.
    pub sequence: Sequence,
    /// So do this many changes of the next command.
    pub skip: u32,
}

impl Position {
    #[must_use]
    pub fn after(sequence: Sequence) -> Self {
        Self { sequence, skip: 0 }
    }
}

/// A position in each partition of a space. It is valid on any replica.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Cursor {
    /// Reads as of the cursor hide what had expired by this time.
    pub millis: u64,
    pub positions: BTreeMap<PartitionId, Position>,
}

impl Cursor {
    pub fn new(millis: u64, sequences: impl IntoIterator<Item = (PartitionId, Sequence)>) -> Self {
        let position = |(partition, sequence)| (partition, Position::after(sequence));
        let positions = sequences.into_iter().map(position).collect();
        Self { millis, positions }
    }

    /// The last command of a partition that the cursor includes whole.
    #[must_use]
    pub fn sequence(&self, partition: PartitionId) -> Sequence {
        let position = self.positions.get(&partition);
        position.map_or(Sequence(0), |position| position.sequence)
    }

    /// `None` unless the text is exactly what [`fmt::Display`] wrote.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let digits = text.strip_prefix(CURSOR_PREFIX)?.as_bytes();
        let (pairs, []) = digits.as_chunks::<2>() else {
            return None;
        };
        if digits.len() > CURSOR_DIGITS_MAX {
            return None;
        }
        let digit = |digit: u8| char::from(digit).to_digit(16);
        let byte = |[high, low]: &[u8; 2]| u8::try_from(digit(*high)? * 16 + digit(*low)?).ok();
        let bytes: Vec<u8> = pairs.iter().map(byte).collect::<Option<_>>()?;
        let (record, checksum) = bytes.split_last_chunk::<4>()?;
        (crc32c::crc32c(record).to_be_bytes() == *checksum)
            .then(|| crate::record::decode(record).ok())?
    }
}

impl fmt::Display for Cursor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut bytes = crate::record::encode(self);
        bytes.extend(crc32c::crc32c(&bytes).to_be_bytes());
        f.write_str(CURSOR_PREFIX)?;
        bytes.iter().try_for_each(|byte| write!(f, "{byte:02x}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cursor_that_is_cut_or_altered_is_refused() {
        let cursor = Cursor::new(5, [(PartitionId(3), Sequence(700))]);
        let text = cursor.to_string();
        assert_eq!(Cursor::parse(&text), Some(cursor));
        for length in 0..text.len() {
            assert_eq!(Cursor::parse(&text[..length]), None);
        }
        assert_eq!(Cursor::parse(&text.replacen("03", "04", 1)), None);
        assert_eq!(Cursor::parse("cur_éé"), None);
    }
}
