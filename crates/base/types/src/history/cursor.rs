//! A point in the history of a space, and its text form.

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};

use crate::limits::PARTITIONS_MAX;
use crate::model::{PartitionId, Sequence};

/// How every cursor begins, and no tag.
pub const CURSOR_PREFIX: &str = "cur_";
/// Hexadecimal digits of the longest cursor.
const CURSOR_DIGITS_MAX: usize = 2 * (16 + 50 * PARTITIONS_MAX as usize);

/// A place in the changes of one partition.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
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

    /// The last command of which any change lies before it.
    #[must_use]
    pub fn reached(self) -> Sequence {
        Sequence(self.sequence.0.saturating_add(u64::from(self.skip > 0)))
    }
}

/// Identifies the last change before a position. Another history has another change there.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Anchor {
    /// Its time, or 0 while the history is not dated.
    pub millis: u64,
    /// A hash of its sequence and its writer, or 0 once it is trimmed.
    pub check: u16,
}

impl Anchor {
    /// Whether the two agree in all that both have.
    #[must_use]
    pub fn matches(self, other: Self) -> bool {
        let agree = |one: u64, other: u64| one == other || one == 0 || other == 0;
        agree(self.millis, other.millis) && agree(self.check.into(), other.check.into())
    }
}

/// What a partition has at a position.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Anchored {
    /// With the sequence of that change.
    Found(Sequence, Anchor),
    NotReached,
    NotKept,
}

/// A position in each partition of a space. It is valid on any replica.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Cursor {
    /// Reads as of the cursor hide what had expired by this time.
    pub millis: u64,
    pub positions: BTreeMap<PartitionId, Position>,
    /// Only in the text. A cursor of release 0.2 has none.
    #[serde(skip)]
    pub anchors: BTreeMap<PartitionId, Anchor>,
}

impl Cursor {
    pub fn new(millis: u64, sequences: impl IntoIterator<Item = (PartitionId, Sequence)>) -> Self {
        let position = |(partition, sequence)| (partition, Position::after(sequence));
        let positions = sequences.into_iter().map(position).collect();
        Self {
            millis,
            positions,
            anchors: BTreeMap::new(),
        }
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
        if crc32c::crc32c(record).to_be_bytes() != *checksum {
            return None;
        }
        let (millis, entries): (u64, Vec<(PartitionId, Position)>) =
            crate::record::decode(record).ok()?;
        let mut cursor = Self::new(millis, []);
        for (partition, position) in entries {
            if let Some(earlier) = cursor.positions.insert(partition, position) {
                let (millis, check) = (earlier.sequence.0, earlier.skip.try_into().ok()?);
                cursor.anchors.insert(partition, Anchor { millis, check });
            }
        }
        Some(cursor)
    }
}

/// An anchor is written as a first entry for its partition. Release 0.2 reads the entries into a map, where
/// the position replaces it.
impl fmt::Display for Cursor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut entries = Vec::new();
        for (partition, position) in &self.positions {
            let anchor = self.anchors.get(partition).map(|anchor| Position {
                sequence: Sequence(anchor.millis),
                skip: anchor.check.into(),
            });
            entries.extend(anchor.iter().chain([position]).map(|it| (*partition, *it)));
        }
        let mut bytes = crate::record::encode(&(self.millis, entries));
        bytes.extend(crc32c::crc32c(&bytes).to_be_bytes());
        f.write_str(CURSOR_PREFIX)?;
        bytes.iter().try_for_each(|byte| write!(f, "{byte:02x}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn release_0_2_reads_a_cursor_with_anchors() {
        let plain = Cursor::new(5, [(PartitionId(3), Sequence(700))]);
        let mut anchored = plain.clone();
        let (millis, check) = (1 << 40, 9);
        anchored
            .anchors
            .insert(PartitionId(3), Anchor { millis, check });
        let text = anchored.to_string();
        assert_eq!(Cursor::parse(&text), Some(anchored));
        // That release decodes the record as it is stored.
        let record = (CURSOR_PREFIX.len()..text.len() - 8).step_by(2);
        let record = record.map(|at| u8::from_str_radix(&text[at..at + 2], 16).expect("hex"));
        assert_eq!(crate::record::decode(&Vec::from_iter(record)), Ok(plain));
    }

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
