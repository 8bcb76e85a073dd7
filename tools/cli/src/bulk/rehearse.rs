//! Reads and checks an input as an import would, without a space to send it to.

use engram_seams::Seams;

use super::batches::Parser;
use super::gaps::Gaps;
use super::load::{Input, OnError};
use super::rejects::Reject;
use crate::formats::error::LoadError;
use crate::formats::jsonl::Embeddings;
use crate::formats::records::Kind;

#[derive(Debug, Default)]
pub(crate) struct Rehearsed {
    pub accepted: u64,
    pub rejected: u64,
    /// The first accepted record, as JSON.
    pub first: Option<String>,
    pub first_reject: Option<Reject>,
}

pub(crate) struct Rehearsal<'a> {
    pub seams: &'a Seams,
    pub embeddings: Embeddings,
    pub is_bulk: bool,
    pub gaps: Gaps,
}

impl Rehearsal<'_> {
    /// For an input with one source of records.
    pub async fn of(&mut self, input: Input) -> Result<Rehearsed, LoadError> {
        input.check_dimension(self.embeddings.dimension)?;
        let mut rehearsed = Rehearsed::default();
        let kind = match input.memories {
            Some(_) => Kind::Memories,
            None => Kind::Edges,
        };
        let Some(source) = input.memories.or(input.edges) else {
            return Ok(rehearsed);
        };
        let file = source.name.clone();
        let parser = Parser {
            kind,
            rows: input.embeddings,
            embeddings: self.embeddings,
            model: String::new(),
            embeds: false,
            is_bulk: self.is_bulk,
            on_error: OnError::Skip,
        };
        let mut batches = parser.start(source, self.seams);
        loop {
            let batch = batches.next().await?;
            self.gaps.note(&file, &batch);
            rehearsed.accepted += batch.origins.len() as u64;
            rehearsed.rejected += batch.refused.len() as u64;
            rehearsed.first = rehearsed.first.or(batch.origins.get(0).map(|it| it.text));
            let reject = batch.refused.into_iter().next().map(|it| it.in_file(&file));
            rehearsed.first_reject = rehearsed.first_reject.or(reject);
            if batch.is_last {
                return Ok(rehearsed);
            }
        }
    }
}
