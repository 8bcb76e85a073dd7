//! The code that answers a question, as one text within a token budget.

use std::collections::HashSet;

use engram_types::text::Excerpts;
use futures::future::BoxFuture;
use schemars::JsonSchema;
use serde::Serialize;

use super::limits::{HITS_MAX, TOKENS_MAX};
use super::{Call, CodeGraph, Error, Hit, Index, Item};
use crate::questions::error::within;
use crate::questions::reads::together;

/// A budget has room for about one passage in this many tokens.
const TOKENS_PER_HIT: usize = 100;
const HITS_MIN: usize = 10;
/// The best passages whose callers and callees are named, and how many of each.
const EXPANDED_PASSAGES: usize = 3;
const NEIGHBOURS: usize = 5;
/// The callers and callees get up to one in this many tokens.
const NEIGHBOUR_SHARE: usize = 4;
/// The tokenizer's time is not linear in the length of a word, so lines are cut here.
const LINE_BYTES: usize = 2_000;
const CUT: &str = "…\n";
/// The search for an excerpt starts at this size, which hardly any code exceeds.
const BYTES_PER_TOKEN: usize = 12;

/// The answer of [`CodeGraph::context`].
#[derive(Clone, Debug, PartialEq, Serialize, JsonSchema)]
#[non_exhaustive]
pub struct Context {
    pub index: Index,
    /// The passages, the best first, each under a line `[PATH:LINES] NAME` to cite.
    pub text: String,
    /// Tokens of the text in o200k_base.
    pub tokens: usize,
    pub passages: Vec<Passage>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub warning: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, JsonSchema)]
#[non_exhaustive]
pub struct Passage {
    pub id: String,
    /// Such as `src/auth.ts:10-24`.
    pub location: String,
    /// The text has only a part of it.
    pub truncated: bool,
}

fn count(text: &str) -> usize {
    tiktoken_rs::o200k_base_singleton().count_ordinary(text)
}

fn clipped(line: &str) -> &str {
    &line[..line.floor_char_boundary(LINE_BYTES)]
}

/// The heading of a passage, and its other lines. Each ends in a newline.
fn lines_of(hit: &Hit, question: &str) -> (String, String) {
    let item = &hit.item;
    // A member's text begins with its qualified name, which the heading has too.
    let name_line = format!("{}\n", item.details.qualified);
    let content = hit.content.strip_prefix(&name_line).unwrap_or(&hit.content);
    let heading = format!("[{}] {}", item.location(), item.details.qualified);
    let line = |line: &str| match line.len() <= LINE_BYTES {
        true => format!("{line}\n"),
        false => Excerpts::new(line, question).within(LINE_BYTES) + "\n",
    };
    let mut lines: String = content.trim_end().lines().map(line).collect();
    lines.extend(item.details.is_clipped.then_some(CUT));
    (format!("{}\n", clipped(heading.trim_end())), lines)
}

fn neighbour_line(role: &str, call: &Call) -> String {
    let Item { signature, id, .. } = &call.item;
    let what = if signature.is_empty() { id } else { signature };
    format!("{role} [{}] {}\n", call.item.location(), clipped(what))
}

/// Passages that are added while they fit.
struct Packer {
    left: usize,
    packed: Vec<(Passage, String)>,
}

impl Packer {
    /// Only the best passage is cut to fit. It keeps the lines that match the question.
    fn add(&mut self, hit: &Hit, question: &str) -> bool {
        let (heading, lines) = lines_of(hit, question);
        let fits = |text: &str| count(text) < self.left;
        let mut text = format!("{heading}{lines}");
        let is_cut = !fits(&text);
        if is_cut {
            if !self.packed.is_empty() {
                return false;
            }
            let passage = |excerpt: &str| match excerpt {
                "" => format!("{heading}{CUT}"),
                excerpt => format!("{heading}{excerpt}\n"),
            };
            let excerpts = Excerpts::by_lines(lines.trim_end(), question);
            text = passage(&excerpts.fitting(self.left * BYTES_PER_TOKEN, |it| fits(&passage(it))));
            if !fits(&text) {
                return false;
            }
        }
        self.left = self.left.saturating_sub(count(&text) + 1);
        let has_long_line = hit.content.lines().any(|line| line.len() > LINE_BYTES);
        let passage = Passage {
            id: hit.item.id.clone(),
            location: hit.item.location(),
            truncated: is_cut || has_long_line || hit.item.details.is_clipped,
        };
        self.packed.push((passage, text));
        true
    }

    /// Appends lines to a passage while they fit into `share`.
    fn extend(&mut self, position: usize, lines: &[String], share: &mut usize) {
        for line in lines {
            let size = count(line);
            if size <= self.left.min(*share) {
                (self.left, *share) = (self.left - size, *share - size);
                self.packed[position].1.push_str(line);
            }
        }
    }

    /// Tokens do not add up exactly across a joint, so the whole text is counted again.
    fn finish(mut self, tokens: usize) -> (String, Vec<Passage>) {
        loop {
            let texts = Vec::from_iter(self.packed.iter().map(|(_, text)| text.as_str()));
            let text = texts.join("\n").trim_end().to_owned();
            if count(&text) <= tokens {
                return (
                    text,
                    self.packed
                        .into_iter()
                        .map(|(passage, _)| passage)
                        .collect(),
                );
            }
            self.packed.pop();
        }
    }
}

impl CodeGraph {
    /// The hits of [`Self::find`] as one text of at most `tokens` tokens. The best ones are followed
    /// by the signatures of their callers and callees, as far as those fit.
    ///
    /// # Errors
    /// See [`Error`].
    pub fn context<'a>(
        &'a self,
        question: &'a str,
        tokens: usize,
    ) -> BoxFuture<'a, Result<Context, Error>> {
        Box::pin(async move {
            within("the number of tokens", tokens, 1, TOKENS_MAX)?;
            let limit = (tokens / TOKENS_PER_HIT).clamp(HITS_MIN, HITS_MAX);
            let found = self.find(question, limit).await?;
            let mut reads = Vec::new();
            for hit in found.hits.iter().take(EXPANDED_PASSAGES) {
                reads.push(Box::pin(self.neighbour_lines(&hit.item)));
            }
            let neighbours = together(reads).await?;

            let mut packer = Packer {
                left: tokens,
                packed: Vec::new(),
            };
            let (mut share, mut seen) = (tokens / NEIGHBOUR_SHARE, HashSet::new());
            for (rank, hit) in found.hits.iter().enumerate() {
                if !hit.content.is_empty() && seen.insert(&hit.content) && packer.add(hit, question)
                {
                    let lines = neighbours.get(rank).map_or(&[][..], Vec::as_slice);
                    packer.extend(packer.packed.len() - 1, lines, &mut share);
                }
            }
            let (text, passages) = packer.finish(tokens);
            Ok(Context {
                index: found.index,
                tokens: count(&text),
                text,
                passages,
                warning: found.warning,
            })
        })
    }

    async fn neighbour_lines(&self, item: &Item) -> Result<Vec<String>, Error> {
        let ((callers, _), (callees, _)) = futures::try_join!(
            self.questions.calls_to(item, NEIGHBOURS),
            self.questions.calls_from(item, NEIGHBOURS)
        )?;
        let callers = callers.iter().map(|call| neighbour_line("called by", call));
        Ok(callers
            .chain(callees.iter().map(|call| neighbour_line("calls", call)))
            .collect())
    }
}
