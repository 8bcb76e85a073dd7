//! Embedders without a model, a clock or a thread, for the simulation and unit tests.

use std::collections::BTreeSet;
use std::time::Duration;

use async_trait::async_trait;
use engram_api::embedding::{Chunk, EmbedError, Embedded, Embedders, Format, Model, Purpose};

const DIMENSION_MAX: u32 = 4_096;

/// Embeds a text as the bag of its hashed words. The name `hashed-N` gives N dimensions, and
/// `hashed-N@S` is another model, whose components are shifted by S. A token is a run of characters between white space.
#[derive(Clone, Copy, Debug, Default)]
pub struct Hashed;

impl Hashed {
    /// Tokens of a text that reach its vector.
    pub const TOKENS_MAX: usize = 64;
}

#[async_trait]
impl Embedders for Hashed {
    async fn model(&self, name: &str) -> Result<Model, EmbedError> {
        let dimension = shifted(name)
            .0
            .strip_prefix("hashed-")
            .and_then(|it| it.parse().ok());
        let dimension = dimension.filter(|it| (1..=DIMENSION_MAX).contains(it));
        Ok(Model {
            identity: name.to_owned(),
            dimension: dimension.ok_or_else(|| EmbedError::unknown(name, "hashed-N"))?,
        })
    }

    async fn embed(
        &self,
        name: &str,
        identity: &str,
        texts: Vec<String>,
        _: Purpose,
        _: Duration,
    ) -> Result<Vec<Embedded>, EmbedError> {
        let model = self.model(name).await?;
        model.check_identity(name, identity)?;
        let embed = |text: &String| Embedded {
            vector: bag_of_words(text, model.dimension as usize, shifted(name).1),
            truncated: count(text) > Self::TOKENS_MAX,
        };
        Ok(texts.iter().map(embed).collect())
    }

    async fn exceeds_limit(
        &self,
        name: &str,
        _: &str,
        texts: Vec<String>,
    ) -> Result<Vec<bool>, EmbedError> {
        self.model(name).await?;
        let exceeds = |text: &String| count(text) > Self::TOKENS_MAX;
        Ok(texts.iter().map(exceeds).collect())
    }

    async fn chunk(
        &self,
        name: Option<&str>,
        title: String,
        text: String,
        _: Format,
    ) -> Result<Vec<Chunk>, EmbedError> {
        if let Some(name) = name {
            self.model(name).await?;
        }
        let room = Self::TOKENS_MAX - count(&title).min(Self::TOKENS_MAX / 2);
        let (mut chunks, mut rest, mut line) = (Vec::new(), text.as_str(), 1);
        while !rest.trim().is_empty() {
            let head = prefix(rest, room);
            chunks.push(Chunk {
                text: head.to_owned(),
                heading: String::new(),
                line,
            });
            let tail = rest[head.len()..].trim_start();
            line += rest[..rest.len() - tail.len()].matches('\n').count() as u32;
            rest = tail;
        }
        Ok(chunks)
    }

    async fn count_tokens(
        &self,
        tokenizer: &str,
        texts: Vec<String>,
    ) -> Result<Vec<usize>, EmbedError> {
        if !tokenizer.is_empty() {
            return Err(EmbedError::unsupported("a model's tokenizer"));
        }
        Ok(texts.iter().map(|text| count(text)).collect())
    }

    /// The share of the query's words that each passage has.
    async fn rerank(&self, query: String, passages: Vec<String>) -> Result<Vec<f32>, EmbedError> {
        let asked: BTreeSet<String> = words(&query).collect();
        let score = |passage: &String| {
            let found: BTreeSet<String> = words(passage).collect();
            asked.intersection(&found).count() as f32 / asked.len().max(1) as f32
        };
        Ok(passages.iter().map(score).collect())
    }
}

/// In lower case.
fn words(text: &str) -> impl Iterator<Item = String> {
    let words = text.split(|c: char| !c.is_alphanumeric());
    words.filter(|word| !word.is_empty()).map(str::to_lowercase)
}

/// The name without its shift, and the shift.
fn shifted(name: &str) -> (&str, usize) {
    let parts = name.split_once('@');
    parts
        .and_then(|(base, shift)| Some((base, shift.parse().ok()?)))
        .unwrap_or((name, 0))
}

fn count(text: &str) -> usize {
    text.split_whitespace().count()
}

/// All of `text` if it has no more than `tokens` tokens.
fn prefix(text: &str, tokens: usize) -> &str {
    match text.split_whitespace().nth(tokens) {
        Some(next) => text[..next.as_ptr().addr() - text.as_ptr().addr()].trim_end(),
        None => text,
    }
}

/// Of unit length, also for a text without words.
fn bag_of_words(text: &str, dimension: usize, shift: usize) -> Vec<f32> {
    let mut vector = vec![0.0_f32; dimension];
    for word in words(prefix(text, Hashed::TOKENS_MAX)) {
        let [a, b, c, d, ..] = *blake3::hash(word.as_bytes()).as_bytes();
        vector[u32::from_le_bytes([a, b, c, d]) as usize % dimension] += 1.0;
    }
    if vector.iter().all(|value| *value == 0.0) {
        vector[0] = 1.0;
    }
    vector.rotate_right(shift % dimension);
    let length = vector.iter().map(|value| value * value).sum::<f32>().sqrt();
    vector.iter().map(|value| value / length).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use engram_api::embedding::EmbedErrorKind;

    async fn embed(identity: &str, texts: &[&str]) -> Result<Vec<Embedded>, EmbedError> {
        let texts = texts.iter().map(ToString::to_string).collect();
        let (purpose, budget) = (Purpose::Document, Duration::ZERO);
        Hashed
            .embed("hashed-32", identity, texts, purpose, budget)
            .await
    }

    #[tokio::test]
    async fn the_same_words_give_the_same_vector() {
        let texts = ["Harbour budget", "budget, harbour!", "lighthouse"];
        let found = embed("hashed-32", &texts).await.unwrap();
        assert_eq!(found[0].vector.len(), 32);
        assert_eq!(found[0], found[1]);
        assert_ne!(found[0], found[2]);
    }

    #[tokio::test]
    async fn another_identity_or_name_is_refused() {
        let other = embed("hashed-16", &["a"]).await.unwrap_err();
        assert_eq!(other.kind, EmbedErrorKind::Mismatch);
        let unknown = Hashed.model("builtin").await.unwrap_err();
        assert_eq!(unknown.kind, EmbedErrorKind::Unknown);
    }

    #[tokio::test]
    async fn a_passage_scores_by_the_words_of_the_query_that_it_has() {
        let passages = ["the budget of the harbour", "Budget, budget!", ""];
        let scores = Hashed.rerank("Harbour budget?".into(), passages.map(String::from).into());
        assert_eq!(scores.await.unwrap(), [1.0, 0.5, 0.0]);
    }

    #[tokio::test]
    async fn chunks_leave_room_for_the_title() {
        let chunking = Hashed.chunk(None, "a title".into(), "word\n".repeat(100), Format::Text);
        let chunks = chunking.await.unwrap();
        let shape: Vec<_> = chunks.iter().map(|it| (it.line, count(&it.text))).collect();
        assert_eq!(shape, [(1, 62), (63, 38)]);
    }
}
