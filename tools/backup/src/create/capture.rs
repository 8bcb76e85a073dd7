//! Pulls the states of all spaces, and plans again when a split, a merge or a drop changes what they are.
//!
//! What must hold: the entry of a space is made of the slices of one description, which cover each slot
//! once; no merge lies between the merge bases of that description and the states; all partitions of a
//! state are of one moment.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::time::Duration;

use engram_client::ErrorKind;
use futures::{StreamExt as _, stream};

use super::source::{Newest, Slice, Source};
use crate::{BackupError, Manifest, PartitionEntry, Pull};

/// How often a space is described before a failure counts. A node's map may lag behind a split.
const DESCRIPTIONS_MAX: u32 = 3;
const DESCRIPTION_PAUSE: Duration = Duration::from_millis(500);
/// Rounds after which a branch that is merged again and again is kept without its merge base.
const MERGED_ROUNDS_MAX: u32 = 4;

pub struct Capture<'a> {
    pub pull: &'a Pull,
    pub parallel: usize,
    /// No spaces were chosen, so one that is dropped meanwhile is left out.
    pub is_whole: bool,
    /// What it has need not be sent again.
    pub earlier: Option<&'a Manifest>,
}

/// The partitions of each finished slice, in the order of its states.
pub type Pulled = BTreeMap<Slice, Vec<PartitionEntry>>;

impl Capture<'_> {
    /// A description takes several calls, and a split or a drop may fall between them.
    /// `None` if the space is left out.
    pub async fn describe(&self, name: &str) -> Result<Option<Source>, BackupError> {
        for _ in 1..DESCRIPTIONS_MAX {
            match Source::describe(&self.pull.client, name).await {
                Ok(source) => return Ok(Some(source)),
                Err(BackupError::Client(error))
                    if !matches!(error.kind, ErrorKind::NotFound | ErrorKind::Invalid) =>
                {
                    return Err(error.into());
                }
                Err(_) => self.pull.seams.clock.sleep(DESCRIPTION_PAUSE).await,
            }
        }
        let described = Source::describe(&self.pull.client, name).await;
        if described.is_err() && self.is_whole {
            let spaces = self.pull.client.list_spaces().await?;
            if spaces.iter().all(|it| it.name != name) {
                return Ok(None);
            }
        }
        Ok(Some(described?))
    }

    /// Leaves in `sources` the descriptions that the result belongs to.
    pub async fn run(&self, sources: &mut Vec<Source>) -> Result<Pulled, BackupError> {
        let (mut pulled, mut merged_rounds) = (Pulled::new(), 0);
        loop {
            if let Some((number, error)) = self.round(sources, &mut pulled).await {
                let BackupError::Client(_) = error else {
                    return Err(error);
                };
                match self.changed(&sources[number]).await.ok_or(error)? {
                    Some(now) => sources[number] = now,
                    None => drop(sources.remove(number)),
                }
                continue;
            }
            let mut is_settled = true;
            merged_rounds += 1;
            for source in sources.iter_mut().filter(|it| it.has_merge_records()) {
                let Some(now) = self.describe(source.name()).await? else {
                    continue;
                };
                let merged = source.merged_since(&now);
                if merged_rounds >= MERGED_ROUNDS_MAX {
                    source.forget_merges(&merged);
                } else if !merged.is_empty() {
                    (*source, is_settled) = (now, false);
                }
            }
            if is_settled {
                return Ok(pulled);
            }
        }
    }

    /// Pulls the slices that are missing, and returns the first failure with the number of its source.
    async fn round(&self, sources: &[Source], pulled: &mut Pulled) -> Option<(usize, BackupError)> {
        let mut newest = Vec::with_capacity(sources.len());
        for (number, source) in sources.iter().enumerate() {
            match self.newest(source, pulled).await {
                Ok(states) => newest.push(states),
                Err(error) => return Some((number, error)),
            }
        }
        let newest = &newest;
        let slices = sources.iter().enumerate().flat_map(|(number, source)| {
            (0..source.width()).map(move |index| (number, index, source.slice(index)))
        });
        let missing = Vec::from_iter(slices.filter(|(_, _, slice)| !pulled.contains_key(slice)));
        // Slices under way are finished: an abandoned one would hold its view on the node.
        let (has_failed, mut failure) = (Cell::new(false), None);
        let jobs = missing.into_iter().take_while(|_| !has_failed.get());
        let mut results = stream::iter(jobs)
            .map(|(number, index, slice)| async move {
                let source = &sources[number];
                let earlier = self.earlier.and_then(|it| it.space(source.name()));
                let pulling = source.pull(self.pull, (index, &newest[number]), earlier);
                (number, slice, pulling.await)
            })
            .buffer_unordered(self.parallel);
        while let Some((number, slice, result)) = results.next().await {
            match result {
                Ok(partitions) => drop(pulled.insert(slice, partitions)),
                Err(error @ BackupError::Client(_)) => {
                    has_failed.set(true);
                    failure.get_or_insert((number, error));
                }
                Err(error) => return Some((number, error)),
            }
        }
        failure
    }

    /// Pulls the newest states of a source with several partitions, unless it is complete. They replace those in the
    /// slices of earlier rounds, which are of another moment.
    async fn newest(&self, source: &Source, pulled: &mut Pulled) -> Result<Newest, BackupError> {
        let slices = Vec::from_iter((0..source.width()).map(|index| source.slice(index)));
        if slices.len() == 1 || slices.iter().all(|it| pulled.contains_key(it)) {
            return Ok(Newest::new());
        }
        let earlier = self.earlier.and_then(|it| it.space(source.name()));
        let newest = source
            .pull_newest(self.pull, self.parallel, earlier)
            .await?;
        for (index, slice) in slices.iter().enumerate() {
            if let Some(states) = pulled.get_mut(slice) {
                for (number, entries) in &newest {
                    states[*number].clone_from(&entries[index]);
                }
            }
        }
        Ok(newest)
    }

    /// The space as it is now, if a partition or a state of `before` is gone. `Some(None)` if it is left out.
    async fn changed(&self, before: &Source) -> Option<Option<Source>> {
        for _ in 0..DESCRIPTIONS_MAX {
            let now = self.describe(before.name()).await.ok()?;
            if now.as_ref().is_none_or(|now| !before.is_part_of(now)) {
                return Some(now);
            }
            self.pull.seams.clock.sleep(DESCRIPTION_PAUSE).await;
        }
        None
    }
}
