//! Loads files into a space. The node chooses whether their records take the log, or are held and stored as one load
//! (ADR 0059). The files are read again if a load stores none or only some of them.
//!
//! What must hold: a record goes through the log only if its partition has certainly not taken the load.
//! Otherwise the evidence of an association would count twice.

use std::ops::Range;
use std::time::Duration;

use engram_client::{Importer, Outcome, SpaceClient, types as v1};
use engram_seams::Seams;

use super::ends::{EndsRule, MissingEnds};
use super::gaps::Gaps;
use super::input::Input;
use super::pass::{Pass, Stored};
use super::rejects::Rejects;
use crate::Bars;
use crate::formats::error::LoadError;
use crate::formats::jsonl::Embeddings;

/// Batches that may be unanswered, unless the caller says otherwise.
pub const IN_FLIGHT_DEFAULT: usize = 8;
/// Attempts at a direct import whose outcome stays unknown.
const DIRECT_ATTEMPTS_MAX: u32 = 5;
/// Lets a node end the broken attempt, or a partition elect a leader.
const ATTEMPT_PAUSE: Duration = Duration::from_secs(2);

/// What to do with a line that is refused.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, clap::ValueEnum)]
pub enum OnError {
    /// Write the record to the report and continue
    #[default]
    Skip,
    /// Stop at the first rejected record; records before it stay
    Stop,
}

/// What was loaded, and in what time.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Loaded {
    pub memories: u64,
    pub memories_time: Duration,
    pub edges: u64,
    pub edges_time: Duration,
}

/// Choices beyond those of [`Loader`].
#[derive(Clone, Debug, Default)]
pub struct Rules {
    pub missing_ends: EndsRule,
    /// Store the timestamps of the records, and leave existing records unchanged.
    pub keep_times: bool,
    /// The first line of each association replaces what the space has of it.
    pub replace: bool,
    /// The embedding model of the space; empty if it has none.
    pub embedding_model: String,
    /// The space embeds the memories that bring no embedding.
    pub has_embedder: bool,
}

/// What an import noticed beyond its counts.
#[derive(Debug, Default)]
pub struct Findings {
    pub ends: MissingEnds,
    /// Records that were not stored because they exist and timestamps are kept.
    pub present: u64,
    /// Records whose timestamps were replaced by the time of the import.
    pub dropped_times: u64,
    pub empty_files: Vec<String>,
    /// Memories of which only the beginning is searched.
    pub truncated: u64,
    /// Memories that the space's embedder leaves without an embedding, because timestamps are kept.
    pub unembedded: u64,
    /// Empty memories that were stored because an association joins them.
    pub ends_created: u64,
    pub gaps: Gaps,
    /// Records that got the current time although timestamps are kept, because they have none.
    pub untimed: u64,
}

/// How to load.
pub struct Loader {
    pub space: SpaceClient,
    pub embeddings: Embeddings,
    pub on_error: OnError,
    pub in_flight: usize,
    pub progress: Bars,
    pub seams: Seams,
}

impl Loader {
    /// Checks the inputs, and stores their records.
    ///
    /// # Errors
    /// See [`LoadError`].
    pub async fn load(
        &self,
        mut inputs: Vec<Input>,
        rules: &Rules,
        rejects: &mut Rejects,
    ) -> Result<(Loaded, Findings), LoadError> {
        let mut records = 0;
        for input in &mut inputs {
            input.check_dimension(self.embeddings.dimension)?;
            input.check()?;
            records += input.source.count()?;
        }
        // Memories come first, so that an end that arrives in the same import is not missing. An export is imported
        // whole even if it breaks its own constraints, so these come last.
        inputs.sort_by_key(|it| (it.holds_schemas(), it.source.kind));
        let may_offer = records > 0
            && self.on_error == OnError::Skip
            && !(rules.keep_times || rules.replace || inputs.iter().any(Input::holds_schemas))
            && rejects.can_restart();
        let mut job = Job {
            loader: self,
            inputs,
            rules,
            rejects,
        };
        let mut importer = self.importer();
        let offer = v1::LoadOffer {
            id: self.seams.random_id().to_vec().into(),
            records,
            repeated: false,
        };
        if may_offer && let Some(layout) = importer.offer(offer.clone()).await? {
            if let Some(held) = Box::pin(job.load(importer, offer, &layout)).await? {
                return Box::pin(job.complete(held)).await;
            }
            job.rejects.restart();
            importer = self.importer();
        }
        let stored = job.pass(importer, None).await?;
        Ok((stored.loaded, stored.findings))
    }

    fn importer(&self) -> Importer {
        self.space.importer().in_flight(self.in_flight)
    }
}

/// One import.
struct Job<'a> {
    loader: &'a Loader,
    inputs: Vec<Input>,
    rules: &'a Rules,
    rejects: &'a mut Rejects,
}

impl Job<'_> {
    async fn pass(
        &mut self,
        importer: Importer,
        only: Option<Vec<Range<u32>>>,
    ) -> Result<Stored, LoadError> {
        let pass = Pass::new(self.loader, self.rules, (importer, only), self.rejects);
        Box::pin(pass.run(&self.inputs)).await
    }

    /// Sends the records to a node that holds them, and again while the outcome is unknown. `None`: nothing is stored.
    async fn load(
        &mut self,
        importer: Importer,
        mut offer: v1::LoadOffer,
        layout: &[v1::LoadPartition],
    ) -> Result<Option<Stored>, LoadError> {
        let mut cause: LoadError = match self.pass(importer, None).await {
            Ok(stored) => return Ok(Some(stored)),
            Err(LoadError::Client { error }) if error.outcome == Outcome::Unknown => error.into(),
            Err(reason) => {
                tracing::debug!(%reason, "importing through the log");
                return Ok(None);
            }
        };
        offer.repeated = true;
        for _ in 1..DIRECT_ATTEMPTS_MAX {
            self.loader.seams.clock.sleep(ATTEMPT_PAUSE).await;
            let mut importer = self.loader.importer();
            match importer.offer(offer.clone()).await {
                // A child of a partition that has taken the load looks like one that others have written to.
                Ok(Some(now)) if now != layout => {
                    return Err(incomplete("the space was split meanwhile"));
                }
                Ok(Some(_)) => {
                    self.rejects.restart();
                    match self.pass(importer, None).await {
                        Ok(stored) => return Ok(Some(stored)),
                        Err(error) => cause = error,
                    }
                }
                Ok(None) => {}
                Err(error) => cause = error.into(),
            }
        }
        Err(incomplete(cause))
    }

    /// Sends the records of the partitions that another writer has reached first through the log.
    async fn complete(&mut self, held: Stored) -> Result<(Loaded, Findings), LoadError> {
        let refused = refused_slots(&held.partitions)?;
        if refused.is_empty() {
            return Ok((held.loaded, held.findings));
        }
        self.rejects.restart();
        let rest = self.pass(self.loader.importer(), Some(refused)).await;
        let Stored {
            mut loaded,
            mut findings,
            ..
        } = rest.map_err(incomplete)?;
        // The second pass does not count the ends that the first one has created.
        loaded.memories = loaded.memories - findings.ends_created + held.findings.ends_created;
        findings.ends_created = held.findings.ends_created;
        findings.truncated = held.findings.truncated;
        loaded.memories_time += held.loaded.memories_time;
        loaded.edges_time += held.loaded.edges_time;
        Ok((loaded, findings))
    }
}

/// The hash slots of the partitions that have certainly taken none of their rows.
fn refused_slots(partitions: &[v1::LoadPartition]) -> Result<Vec<Range<u32>>, LoadError> {
    let failed = partitions.iter().filter(|it| !it.failure.is_empty());
    let slots = |it: &v1::LoadPartition| match it.failure.as_str() {
        "NOT_FRESH" => Ok(it.slot_start..it.slot_end),
        other => Err(incomplete(other)),
    };
    failed.map(slots).collect()
}

fn incomplete(cause: impl std::fmt::Display) -> LoadError {
    LoadError::from(engram_client::Error {
        kind: engram_client::ErrorKind::Unavailable,
        code: "INCOMPLETE".into(),
        message: format!("the import may have been stored in part: {cause}"),
        outcome: Outcome::Unknown,
        retryable: false,
        hint: String::new(),
        leader_hint: None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_certain_refusal_sends_a_partition_through_the_log() {
        let slots = |failure: &str| {
            let partition = v1::LoadPartition {
                id: 1,
                slot_start: 5,
                slot_end: 9,
                failure: failure.into(),
            };
            let slots = refused_slots(&[partition]).ok();
            slots.map(|it| it.first().cloned())
        };
        assert_eq!(slots(""), Some(None));
        assert_eq!(slots("NOT_FRESH"), Some(Some(5..9)));
        assert_eq!(slots("no majority"), None);
    }
}
