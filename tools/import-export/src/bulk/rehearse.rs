//! Reads and checks an input as an import would, without a space to send it to.

use engram_seams::Seams;

use super::batches::Parser;
use super::gaps::Gaps;
use super::input::Input;
use super::load::OnError;
use super::rejects::Reject;
use crate::formats::error::LoadError;
use crate::formats::jsonl::Embeddings;

#[derive(Debug, Default)]
pub struct Rehearsed {
    pub accepted: u64,
    pub rejected: u64,
    /// The first accepted record, as JSON.
    pub first: Option<String>,
    pub first_reject: Option<Reject>,
}

pub struct Rehearsal<'a> {
    pub seams: &'a Seams,
    pub embeddings: Embeddings,
    pub gaps: Gaps,
}

impl Rehearsal<'_> {
    pub async fn of(&mut self, input: Input) -> Result<Rehearsed, LoadError> {
        input.check_dimension(self.embeddings.dimension)?;
        let mut rehearsed = Rehearsed::default();
        let file = input.source.name.clone();
        let parser = Parser {
            embeddings: self.embeddings,
            model: String::new(),
            embeds: false,
            on_error: OnError::Skip,
        };
        let mut batches = parser.start(input, self.seams);
        loop {
            let batch = batches.next().await?;
            self.gaps.note(&file, &batch);
            rehearsed.accepted += batch.heads.len() as u64;
            rehearsed.rejected += batch.refused.len() as u64;
            let first = || batch.heads.first().map(|it| batch.text(it));
            rehearsed.first = rehearsed.first.or_else(first);
            let named = |reject| Reject {
                file: file.clone(),
                ..reject
            };
            let reject = batch.refused.into_iter().next().map(named);
            rehearsed.first_reject = rehearsed.first_reject.or(reject);
            if batch.is_last {
                return Ok(rehearsed);
            }
        }
    }
}
