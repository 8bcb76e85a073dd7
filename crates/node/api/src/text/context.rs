//! Context: the results of a search, packed into a token budget.

mod citation;
mod versions;

use std::collections::BTreeMap;

use engram_cluster::routing::Deadline;
use engram_core::search::Shingles;
use engram_core::text::Excerpts;
use engram_proto::v1;

use self::citation::{Citation, in_spoken_order, with_one_header};
use self::versions::Versions;
use super::TextRoom;
use super::search::SEARCH_LIMIT_MAX;
use crate::base::failure::Failure;
use crate::base::{input, scopes};

/// Tokens of a context that names no budget.
const CONTEXT_TOKENS_DEFAULT: u32 = 2_000;
/// Largest budget of a context, in tokens.
const CONTEXT_TOKENS_MAX: usize = 1_000_000;
/// A context searches for one hit per so many tokens of its budget, and ten more.
const TOKENS_PER_HIT: usize = 50;
/// A hit with more than one in so many tokens of the budget is long, and may be cut. That many are also kept for
/// the hits after the best one.
const LONG_SHARE: usize = 4;
/// A smaller budget needs all its tokens for the text, so it has no dates of storage.
const DATED_FROM_TOKENS: usize = 50;
/// The search for an excerpt starts at this size, which hardly any text exceeds.
const BYTES_PER_TOKEN: usize = 12;

/// A hit as it appears in the context.
struct Block {
    passage: v1::ContextPassage,
    content: String,
    citation: Citation,
}

impl Block {
    fn text_with(&self, content: &str) -> String {
        let Citation { note, footer, .. } = &self.citation;
        with_one_header(&format!("[{}]{note}\n{content}{footer}", self.passage.id))
    }

    fn text(&self) -> String {
        self.text_with(&self.content)
    }
}

/// The tokens of a block with the separator after it.
#[derive(Clone, Copy)]
struct Size {
    whole: usize,
    /// With only the parts that match, if it is long and has some.
    matches: Option<usize>,
}

/// Counts tokens as the reader's model does.
#[derive(Clone, Copy)]
struct Counter<'a> {
    /// Empty: the default.
    tokenizer: &'a str,
    deadline: Deadline,
}

impl TextRoom {
    pub(crate) async fn context(
        &self,
        request: v1::ContextRequest,
        deadline: Deadline,
    ) -> Result<v1::ContextResponse, Failure> {
        let budget = input::or_default(request.tokens, CONTEXT_TOKENS_DEFAULT) as usize;
        input::at_most("tokens", "tokens", budget, CONTEXT_TOKENS_MAX)?;
        let (_, scope) = scopes::parse(&request.space)?;
        let search = v1::SearchRequest {
            options: request.options,
            space: request.space.clone(),
            query: request.query.clone(),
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
        let versions = Box::pin(self.versions_of(&request.space, &found, deadline)).await?;
        let found = scopes::leave(scope.as_ref(), found);
        let is_dated = budget >= DATED_FROM_TOKENS;
        let blocks = self
            .base
            .seams()
            .blocking(move || distinct(found.hits, versions, is_dated))
            .await;
        let tokenizer = &request.tokenizer;
        let counter = Counter {
            tokenizer,
            deadline,
        };
        let mut blocks = Box::pin(self.fitting(blocks, &request.query, budget, counter)).await?;
        // Tokens can merge or split where blocks meet, so only the count of the whole text is binding.
        loop {
            let order = in_spoken_order(&Vec::from_iter(blocks.iter().map(|it| &it.citation)));
            let text = Vec::from_iter(order.iter().map(|at| blocks[*at].text())).join("\n\n");
            let tokens = self
                .tokens(vec![text.clone()], counter)
                .await?
                .iter()
                .sum::<usize>();
            if tokens <= budget {
                return Ok(v1::ContextResponse {
                    nothing_relevant: found.nothing_relevant,
                    text,
                    tokens: tokens as u32,
                    passages: order.iter().map(|at| blocks[*at].passage.clone()).collect(),
                    token: found.token,
                });
            }
            blocks.pop();
        }
    }

    async fn tokens(
        &self,
        texts: Vec<String>,
        counter: Counter<'_>,
    ) -> Result<Vec<usize>, Failure> {
        let counted = self.base.embedders().count_tokens(counter.tokenizer, texts);
        self.memories.before(counter.deadline, counted).await
    }

    /// The best blocks that fit, whole or cut to what matches the question.
    async fn fitting(
        &self,
        blocks: Vec<Block>,
        question: &str,
        budget: usize,
        counter: Counter<'_>,
    ) -> Result<Vec<Block>, Failure> {
        let texts = blocks.iter().map(Block::text).collect();
        let whole = self.tokens(texts, counter).await?;
        if whole.iter().map(|size| size + 1).sum::<usize>() <= budget + 1 {
            return Ok(blocks);
        }
        let is_long = Vec::from_iter(whole.iter().map(|size| *size > budget / LONG_SHARE));
        let asked = question.to_owned();
        let ranking = move || {
            let ranked = |(block, is_long): (&Block, bool)| {
                is_long.then(|| Excerpts::new(&block.content, &asked))
            };
            let excerpts = Vec::from_iter(blocks.iter().zip(is_long).map(ranked));
            (blocks, excerpts)
        };
        let (blocks, excerpts) = self.base.seams().blocking(ranking).await;
        let matches = Vec::from_iter(excerpts.iter().map(|excerpts| {
            let matching = excerpts.as_ref().filter(|it| it.has_match());
            // At four bytes a token, this is an eighth of the budget.
            matching.map(|it| it.matches(budget / 2))
        }));
        let texts = blocks.iter().zip(&matches);
        let texts = texts.map(|(block, it)| block.text_with(it.as_deref().unwrap_or_default()));
        let texts = Vec::from_iter(texts);
        let counted = self.tokens(texts, counter).await?;
        let sizes = Vec::from_iter((0..blocks.len()).map(|at| Size {
            whole: whole[at] + 1,
            matches: matches[at].as_ref().map(|_| counted[at].min(whole[at]) + 1),
        }));
        // The last block has no separator.
        let shares = shares(&sizes, budget + 1);
        let mut kept = Vec::new();
        for (at, (mut block, matches)) in blocks.into_iter().zip(matches).enumerate() {
            let (size, share) = (sizes[at], shares[at]);
            if share < size.whole {
                block.passage.truncated = true;
                let mut content = String::new();
                if let Some(excerpts) = &excerpts[at]
                    && share > 0
                    && size.matches != Some(share)
                {
                    content = self.excerpt(&block, excerpts, share - 1, counter).await?;
                }
                let matches = matches.filter(|_| size.matches.is_some_and(|it| it <= share));
                block.content = (matches.filter(|it| it.len() > content.len())).unwrap_or(content);
            }
            kept.extend((!block.content.is_empty()).then_some(block));
        }
        Ok(kept)
    }

    /// A part of its content with which the block has at most `tokens`. It is empty if there is none.
    async fn excerpt(
        &self,
        block: &Block,
        excerpts: &Excerpts,
        tokens: usize,
        counter: Counter<'_>,
    ) -> Result<String, Failure> {
        let mut bytes = tokens * BYTES_PER_TOKEN;
        loop {
            let content = excerpts.within(bytes);
            let counted = self
                .tokens(vec![block.text_with(&content)], counter)
                .await?;
            let size: usize = counted.iter().sum();
            if size <= tokens || content.is_empty() {
                return Ok(content);
            }
            // Only half of the excess goes, because what remains may have fewer tokens for its size.
            let excess = content.len() * (size - tokens) / size;
            bytes = content.len() - (excess / 2).max(content.len().div_ceil(32));
        }
    }
}

/// Divides a budget among blocks, of which the best comes first. A block that is left out gets 0.
fn shares(sizes: &[Size], budget: usize) -> Vec<usize> {
    let (mut shares, mut left) = (vec![0; sizes.len()], budget);
    // However long the better hits are, what matched in the next ones has room.
    let mut reserve = budget / LONG_SHARE;
    for (at, size) in sizes.iter().enumerate() {
        let is_short = size.whole <= budget / LONG_SHARE;
        let least = size
            .matches
            .unwrap_or(if is_short { size.whole } else { 0 });
        if at > 0 {
            if least > reserve.min(left) {
                break;
            }
            reserve -= least;
        }
        shares[at] = least.min(left);
        left -= shares[at];
    }
    for (at, (size, share)) in sizes.iter().zip(&mut shares).enumerate() {
        let room = left + *share;
        *share = match size.matches {
            _ if size.whole <= room => size.whole,
            _ if at == 0 => (*share).max(room.div_ceil(2)),
            Some(matches) if matches <= room => matches,
            _ => 0,
        };
        left = room - *share;
    }
    // The rest goes to the text around the matches.
    for (size, share) in sizes
        .iter()
        .zip(&mut shares)
        .filter(|(_, share)| **share > 0)
    {
        let more = left.min(size.whole - *share);
        (*share, left) = (*share + more, left - more);
    }
    shares
}

/// The hits that have content and repeat no better one. What was said at another time is no repetition.
fn distinct(
    hits: Vec<v1::SearchHit>,
    mut versions: BTreeMap<String, Versions>,
    is_dated: bool,
) -> Vec<Block> {
    let mut kept: Vec<(Shingles, Option<i64>)> = Vec::new();
    let block = |hit: v1::SearchHit| {
        let memory = hit.memory?;
        let versions = versions.remove(&hit.id).unwrap_or_default();
        let (content, citation) = (
            memory.content.trim(),
            Citation::of(&memory, &versions, is_dated),
        );
        let shingles = Shingles::of(content);
        let repeats = |(it, time): &(Shingles, _)| {
            shingles.is_near_duplicate_of(it) && *time == citation.millis
        };
        if content.is_empty() || kept.iter().any(repeats) {
            return None;
        }
        kept.push((shingles, citation.millis));
        Some(Block {
            citation,
            content: content.to_owned(),
            passage: v1::ContextPassage {
                id: hit.id,
                score: hit.score,
                truncated: false,
            },
        })
    };
    hits.into_iter().filter_map(block).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The sizes are those of the whole block and of its matches, where 0 stands for none.
    fn of(sizes: &[(usize, usize)], budget: usize) -> Vec<usize> {
        let size = |&(whole, matches): &(usize, usize)| Size {
            whole,
            matches: (matches > 0).then_some(matches),
        };
        shares(&Vec::from_iter(sizes.iter().map(size)), budget)
    }

    #[test]
    fn short_hits_are_whole_or_left_out() {
        let sizes = [(25, 0), (25, 0), (20, 0), (20, 0), (25, 0), (8, 0)];
        assert_eq!(of(&sizes, 100), [25, 25, 20, 20, 0, 8]);
    }

    #[test]
    fn what_matched_has_room_whatever_is_before_it() {
        assert_eq!(of(&[(10, 0), (900, 15)], 100), [10, 90]);
        assert_eq!(of(&[(99, 10), (900, 15)], 100), [85, 15]);
        assert_eq!(of(&[(900, 10), (900, 30), (10, 0)], 100), [60, 30, 10]);
    }

    #[test]
    fn only_the_best_hit_is_cut_without_a_match() {
        assert_eq!(of(&[(900, 0), (900, 0)], 100), [100, 0]);
        assert_eq!(of(&[(900, 500), (10, 0)], 100), [100, 0]);
    }
}
