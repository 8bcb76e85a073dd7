//! The vector of a long turn: the mean of the vectors of its parts, so that all of the turn can be found (ADR 0049).

use std::collections::BTreeSet;

use engram_cluster::control::SpaceRecord;
use engram_cluster::routing::Deadline;
use engram_core::command::Op;
use engram_core::conversation::MESSAGE_LABEL;
use engram_core::text::VectorKey;

use super::vectors::{Embedder, TextVector};
use crate::base::failure::Failure;
use crate::base::reads::Reading;
use crate::base::token::{Freshness, Positions};
use crate::memories::MemoriesRoom;

/// A longer turn is embedded in parts of at most this size, which small models read whole.
pub(crate) const TURN_PART_BYTES_MAX: usize = 600;
/// Parts that are embedded of one turn. Those of a longer turn are chosen evenly, and keywords cover all of it.
const TURN_PARTS_MAX: usize = 64;

/// About the texts that are embedded for a turn of so many bytes.
pub(crate) fn parts_in(bytes: usize) -> usize {
    (bytes / TURN_PART_BYTES_MAX + 1).min(TURN_PARTS_MAX)
}

/// A text to embed.
#[derive(Clone, Copy)]
pub struct Content<'a> {
    pub text: &'a str,
    pub is_turn: bool,
}

impl<'a> Content<'a> {
    pub(crate) fn has_parts(self) -> bool {
        self.is_turn && self.text.len() > TURN_PART_BYTES_MAX
    }

    /// At least one. Also says whether some are left out.
    fn parts(self) -> (Vec<&'a str>, bool) {
        if !self.has_parts() {
            return (vec![self.text], false);
        }
        let (mut parts, mut rest) = (Vec::new(), self.text.trim());
        while rest.len() > TURN_PART_BYTES_MAX {
            let (part, after) = rest.split_at(end_of_first_part(rest));
            parts.push(part.trim_end());
            rest = after.trim_start();
        }
        parts.push(rest);
        let (all, kept) = (parts.len(), parts.len().min(TURN_PARTS_MAX));
        let chosen = (0..kept).map(|at| parts[at * (all - 1) / (kept - 1).max(1)]);
        (chosen.collect(), kept < all)
    }
}

/// Parts have about equal sizes, and end with a line, a sentence or a word if they can.
fn end_of_first_part(text: &str) -> usize {
    let even = text.len() / text.len().div_ceil(TURN_PART_BYTES_MAX);
    let size = (even + TURN_PART_BYTES_MAX / 8).min(TURN_PART_BYTES_MAX);
    let head = &text[..text.floor_char_boundary(size)];
    let sentence = head.rfind('\n').max(head.rfind(". ").map(|at| at + 1));
    let mut ends = [sentence, head.rfind(' ')].into_iter().flatten();
    ends.find(|end| *end >= size / 2).unwrap_or(head.len())
}

impl MemoriesRoom {
    /// The ids of the messages to which the operations give a long content. An update does not say what it changes.
    pub(super) async fn updated_long_turns(
        &self,
        space: &SpaceRecord,
        ops: &[Op],
        deadline: Deadline,
    ) -> Result<BTreeSet<String>, Failure> {
        let is_long = |content: &String| content.len() > TURN_PART_BYTES_MAX;
        let ids = Vec::from_iter(ops.iter().filter_map(|op| match op {
            Op::Update(update)
                if update.embedding.is_none() && update.content.as_ref().is_some_and(is_long) =>
            {
                Some(update.id.as_str().to_owned())
            }
            _ => None,
        }));
        if ids.is_empty() {
            return Ok(BTreeSet::new());
        }
        let reading = Reading::new(space, &Freshness::Linearizable, deadline);
        let mut positions = Positions::default();
        let mut stored = self.stored(&reading, &ids, false, &mut positions).await?;
        stored.retain(|_, it| it.labels.iter().any(|label| label == MESSAGE_LABEL));
        Ok(stored.into_keys().collect())
    }

    /// One vector for each content.
    pub(crate) async fn content_vectors(
        &self,
        embedder: Embedder<'_>,
        contents: &[Content<'_>],
        deadline: Deadline,
    ) -> Result<Vec<TextVector>, Failure> {
        let parts = Vec::from_iter(contents.iter().map(|it| it.parts()));
        let texts = Vec::from_iter(parts.iter().flat_map(|it| &it.0).copied());
        let mut found = self.vectors(embedder, &texts, deadline).await?.into_iter();
        let mut vectors = Vec::new();
        for (parts, is_truncated) in &parts {
            let sum = found.by_ref().take(parts.len()).reduce(TextVector::plus);
            vectors.extend(sum.map(|it| TextVector {
                truncated: it.truncated || *is_truncated,
                ..it
            }));
        }
        for (found, content) in vectors.iter_mut().zip(contents) {
            if content.has_parts() {
                found.key = VectorKey::of(embedder.identity, content.text);
                normalise(&mut found.vector);
            }
        }
        Ok(vectors)
    }
}

impl TextVector {
    fn plus(mut self, part: Self) -> Self {
        for (sum, it) in self.vector.iter_mut().zip(part.vector) {
            *sum += it;
        }
        self.truncated |= part.truncated;
        self.is_cached &= part.is_cached;
        self
    }
}

fn normalise(vector: &mut [f32]) {
    let length = vector.iter().map(|it| it * it).sum::<f32>().sqrt();
    if length.is_normal() {
        vector.iter_mut().for_each(|it| *it /= length);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parts(text: &str) -> (Vec<&str>, bool) {
        let is_turn = true;
        Content { text, is_turn }.parts()
    }

    #[test]
    fn parts_cover_the_turn_in_any_script() {
        for unit in ["One sentence. ", "word ", "語", "x", "a\n\n", "é  "] {
            for count in [1, 43, 200, 601, 2_000] {
                let text = unit.repeat(count);
                let (parts, is_truncated) = parts(&text);
                let letters = |text: &str| text.replace(char::is_whitespace, "");
                assert_eq!(letters(&parts.concat()), letters(&text));
                let fits = |it: &&str| (1..=TURN_PART_BYTES_MAX).contains(&it.len());
                assert!(parts.iter().all(fits) && !is_truncated, "{unit} {count}");
            }
        }
    }

    #[test]
    fn a_very_long_turn_keeps_its_beginning_and_its_end() {
        let text = format!("First. {} Last.", "More words. ".repeat(20_000));
        let (parts, is_truncated) = parts(&text);
        assert_eq!((parts.len(), is_truncated), (TURN_PARTS_MAX, true));
        assert!(parts[0].starts_with("First") && parts[TURN_PARTS_MAX - 1].ends_with("Last."));
    }
}
