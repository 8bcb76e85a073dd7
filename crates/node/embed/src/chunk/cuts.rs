//! Picks where to cut a text. The choice depends on the text at each place and not on its offset, so
//! two windows that mostly overlap mostly pick the same place.

use std::cmp::Reverse;
use std::ops::Range;

use super::outline::Outline;

/// Bytes after a place that decide between places of one rank.
const HASHED_BYTES: usize = 32;

/// What begins at a place, from the worst cut to the best.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Rank {
    Character,
    Word,
    Sentence,
    Line,
    Paragraph,
    Block,
    Heading(Reverse<u8>),
}

/// The best character boundary in `window`, or the first one after its start if it has none.
pub fn best(text: &str, outline: &Outline, window: Range<usize>) -> usize {
    let first = text.ceil_char_boundary(window.start);
    let mut best = (Rank::Character, 0, first);
    for at in window.filter(|at| text.is_char_boundary(*at)) {
        let rank = rank(text, outline, at);
        if rank >= best.0 {
            best = best.max((rank, hash(&text.as_bytes()[at..]), at));
        }
    }
    best.2
}

fn rank(text: &str, outline: &Outline, at: usize) -> Rank {
    let before = &text[..at];
    if let Some(lines) = before.strip_suffix('\n') {
        return match outline.heading_level_at(at) {
            Some(level) => Rank::Heading(Reverse(level)),
            None if outline.begins_block(at) => Rank::Block,
            None if lines.ends_with('\n') || lines.ends_with("\n\r") => Rank::Paragraph,
            None => Rank::Line,
        };
    }
    match before.strip_suffix([' ', '\t']) {
        Some(words) if words.ends_with(['.', '!', '?']) => Rank::Sentence,
        Some(_) => Rank::Word,
        None if before.ends_with(['。', '！', '？']) => Rank::Sentence,
        None => Rank::Character,
    }
}

/// FNV-1a. A change would move the chunks of every document that is added again.
fn hash(bytes: &[u8]) -> u64 {
    let step = |hash: u64, byte: &u8| (hash ^ u64::from(*byte)).wrapping_mul(0x100_0000_01b3);
    let hashed = bytes.iter().take(HASHED_BYTES);
    hashed.fold(0xcbf2_9ce4_8422_2325, step)
}
