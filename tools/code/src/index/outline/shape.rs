//! A fingerprint of a function, which tells how similar it is to another.
//!
//! The sketch is a one-permutation `MinHash` of the runs of four tokens, in which all variables are
//! alike. The names of members and of what is called count, or all getters would be copies.

use rustc_hash::FxHashMap;

use super::tokens::{Kind, is_keyword, tokens};
use crate::languages::Language;
use crate::languages::ir::mix;

/// A shorter function has no shape: it is like too many others.
const TOKENS_MIN: usize = 24;
const RUN: usize = 4;
const BINS: usize = 64;
/// Parts of a sketch. Similar functions most likely agree in one of them.
pub(crate) const BANDS: usize = 16;
const BINS_PER_BAND: usize = 3;
/// A bin holds one of the printable characters after this one, which stands for an empty bin.
const EMPTY: u8 = b'#';
const VALUES: u8 = b'[' - EMPTY;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Shape {
    pub tokens: u32,
    /// Those with code.
    pub lines: u32,
    /// Equal if only names, comments and layout differ.
    pub structure: u64,
    /// Among those of one structure: equal if the names are equal too.
    pub names: u32,
    sketch: [u8; BINS],
}

impl Shape {
    pub fn of(language: Language, text: &str) -> Option<Self> {
        let (tokens, lines) = tokens(language, text);
        if tokens.len() < TOKENS_MIN {
            return None;
        }
        let (mut structure, mut names, mut first_indent) = (0, 0, None);
        let mut numbers = FxHashMap::<u64, u64>::default();
        numbers.reserve(tokens.len() / 4);
        let mut blind = Vec::with_capacity(tokens.len());
        for (at, &(kind, text)) in tokens.iter().enumerate() {
            if kind == Kind::Indent {
                let base = *first_indent.get_or_insert(text.len());
                structure = mix(structure, text.len().wrapping_sub(base) as u64);
                continue;
            }
            let hash = text.iter().fold(0xcbf2_9ce4_8422_2325_u64, |hash, byte| {
                (hash ^ u64::from(*byte)).wrapping_mul(0x100_0000_01b3)
            });
            if kind != Kind::Word || is_keyword(text) {
                structure = mix(structure, hash);
                blind.push(hash);
                continue;
            }
            let next = numbers.len() as u64;
            structure = mix(structure, *numbers.entry(hash).or_insert(next));
            names = mix(names, hash);
            let sign = |at: usize| tokens.get(at).map_or(&[][..], |token| token.1);
            let [second_last, last] = [2, 1].map(|back| sign(at.wrapping_sub(back)));
            let is_member = last == b"." || last == b":" && second_last == b":";
            let is_defined = matches!(last, b"" | b"def" | b"fn" | b"func" | b"function");
            let is_called = sign(at + 1) == b"(" && !is_defined;
            blind.push(if is_member || is_called { hash } else { 0 });
        }
        if blind.len() < TOKENS_MIN {
            return None;
        }
        let mut least = [None::<u64>; BINS];
        for run in blind.windows(RUN) {
            let hash = run.iter().copied().fold(1, mix);
            let bin = &mut least[hash as usize % BINS];
            *bin = Some(bin.map_or(hash, |old| old.min(hash)));
        }
        let character = |hash: u64| EMPTY + 1 + ((hash >> 8) % u64::from(VALUES)) as u8;
        Some(Self {
            tokens: blind.len() as u32,
            lines,
            structure,
            names: names as u32,
            sketch: least.map(|hash| hash.map_or(EMPTY, character)),
        })
    }

    pub fn encode(&self) -> String {
        let sketch = String::from_utf8_lossy(&self.sketch);
        format!(
            "{} {} {:x} {:x} {sketch}",
            self.tokens, self.lines, self.structure, self.names
        )
    }

    pub fn decode(text: &str) -> Option<Self> {
        let mut parts = text.split(' ');
        Some(Self {
            tokens: parts.next()?.parse().ok()?,
            lines: parts.next()?.parse().ok()?,
            structure: u64::from_str_radix(parts.next()?, 16).ok()?,
            names: u32::from_str_radix(parts.next()?, 16).ok()?,
            sketch: parts.next()?.as_bytes().try_into().ok()?,
        })
    }

    /// The estimated share of their runs that both have, from 0 to 1.
    pub fn similarity(&self, other: &Self) -> f64 {
        let (mut equal, mut filled) = (0_u32, 0_u32);
        for (own, theirs) in self.sketch.iter().zip(&other.sketch) {
            filled += u32::from(*own != EMPTY || *theirs != EMPTY);
            equal += u32::from(*own != EMPTY && own == theirs);
        }
        // A sketch does not see how often a run is repeated.
        let [a, b] = [self.tokens, other.tokens].map(f64::from);
        let by_size = 2.0 * a.min(b) / (a + b).max(1.0);
        (f64::from(2 * equal) / f64::from((filled + equal).max(1))).min(by_size)
    }

    /// The first filled bins from the beginning of a band on, with their places.
    pub fn band(&self, band: usize) -> u64 {
        let places = (0..BINS).map(|step| (band * (BINS / BANDS) + step) % BINS);
        let filled = places.filter(|at| self.sketch[*at] != EMPTY);
        filled.take(BINS_PER_BAND).fold(0, |key, at| {
            key << 16 | (at as u64) << 8 | u64::from(self.sketch[at])
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TOTAL: &str = "\
def total(items, rate):
    result = 0
    for item in items:
        if item.price > 100 and not item.is_gift:
            result += item.price * (1 - rate)
        else:
            result += item.price
    return round(result, 2)";

    fn shape(text: &str) -> Shape {
        Shape::of(Language::Python, text).unwrap()
    }

    #[test]
    fn layout_and_comments_do_not_count_but_indentation_does() {
        let formatted = TOTAL
            .replace("rate):", "\n  rate,\n):  # it's new\n    '''Sums.'''\n")
            .replace('\n', "\r\n");
        let lines = shape(TOTAL).lines + 2;
        assert_eq!(
            shape(&formatted),
            Shape {
                lines,
                ..shape(TOTAL)
            }
        );
        let indented = shape(&TOTAL.replace("    return", "        return"));
        assert_ne!(indented.structure, shape(TOTAL).structure);
        assert_eq!(Shape::decode(&indented.encode()), Some(indented));
    }

    #[test]
    fn names_count_only_by_their_pattern() {
        let (original, renamed) = (shape(TOTAL), shape(&TOTAL.replace("item", "row")));
        assert_eq!(original.structure, renamed.structure);
        assert_ne!(original.names, renamed.names);
        let mixed_up = shape(&TOTAL.replace("round(result", "round(rate"));
        assert_ne!(original.structure, mixed_up.structure);
    }

    #[test]
    fn an_edit_leaves_a_function_similar() {
        let edited = TOTAL
            .replace("result", "sum")
            .replace("100", "50")
            .replace("    return", "    log(sum)\n    return");
        let other = "def read(path, size):\n    with open(path) as file:\n        for line in file:\n            if len(line) > size:\n                yield line.strip().split(',')";
        assert!(shape(TOTAL).similarity(&shape(&edited)) > 0.8);
        assert!(shape(TOTAL).similarity(&shape(other)) < 0.3);
    }

    #[test]
    fn quotes_of_rust_open_no_string_that_is_none() {
        let (tokens, _) = tokens(Language::Rust, "f::<'a>('\"', \"//\\\"\") /* ' */ é");
        let texts = tokens.iter().map(|it| str::from_utf8(it.1).unwrap());
        assert_eq!(
            Vec::from_iter(texts).join(" "),
            "f : : < ' a > ( '\"' , \"//\\\"\" ) é"
        );
    }
}
