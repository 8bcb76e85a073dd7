//! Search among the files, symbols and documents.

use engram_client::types::{Memory, SearchMode};
use futures::future::BoxFuture;
use schemars::JsonSchema;
use serde::Serialize;

use super::limits::{HITS_MAX, SYMBOL_BYTES_MAX};
use super::{CodeGraph, Error, Index, Item};
use crate::questions::error::within;
use crate::schema::ID_BYTES_MAX;

const KEYWORDS_ONLY: &str = "the embedder failed, so only keywords were compared";

/// The answer of [`CodeGraph::find`].
#[derive(Clone, Debug, PartialEq, Serialize, JsonSchema)]
#[non_exhaustive]
pub struct Found {
    pub index: Index,
    /// The best first.
    pub hits: Vec<Hit>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub warning: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Serialize, JsonSchema)]
#[non_exhaustive]
pub struct Hit {
    #[serde(flatten)]
    pub item: Item,
    /// The question is its name. Such hits come first.
    pub exact: bool,
    /// Greater is better, within one answer. 0: found by its name alone.
    pub score: f64,
    /// The stored text.
    #[serde(skip)]
    pub content: String,
}

fn is_of_embedder(code: &str) -> bool {
    code.contains("EMBEDDER") || matches!(code, "WRONG_MODEL" | "TEXT_REFUSED")
}

impl CodeGraph {
    /// The files, symbols and documents that best answer a question, by keywords and, if the space
    /// has an embedder, by meaning.
    ///
    /// # Errors
    /// See [`Error`].
    pub fn find<'a>(
        &'a self,
        question: &'a str,
        limit: usize,
    ) -> BoxFuture<'a, Result<Found, Error>> {
        Box::pin(async move {
            within("the limit", limit, 1, HITS_MAX)?;
            let question = question.trim();
            // First, so that a space without an index fails for that reason.
            let index = self.index().await?;
            let (named, (searched, warning)) = futures::try_join!(
                self.exactly_named(question),
                self.search_or_keywords(question, limit)
            )?;
            let hit = |(memory, score): (Memory, f64), exact| Hit {
                item: Item::new(&memory),
                exact,
                score,
                content: memory.content,
            };
            let score_of = |memory: &Memory| {
                searched
                    .iter()
                    .find(|it| it.0.id == memory.id)
                    .map_or(0.0, |it| it.1)
            };
            let mut hits = Vec::from_iter(named.into_iter().map(|memory| {
                let score = score_of(&memory);
                hit((memory, score), true)
            }));
            hits.sort_by(|a, b| b.score.total_cmp(&a.score));
            for found in searched {
                if hits.iter().all(|it| it.item.id != found.0.id) {
                    hits.push(hit(found, false));
                }
            }
            hits.truncate(limit);
            Ok(Found {
                index,
                hits,
                warning,
            })
        })
    }

    async fn exactly_named(&self, question: &str) -> Result<Vec<Memory>, Error> {
        if question.is_empty()
            || question.len() > SYMBOL_BYTES_MAX
            || question.contains(char::is_whitespace)
        {
            return Ok(Vec::new());
        }
        if question.len() <= ID_BYTES_MAX {
            let by_id = self.questions.get(vec![question.to_owned()]).await?;
            if by_id.iter().any(|memory| Item::live(memory).is_some()) {
                return Ok(by_id);
            }
        }
        Ok(self.questions.named(question).await?.0)
    }

    async fn search_or_keywords(
        &self,
        question: &str,
        limit: usize,
    ) -> Result<(Vec<(Memory, f64)>, Option<String>), Error> {
        // The graph mode would favour whatever is called from everywhere.
        match self
            .questions
            .search(question, SearchMode::Fused, limit)
            .await
        {
            Err(Error::Client(error)) if is_of_embedder(&error.code) => {
                let hits = self
                    .questions
                    .search(question, SearchMode::Keyword, limit)
                    .await?;
                Ok((hits, Some(format!("{KEYWORDS_ONLY}: {}", error.message))))
            }
            hits => Ok((hits?, None)),
        }
    }
}
