//! Sorts byte strings by words of seven bytes. A comparison then reads no string, which would miss the cache.

/// The last byte of a word is the string's length, up to one more than this.
const WORD_BYTES: usize = 7;
/// So few strings are compared directly.
const FEW: usize = 4;
/// So are those that still tie after this many words, which bounds the recursion.
const LEVELS: usize = 16;
/// So many strings are fetched together, so that their cache misses overlap.
const FETCHED: usize = 64;

/// Stands for a string. Equal strings are ordered by `position`.
#[derive(Clone, Copy)]
pub struct Entry {
    /// The string's [`word`]. A sort overwrites it.
    pub word: u64,
    pub position: u64,
}

/// Strings with different words are in the order of those.
#[inline]
pub fn word(bytes: &[u8]) -> u64 {
    match bytes.first_chunk() {
        Some(first) => (u64::from_be_bytes(*first) & !0xff) | (WORD_BYTES as u64 + 1),
        None => (bytes.iter().enumerate()).fold(bytes.len() as u64, |word, (at, byte)| {
            word | (u64::from(*byte) << (8 * (WORD_BYTES - at)))
        }),
    }
}

#[inline]
pub fn common_prefix(one: &[u8], other: &[u8]) -> usize {
    let mut length = 0;
    for (a, b) in one.as_chunks::<8>().0.iter().zip(other.as_chunks::<8>().0) {
        let difference = u64::from_le_bytes(*a) ^ u64::from_le_bytes(*b);
        if difference != 0 {
            return length + (difference.trailing_zeros() / u8::BITS) as usize;
        }
        length += 8;
    }
    let rest = one[length..].iter().zip(&other[length..]);
    length + rest.take_while(|(a, b)| a == b).count()
}

/// `string` returns the string at a position.
pub fn sort<'a>(entries: &mut [Entry], string: &impl Fn(u64) -> &'a [u8]) {
    sort_from(entries, (0, 0), string);
}

/// All strings share their first `depth` bytes, and the words are of what follows.
fn sort_from<'a>(
    entries: &mut [Entry],
    (depth, level): (usize, usize),
    string: &impl Fn(u64) -> &'a [u8],
) {
    entries.sort_unstable_by_key(|it| it.word);
    let (mut end, mut fetched) = (0, 0);
    while let Some(&first) = entries.get(end) {
        let start = end;
        end += (entries[start..].iter())
            .take_while(|it| it.word == first.word)
            .count();
        if end - start == 1 {
            continue;
        }
        if usize::from(first.word as u8) <= WORD_BYTES {
            entries[start..end].sort_unstable_by_key(|it| it.position);
            continue;
        }
        if level == 0 && fetched < end {
            fetched = entries.len().min(start + FETCHED);
            for entry in &entries[start..fetched] {
                std::hint::black_box(string(entry.position).last().copied());
            }
        }
        let tied = &mut entries[start..end];
        if tied.len() <= FEW || level == LEVELS {
            tied.sort_unstable_by_key(|it| (&string(it.position)[depth..], it.position));
            continue;
        }
        let mut shared = &string(first.position)[depth..];
        for entry in &tied[1..] {
            shared = &shared[..common_prefix(shared, &string(entry.position)[depth..])];
            if shared.len() == WORD_BYTES {
                break;
            }
        }
        let depth = depth + shared.len();
        for entry in &mut *tied {
            entry.word = word(&string(entry.position)[depth..]);
        }
        sort_from(tied, (depth, level + 1), string);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_shared_prefixes_sort_as_by_comparison() {
        let string = |n: usize| "\0".repeat(n * 31 % 150) + &"ab".repeat(n % 7);
        let strings = Vec::from_iter((0..6_000).map(string));
        let string = |position: u64| strings[position as usize].as_bytes();
        let mut expected = Vec::from_iter(0..strings.len() as u64);
        let mut entries = Vec::from_iter(expected.iter().map(|&position| Entry {
            word: word(string(position)),
            position,
        }));
        sort(&mut entries, &string);
        expected.sort_by_key(|it| string(*it));
        assert!(entries.iter().map(|it| it.position).eq(expected));
    }
}
