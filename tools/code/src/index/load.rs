//! Writes a first index as one bulk load with history (ADR 0028).
//!
//! The incomplete state is a row of the load, and a partition takes a load whole and only if nothing
//! has written to it. The load therefore stands in for the run's first compare-and-set.

use std::sync::Arc;

use engram_client::{Importer, Records, types as v1};
use futures::StreamExt as _;

use super::plan::{Outcome, Plan};
use super::record::Parts;
use super::stored::Stored;
use super::write::Writer;
use super::{IndexError, Indexer, Progress, Stage, in_parallel};

/// Fewer records take only a moment through the log.
const LOADED_RECORDS_MIN: usize = 2_048;
/// A replica indexes a load in memory, in one step. Further records take the log.
const LOADED_RECORDS_MAX: usize = 1 << 20;

/// What a load has been given.
#[derive(Default)]
struct Sent {
    outcomes: Vec<Outcome>,
    memories: u64,
    edges: u64,
}

impl Indexer {
    /// Loads the first jobs if the space allows it, and removes them from `jobs`.
    pub(super) async fn load(
        &self,
        writer: &Writer,
        jobs: &mut Vec<Vec<String>>,
    ) -> Result<Vec<Outcome>, IndexError> {
        // An interrupted load stores nothing, and embeddings cost too much to lose.
        if !writer.is_empty || !writer.state.is_first() || writer.has_embedder {
            return Ok(Vec::new());
        }
        let records = |job: &Vec<String>| -> usize {
            let files = job.iter().filter_map(|path| self.tree.files.get(path));
            files.map(|file| file.texts.len()).sum()
        };
        let count = jobs_to_load(jobs.iter().map(records));
        let total = jobs.iter().map(Vec::len).sum::<usize>() as u64;
        if count > 0
            && let Some(mut load) = self.begin_load(writer).await
            && let Some(sent) = self.send(&mut load, jobs[..count].to_vec(), total).await
            && finish(writer, load).await?
        {
            jobs.drain(..count);
            let report = &mut writer.written.lock().report;
            report.added += sent.memories;
            report.texts_written += sent.memories;
            report.associations_written += sent.edges;
            return Ok(sent.outcomes);
        }
        Ok(Vec::new())
    }

    /// `None` if the space takes no load. The log then reports any failure that lasts.
    async fn begin_load(&self, writer: &Writer) -> Option<Importer> {
        if writer.space.name().contains('@') {
            return None;
        }
        let offer = v1::LoadOffer {
            id: self.seams.random_id().to_vec().into(),
            ..Default::default()
        };
        let mut load = writer.space.importer();
        // Several partitions would each decide alone.
        if load.offer(offer).await.ok()??.len() != 1 {
            return None;
        }
        let state = vec![writer.state.to_load()];
        load.send(state, Vec::new()).await.ok()?;
        Some(load)
    }

    /// Resolves on all cores while earlier rows are sent. `None`: the load is given up, and stores nothing.
    async fn send(&self, load: &mut Importer, jobs: Vec<Vec<String>>, total: u64) -> Option<Sent> {
        let tree = Arc::clone(&self.tree);
        let mut results = in_parallel(&self.seams, jobs, move |paths| {
            parts_of(Plan::of(&tree, &Stored::default(), paths))
        });
        let (mut sent, mut done) = (Sent::default(), 0);
        while let Some(result) = results.next().await {
            let (rows, outcome) = result?;
            sent.memories += rows.memories;
            sent.edges += rows.edges;
            for part in rows.parts {
                load.send_records(Records::Rows(part.into())).await.ok()?;
            }
            done += outcome.files.len() as u64;
            (self.on_progress)(Progress {
                stage: Stage::Writing,
                done,
                total,
            });
            sent.outcomes.push(outcome);
        }
        Some(sent)
    }
}

/// Returns whether the space has taken the load. If not, it never will.
async fn finish(writer: &Writer, mut load: Importer) -> Result<bool, IndexError> {
    let result = load.commit(|_| ()).await;
    if !result.is_ok_and(|all| all.iter().all(|it| it.failure.is_empty())) {
        // The load may still be on its way. Of it and this write, only the first takes effect.
        match writer.state.begin().await {
            Err(IndexError::Concurrent(_)) => {}
            begun => return begun.map(|()| false),
        }
    }
    writer.state.adopt_loaded().await?;
    Ok(true)
}

/// How many of the first jobs go into the load, given the number of records in each.
fn jobs_to_load(sizes: impl Iterator<Item = usize>) -> usize {
    let mut records = 0;
    let fitting = sizes.take_while(|size| {
        records += size;
        records <= LOADED_RECORDS_MAX
    });
    let count = fitting.count();
    if records < LOADED_RECORDS_MIN {
        0
    } else {
        count
    }
}

/// `None` if a content is missing, or if an id comes twice: a load would add up its associations.
fn parts_of(plan: Plan) -> Option<(Parts, Outcome)> {
    let ids: usize = plan.outcome.files.iter().map(|(.., ids)| ids.len()).sum();
    if ids != plan.new.len() {
        return None;
    }
    Some((Parts::of(plan.new)?, plan.outcome))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_load_takes_nothing_of_a_small_tree_and_the_start_of_a_huge_one() {
        let count = |size, jobs| jobs_to_load(std::iter::repeat_n(size, jobs));
        assert_eq!(count(LOADED_RECORDS_MIN / 4, 3), 0);
        assert_eq!(count(LOADED_RECORDS_MIN / 4, 4), 4);
        assert_eq!(count(LOADED_RECORDS_MAX / 4, 9), 4);
    }
}
