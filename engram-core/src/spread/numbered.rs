//! Arrivals that are addressed by the receiver's vertex numbers, so that it adds them up without a lookup.
//!
//! Numbers ascend. Each arrival is a head of 16 bits and an amount of 1 to 8 bytes, both little-endian. The head has
//! the distance from the previous number in its upper 13 bits, and the amount's length minus one in the lower 3.
//! Arrivals of 0 bridge a longer distance.

use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

const HEAD_BYTES: usize = 2;
const LENGTH_BITS: u32 = 3;
const DISTANCE_MAX: u32 = u16::MAX as u32 >> LENGTH_BITS;
/// The longest arrival.
const ARRIVAL_BYTES: usize = HEAD_BYTES + size_of::<u64>();

#[derive(Clone, Debug, Default)]
pub(super) struct Numbered {
    bytes: Vec<u8>,
    /// Arrivals above 0.
    pub len: u64,
    pub sum: u128,
    /// The greatest number.
    pub last: u32,
}

impl Numbered {
    /// Appends amounts above 0. Their numbers must ascend from [`Self::last`].
    pub fn extend(&mut self, arrivals: &[(u32, u64)]) {
        let Some((greatest, _)) = arrivals.last() else {
            return;
        };
        let bridges = (greatest - self.last) / DISTANCE_MAX;
        let (mut end, mut last, mut sum) = (self.bytes.len(), self.last, self.sum);
        let room = (arrivals.len() + bridges as usize) * ARRIVAL_BYTES;
        self.bytes.resize(end + room, 0);
        let bytes = &mut self.bytes[..];
        // It writes the whole amount, and the next arrival overwrites the zeros. That needs no branch.
        let mut put = |distance: u32, amount: u64| {
            let extra_bytes = (amount | 1).ilog2() / 8;
            let head = (distance << LENGTH_BITS | extra_bytes) as u16;
            let arrival = &mut bytes[end..end + ARRIVAL_BYTES];
            arrival[..HEAD_BYTES].copy_from_slice(&head.to_le_bytes());
            arrival[HEAD_BYTES..].copy_from_slice(&amount.to_le_bytes());
            end += HEAD_BYTES + 1 + extra_bytes as usize;
        };
        for &(number, amount) in arrivals {
            let mut distance = number - last;
            while distance > DISTANCE_MAX {
                put(DISTANCE_MAX, 0);
                distance -= DISTANCE_MAX;
            }
            put(distance, amount);
            last = number;
            sum += u128::from(amount);
        }
        self.bytes.truncate(end);
        (self.last, self.sum) = (last, sum);
        self.len += arrivals.len() as u64;
    }

    /// Visits each number and its amount, which may be 0.
    #[inline]
    pub fn for_each(&self, mut visit: impl FnMut(u32, u64)) {
        let read = read(&self.bytes, |number, amount| visit(number as u32, amount));
        debug_assert!(read.is_some(), "the bytes were written or checked here");
    }

    fn decode(bytes: &[u8]) -> Option<Self> {
        let (mut len, mut sum) = (0, 0);
        let last = read(bytes, |_, amount| {
            len += u64::from(amount > 0);
            sum += u128::from(amount);
        })?;
        Some(Self {
            last: u32::try_from(last).ok()?,
            bytes: bytes.to_vec(),
            len,
            sum,
        })
    }
}

/// Returns the last number, or `None` if an arrival is cut.
#[inline]
fn read(mut bytes: &[u8], mut visit: impl FnMut(u64, u64)) -> Option<u64> {
    let mut number = 0;
    while !bytes.is_empty() {
        let padded = || std::array::from_fn(|at| bytes.get(at).copied().unwrap_or(0));
        let arrival: [u8; ARRIVAL_BYTES] = bytes.first_chunk().copied().unwrap_or_else(padded);
        let [low, high, amount @ ..] = arrival;
        let extra_bytes = low % (1 << LENGTH_BITS);
        bytes = bytes.get(HEAD_BYTES + 1 + usize::from(extra_bytes)..)?;
        number += u64::from(u16::from_le_bytes([low, high]) >> LENGTH_BITS);
        let mask = u64::MAX >> (56 - 8 * extra_bytes);
        visit(number, u64::from_le_bytes(amount) & mask);
    }
    Some(number)
}

impl Serialize for Numbered {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_bytes(&self.bytes)
    }
}

impl<'de> Deserialize<'de> for Numbered {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Self::decode(<&[u8]>::deserialize(deserializer)?)
            .ok_or_else(|| D::Error::custom("a numbered arrival is cut or out of range"))
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::{btree_map, vec};
    use proptest::prelude::*;

    use super::*;

    fn arrivals_of(numbered: &Numbered) -> Vec<(u32, u64)> {
        let mut all = Vec::new();
        numbered.for_each(|number, amount| all.extend((amount > 0).then_some((number, amount))));
        all
    }

    proptest! {
        #[test]
        fn it_reads_what_it_has_written(
            amounts in btree_map(
                prop_oneof![0..40_u32, 0..100_000_u32, (0..4_u32).prop_map(|it| it * DISTANCE_MAX)],
                (any::<u64>(), 0..64_u32).prop_map(|(bits, shift)| (bits >> shift).max(1)),
                1..40,
            ),
            chunk in 1..9_usize,
        ) {
            let (arrivals, mut written) = (Vec::from_iter(amounts), Numbered::default());
            arrivals.chunks(chunk).for_each(|it| written.extend(it));
            let read = Numbered::decode(&written.bytes).unwrap();
            prop_assert_eq!((read.len, read.sum, read.last), (written.len, written.sum, written.last));
            prop_assert_eq!(arrivals_of(&read), arrivals);
            prop_assert!(Numbered::decode(&written.bytes[..written.bytes.len() - 1]).is_none());
        }

        #[test]
        fn any_bytes_that_it_accepts_stay_within_their_last_number(bytes in vec(any::<u8>(), 0..30)) {
            if let Some(read) = Numbered::decode(&bytes) {
                prop_assert!(arrivals_of(&read).iter().all(|(number, _)| *number <= read.last));
            }
        }
    }
}
