//! Context: the results of a search, packed into a token budget.

use engram_cluster::routing::Deadline;
use engram_core::search::Shingles;
use engram_proto::v1;

use super::Services;
use super::failure::Failure;
use super::input;
use super::search::SEARCH_LIMIT_MAX;

/// Tokens of a context that names no budget.
const CONTEXT_TOKENS_DEFAULT: usize = 2_000;
/// Largest budget of a context, in tokens.
const CONTEXT_TOKENS_MAX: usize = 1_000_000;
/// A context searches for one hit per so many tokens of its budget, and ten more.
const TOKENS_PER_HIT: usize = 50;

/// A hit as it appears in the context.
struct Block {
    passage: v1::ContextPassage,
    text: String,
}

fn header(id: &str) -> String {
    format!("[{id}]\n")
}

fn joined(blocks: &[Block]) -> String {
    Vec::from_iter(blocks.iter().map(|block| block.text.as_str())).join("\n\n")
}

impl Services {
    pub(crate) async fn context(
        &self,
        request: v1::ContextRequest,
        deadline: Deadline,
    ) -> Result<v1::ContextResponse, Failure> {
        let budget = match request.tokens {
            0 => CONTEXT_TOKENS_DEFAULT,
            tokens => tokens as usize,
        };
        input::at_most("tokens", "tokens", budget, CONTEXT_TOKENS_MAX)?;
        let search = v1::SearchRequest {
            space: request.space,
            query: request.query,
            mode: request.mode,
            limit: (10 + budget / TOKENS_PER_HIT).min(SEARCH_LIMIT_MAX) as u32,
            filter: request.filter,
            explain: false,
            with_content: true,
            vector: request.vector,
            consistency: request.consistency,
            token: request.token,
        };
        let found = Box::pin(self.search(search, deadline)).await?;
        let blocks = self
            .router()
            .seams()
            .blocking(|| distinct(found.hits))
            .await;
        let mut blocks = self.fitting(blocks, budget, deadline).await?;
        // Tokens can merge or split where blocks meet, so only the count of the whole text is binding.
        loop {
            let text = joined(&blocks);
            let tokens = self
                .tokens(vec![text.clone()], deadline)
                .await?
                .iter()
                .sum::<usize>();
            if tokens <= budget {
                return Ok(v1::ContextResponse {
                    text,
                    tokens: tokens as u32,
                    passages: blocks.into_iter().map(|block| block.passage).collect(),
                    token: found.token,
                });
            }
            blocks.pop();
        }
    }

    async fn tokens(&self, texts: Vec<String>, deadline: Deadline) -> Result<Vec<usize>, Failure> {
        self.before(deadline, self.embedders().count_tokens(texts))
            .await
    }

    /// The best blocks that fit. If the very best does not, its beginning is all of the context.
    async fn fitting(
        &self,
        mut blocks: Vec<Block>,
        budget: usize,
        deadline: Deadline,
    ) -> Result<Vec<Block>, Failure> {
        let texts = blocks.iter().map(|block| block.text.clone()).collect();
        let sizes = self.tokens(texts, deadline).await?;
        if sizes.first().is_some_and(|size| *size > budget) {
            let mut best = blocks.swap_remove(0);
            best.text = self
                .before(deadline, self.embedders().truncate(best.text, budget))
                .await?;
            best.passage.truncated = true;
            let has_content = best.text.len() > header(&best.passage.id).len();
            return Ok(Vec::from_iter(has_content.then_some(best)));
        }
        // Each block but the last is followed by a separator of one token.
        let (mut left, mut sizes) = (budget + 1, sizes.into_iter());
        blocks.retain(|_| {
            let rest = sizes.next().and_then(|size| left.checked_sub(size + 1));
            left = rest.unwrap_or(left);
            rest.is_some()
        });
        Ok(blocks)
    }
}

/// The hits that have content and repeat no better one.
fn distinct(hits: Vec<v1::SearchHit>) -> Vec<Block> {
    let mut kept: Vec<Shingles> = Vec::new();
    let block = |hit: v1::SearchHit| {
        let content = hit.memory?.content;
        let content = content.trim();
        let shingles = Shingles::of(content);
        if content.is_empty() || kept.iter().any(|it| shingles.is_near_duplicate_of(it)) {
            return None;
        }
        kept.push(shingles);
        Some(Block {
            text: header(&hit.id) + content,
            passage: v1::ContextPassage {
                id: hit.id,
                score: hit.score,
                truncated: false,
            },
        })
    };
    hits.into_iter().filter_map(block).collect()
}
