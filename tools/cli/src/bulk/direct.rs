//! Sends a large first import as a bulk load, and falls back to the log (ADR 0059).
//!
//! What must hold: a record goes through the log only if its partition has certainly not taken the load.
//! Otherwise the evidence of an association would count twice.

use std::ops::Range;
use std::time::Duration;

use engram_client::{Outcome, types as v1};
use engram_types::model::HashSlot;

use super::batches::Batch;
use super::ends::Ends;
use super::fill::Stage;
use super::load::{Findings, Input, Loaded, Loader, OnError, Rows, Rules};
use super::rejects::Rejects;
use crate::formats::error::LoadError;
use crate::formats::source::Source;

/// Records from which an import is loaded directly. Fewer take only seconds through the log.
const DIRECT_RECORDS_MIN: u64 = 50_000;
/// Memories in a direct import. The importer keeps a key of each, which takes 544 MiB for this many.
pub(super) const DIRECT_MEMORIES_MAX: usize = 29_000_000;
/// Attempts at a direct import whose outcome stays unknown.
const DIRECT_ATTEMPTS_MAX: u32 = 5;
/// Lets a node end the broken attempt, or a partition elect a leader.
const ATTEMPT_PAUSE: Duration = Duration::from_secs(2);
/// The failure of a partition that has taken none of its rows.
const NOT_FRESH: &str = "NOT_FRESH";

/// The purpose of one pass over the files.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) enum Way {
    #[default]
    Usual,
    Direct,
    /// Stores the records of these hash slots. A direct pass has stored the others.
    Only(Vec<Range<u32>>),
}

impl Way {
    /// Drops the records that are stored already, and returns their number. `ends` learns of all
    /// memories, as in the direct pass.
    pub(super) fn drop_loaded(&self, batch: &mut Batch, ends: &mut Ends) -> u64 {
        let Self::Only(ranges) = self else { return 0 };
        ends.add(batch.items.memory_keys());
        batch.retain(|id| {
            let slot = u32::from(HashSlot::of(id).0);
            ranges.iter().any(|range| range.contains(&slot))
        })
    }
}

/// The result of a direct pass that reached its end.
struct Pass {
    loaded: Loaded,
    findings: Findings,
    partitions: Vec<v1::BulkLoadedPartition>,
}

enum Failed {
    /// This attempt has stored nothing.
    Declined(String),
    Unknown(String),
}

fn declined(reason: impl std::fmt::Display) -> Failed {
    Failed::Declined(reason.to_string())
}

/// Only the loader's own refusal is certain. A proxy's timeout or a stream that just ends also counts as
/// "not applied" in the client, however far the load is.
fn after_last_row(code: &str, reason: String) -> Failed {
    match code {
        NOT_FRESH => Failed::Declined(reason),
        _ => Failed::Unknown(reason),
    }
}

impl Loader {
    /// Stores inputs that were checked, in the fastest way that gives the result of [`Self::load_all`].
    pub(crate) async fn import(
        &self,
        mut inputs: Vec<Input>,
        rules: &Rules,
        layout: &[v1::Partition],
        rejects: &mut Rejects,
    ) -> Result<(Loaded, Findings), LoadError> {
        let mut pass = None;
        if self.may_go_direct(&inputs, rules, rejects) {
            pass = self.load_directly(&mut inputs, rules, rejects).await?;
            for rows in inputs.iter_mut().filter_map(|it| it.embeddings.as_mut()) {
                *rows = rows.reopened().map_err(|error| match pass {
                    Some(_) => incomplete(&error.to_string()),
                    None => error,
                })?;
            }
        }
        let Some(pass) = pass else {
            restart(rejects);
            return self.load_all(inputs, rules, rejects).await;
        };
        let refused = refused_slots(&pass.partitions, layout)?;
        if refused.is_empty() {
            return Ok((pass.loaded, pass.findings));
        }
        restart(rejects);
        let rules = Rules {
            way: Way::Only(refused),
            ..rules.clone()
        };
        let rest = self.load_all(inputs, &rules, rejects).await;
        let (mut loaded, mut findings) = rest.map_err(|error| incomplete(&error.to_string()))?;
        // The second pass does not count the ends that the first one has created.
        loaded.memories = loaded.memories - findings.ends_created + pass.findings.ends_created;
        findings.ends_created = pass.findings.ends_created;
        findings.truncated = pass.findings.truncated;
        loaded.memories_time += pass.loaded.memories_time;
        loaded.edges_time += pass.loaded.edges_time;
        Ok((loaded, findings))
    }

    /// The conditions that the importer can check. The node checks the space and the rows.
    fn may_go_direct(&self, inputs: &[Input], rules: &Rules, rejects: &Rejects) -> bool {
        let sources = inputs
            .iter()
            .flat_map(|it| [&it.memories, &it.edges])
            .flatten();
        let counts = sources.map(Source::known_count);
        let can_rewrite_report = rejects.path().is_file() || !rejects.path().exists();
        counts.sum::<Option<u64>>() >= Some(DIRECT_RECORDS_MIN)
            && can_rewrite_report
            && inputs
                .iter()
                .all(|it| it.check_dimension(self.embeddings.dimension).is_ok())
            && self.on_error == OnError::Skip
            && !(rules.keep_times || rules.replace)
    }

    /// Returns `None` if nothing was stored. The inputs are borrowed mutably because their files are read.
    async fn load_directly(
        &self,
        inputs: &mut [Input],
        rules: &Rules,
        rejects: &mut Rejects,
    ) -> Result<Option<Pass>, LoadError> {
        let rules = Rules {
            way: Way::Direct,
            ..rules.clone()
        };
        let (id, mut attempt) = (self.seams.random_id(), 0);
        loop {
            restart(rejects);
            let copies: Option<Vec<Input>> = inputs.iter().map(duplicate).collect();
            let ended = match copies {
                Some(copies) => self.pass((id, attempt), copies, &rules, rejects).await,
                None => Err(declined("a file cannot be opened again")),
            };
            attempt += 1;
            match ended {
                Ok(pass) => return Ok(Some(pass)),
                Err(Failed::Declined(reason)) if attempt == 1 => {
                    tracing::debug!(%reason, "importing through the log");
                    return Ok(None);
                }
                Err(Failed::Declined(reason) | Failed::Unknown(reason))
                    if attempt == DIRECT_ATTEMPTS_MAX =>
                {
                    return Err(incomplete(&reason));
                }
                Err(_) => self.seams.clock.sleep(ATTEMPT_PAUSE).await,
            }
        }
    }

    async fn pass(
        &self,
        (id, attempt): ([u8; 16], u32),
        inputs: Vec<Input>,
        rules: &Rules,
        rejects: &mut Rejects,
    ) -> Result<Pass, Failed> {
        let mut load = self
            .space
            .direct_import(id, attempt)
            .await
            .map_err(declined)?;
        let sent = self.send(inputs, rules, Some(&mut load), rejects).await;
        let (mut loaded, mut findings) = sent.map_err(declined)?;
        let (started, mut stage) = (self.seams.clock.monotonic(), Stage::new(self.progress));
        let finished = load.finish(|progress| stage.show(progress)).await;
        let done = finished.map_err(|error| after_last_row(&error.code, error.to_string()))?;
        findings.truncated = done.done;
        let time = self.seams.clock.monotonic() - started;
        match loaded.edges {
            0 => loaded.memories_time += time,
            _ => loaded.edges_time += time,
        }
        Ok(Pass {
            loaded,
            findings,
            partitions: done.partitions,
        })
    }
}

fn duplicate(input: &Input) -> Option<Input> {
    let copy = |source: &Option<Source>| match source {
        Some(source) => source.duplicate().map(Some),
        None => Some(None),
    };
    Some(Input {
        memories: copy(&input.memories)?,
        embeddings: input
            .embeddings
            .as_ref()
            .map(Rows::reopened)
            .transpose()
            .ok()?,
        edges: copy(&input.edges)?,
    })
}

/// Each pass finds the rejected lines again, and overwrites the report.
fn restart(rejects: &mut Rejects) {
    *rejects = Rejects::new(rejects.path().to_owned());
}

/// The hash slots of the partitions that another writer reached first.
fn refused_slots(
    results: &[v1::BulkLoadedPartition],
    layout: &[v1::Partition],
) -> Result<Vec<Range<u32>>, LoadError> {
    let failed = results.iter().filter(|it| !it.failure.is_empty());
    let slots = |result: &v1::BulkLoadedPartition| {
        if result.failure != NOT_FRESH {
            return Err(incomplete(&result.failure));
        }
        let found = layout.iter().find(|it| it.id == result.partition);
        let found = found.ok_or_else(|| incomplete("the space was split meanwhile"))?;
        Ok(found.slot_start..found.slot_end)
    };
    failed.map(slots).collect()
}

fn incomplete(cause: &str) -> LoadError {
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
    use engram_types::rows::{EdgeRow, MemoryRow, PackedRow};

    use super::*;
    use crate::bulk::ends::EndsRule;
    use crate::bulk::items::id_key;
    use crate::formats::record::Times;

    #[test]
    fn after_the_last_row_only_a_refusal_by_the_loader_falls_back() {
        let falls_back = |code| matches!(after_last_row(code, String::new()), Failed::Declined(_));
        let codes = [NOT_FRESH, "PROTOCOL", "DEADLINE_EXCEEDED"];
        assert_eq!(codes.map(falls_back), [true, false, false]);
    }

    #[test]
    fn the_second_pass_knows_the_memories_that_it_drops() {
        let (mut batch, mut ends) = (Batch::default(), Ends::new(EndsRule::Reject, None));
        let memory = MemoryRow {
            id: "a",
            ..Default::default()
        };
        batch.add(&PackedRow::Memory(memory), Times::NONE, 1, None);
        assert_eq!(Way::Only(Vec::new()).drop_loaded(&mut batch, &mut ends), 1);
        assert!(!ends.add_new(&[id_key("a")]));
        assert!(ends.add_new(&[id_key("b")]));
    }

    #[test]
    fn only_a_certain_refusal_sends_a_partition_through_the_log() {
        let layout = [v1::Partition {
            id: 1,
            slot_start: 5,
            slot_end: 9,
            ..Default::default()
        }];
        let slots = |partition, failure: &str| {
            let result = v1::BulkLoadedPartition {
                partition,
                failure: failure.into(),
                ..Default::default()
            };
            refused_slots(&[result], &layout)
                .ok()
                .map(|it| it.first().cloned())
        };
        assert_eq!(slots(1, ""), Some(None));
        assert_eq!(slots(1, NOT_FRESH), Some(Some(5..9)));
        assert_eq!(slots(1, "no majority"), None);
        assert_eq!(slots(2, NOT_FRESH), None);
    }

    #[test]
    fn the_second_pass_keeps_the_lines_of_its_records() {
        let mut batch = Batch::default();
        for (line, from) in [(1, "a"), (2, "b"), (3, "a")] {
            let edge = EdgeRow {
                from,
                ..Default::default()
            };
            batch.add(&PackedRow::Edge(edge), Times::NONE, line, None);
        }
        let slot = u32::from(HashSlot::of("b").0);
        let mut ends = Ends::new(EndsRule::Ignore, None);
        assert_eq!(
            Way::Only(vec![0..0, slot..slot + 1]).drop_loaded(&mut batch, &mut ends),
            2
        );
        let edges = batch.items.messages().edges;
        assert_eq!(Vec::from_iter(edges.iter().map(|it| &*it.from)), ["b"]);
        assert_eq!(batch.origins.get(0).map(|it| it.line), Some(2));
    }
}
