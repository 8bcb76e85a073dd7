//! What a memory's record keeps for text search. It is computed before the log, so what replicas
//! store never depends on their own analyser (ADR 0024).

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::BatchAnalyser;
use crate::limits::TERMS_PER_MEMORY_MAX;

/// A term's hash and its count, both little-endian.
const ENTRY_BYTES: usize = 10;

/// The first 64 bits of a token's BLAKE3 hash.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Term(pub u64);

impl Term {
    #[must_use]
    pub fn of(token: &str) -> Self {
        Self::of_bytes(token.as_bytes())
    }

    pub(super) fn of_bytes(token: &[u8]) -> Self {
        let mut first = [0; 8];
        first.copy_from_slice(&blake3::hash(token).as_bytes()[..8]);
        Self(u64::from_le_bytes(first))
    }
}

/// The distinct terms of a text with their counts, in ascending order.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "Vec<u8>")]
pub struct Terms(Vec<u8>);

/// Bytes that are not an encoding of [`Terms`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the terms of a memory are malformed")]
#[non_exhaustive]
pub struct MalformedTerms;

impl Terms {
    /// Analyses a text. Terms that first appear after [`TERMS_PER_MEMORY_MAX`] others are left out.
    #[must_use]
    pub fn of(text: &str) -> Self {
        MemoryText::of(text).terms
    }

    pub(super) fn counted(mut terms: Vec<Term>) -> Self {
        if terms.len() > TERMS_PER_MEMORY_MAX {
            let mut kept = BTreeSet::new();
            terms.retain(|term| {
                kept.contains(term) || kept.len() < TERMS_PER_MEMORY_MAX && kept.insert(*term)
            });
        }
        terms.sort_unstable();
        let runs = || terms.chunk_by(Term::eq);
        let mut bytes = Vec::with_capacity(runs().count() * ENTRY_BYTES);
        for run in runs() {
            bytes.extend(run[0].0.to_le_bytes());
            bytes.extend(u16::try_from(run.len()).unwrap_or(u16::MAX).to_le_bytes());
        }
        Self(bytes)
    }

    /// Whether the text may have had more terms than these.
    #[must_use]
    pub fn is_full(&self) -> bool {
        self.entries().len() == TERMS_PER_MEMORY_MAX
    }

    pub fn iter(&self) -> impl Iterator<Item = (Term, u16)> + '_ {
        self.entries().iter().map(decode)
    }

    /// How often a term occurs.
    #[must_use]
    pub fn count(&self, term: Term) -> u16 {
        let entries = self.entries();
        let found = entries.binary_search_by_key(&term, |entry| decode(entry).0);
        found.map_or(0, |place| decode(&entries[place]).1)
    }

    /// The number of tokens.
    #[must_use]
    pub fn length(&self) -> u32 {
        self.iter().map(|(_, count)| u32::from(count)).sum()
    }

    #[must_use]
    pub fn as_bytes(&self) -> &[u8] {
        &self.0
    }

    fn entries(&self) -> &[[u8; ENTRY_BYTES]] {
        self.0.as_chunks().0
    }
}

fn decode(entry: &[u8; ENTRY_BYTES]) -> (Term, u16) {
    let [term @ .., low, high] = *entry;
    (
        Term(u64::from_le_bytes(term)),
        u16::from_le_bytes([low, high]),
    )
}

impl TryFrom<Vec<u8>> for Terms {
    type Error = MalformedTerms;

    fn try_from(bytes: Vec<u8>) -> Result<Self, MalformedTerms> {
        let is_whole = bytes.len().is_multiple_of(ENTRY_BYTES);
        let terms = Self(bytes);
        let is_sound = is_whole
            && terms.entries().len() <= TERMS_PER_MEMORY_MAX
            && terms.iter().all(|(_, count)| count > 0)
            && terms.iter().is_sorted_by(|one, next| one.0 < next.0);
        is_sound.then_some(terms).ok_or(MalformedTerms)
    }
}

/// Names the vector that a model makes of a text: the key of the embedding cache.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct VectorKey(pub [u8; 16]);

impl VectorKey {
    #[must_use]
    pub fn of(model: &str, text: &str) -> Self {
        let mut hasher = blake3::Hasher::new();
        hasher.update(&(model.len() as u64).to_le_bytes());
        hasher.update(model.as_bytes()).update(text.as_bytes());
        let mut first = [0; 16];
        first.copy_from_slice(&hasher.finalize().as_bytes()[..16]);
        Self(first)
    }
}

/// What was derived from a memory's content. Field order is the on-disk format.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct MemoryText {
    /// Version of the analyser that made the terms.
    pub analyser: u32,
    pub terms: Terms,
    /// Set if the space's embedder made the memory's vector. A caller's vector has none, so that
    /// it never answers for the model.
    pub vector_key: Option<VectorKey>,
}

impl MemoryText {
    /// With the terms of this build's analyser.
    #[must_use]
    pub fn of(content: &str) -> Self {
        BatchAnalyser::default().text(content)
    }

    #[must_use]
    pub fn new(analyser: u32, terms: Terms, vector_key: Option<VectorKey>) -> Self {
        Self {
            analyser,
            terms,
            vector_key,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn terms_count_their_tokens() {
        let terms = Terms::of("harbour budget harbour");
        assert_eq!(terms.length(), 3);
        assert_eq!(terms.count(Term::of("harbour")), 2);
        assert_eq!(terms.count(Term::of("kettle")), 0);
        assert_eq!(Terms::try_from(terms.as_bytes().to_vec()), Ok(terms));
    }

    #[test]
    fn malformed_bytes_are_refused() {
        let entry = |term: u8, count: u8| [term, 0, 0, 0, 0, 0, 0, 0, count, 0];
        let cases = [
            vec![1],
            entry(1, 0).to_vec(),
            [entry(2, 1), entry(1, 1)].concat(),
            [entry(1, 1), entry(1, 1)].concat(),
        ];
        for bytes in cases {
            assert_eq!(Terms::try_from(bytes), Err(MalformedTerms));
        }
    }

    #[test]
    fn a_text_keeps_its_first_terms() {
        let words = (0..TERMS_PER_MEMORY_MAX + 5).map(|number| format!("{number} "));
        let terms = Terms::of(&words.collect::<String>());
        assert!(terms.is_full());
        assert_eq!(terms.count(Term::of("7")), 1);
    }
}
