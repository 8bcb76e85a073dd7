//! The step of a run that brings the parsed tree up to date.

use std::sync::Arc;

use futures::StreamExt as _;

use super::absent::{self, Absent};
use super::run::Baseline;
use super::scan::{Scan, Scope};
use super::stored::Stored;
use super::tree::{Candidate, Changes};
use super::{IndexError, Indexer, Progress, Stage, in_parallel, jobs_of};
use crate::git::Repository;

const BYTES_PER_PARSING_JOB: u64 = 256 << 10;
/// What opening a file costs, as bytes of text.
const BYTES_PER_FILE: u64 = 1 << 10;

impl Indexer {
    /// The files that are read from git count as found.
    async fn scan(&self, scope: &Scope, stored: &Stored) -> Result<(Scan, Absent), IndexError> {
        let (scanner, scanned) = (self.scanner.clone(), scope.clone());
        let mut scan = self.seams.blocking(move || scanner.scan(&scanned)).await?;
        let missing = absent::missing(stored, &self.tree.mount, scope, &scan);
        if missing.is_empty() {
            return Ok((scan, Absent::default()));
        }
        let (root, mount) = (self.options.root.clone(), self.tree.mount.clone());
        let find = move |repository: &Repository| Absent::find(repository, &root, &mount, &missing);
        let absent = self.git(find).await?;
        let blobs = absent.blobs.iter();
        (scan.files).extend(blobs.map(|(path, (_, stamp))| (path.clone(), *stamp)));
        Ok((scan, absent))
    }

    pub(super) async fn read_tree(
        &mut self,
        scope: &Scope,
        baseline: &Baseline,
        now_millis: u64,
    ) -> Result<Changes, IndexError> {
        let (scan, absent) = self.scan(scope, &baseline.stored).await?;
        let candidates = scan.files.iter().filter_map(|(path, stamp)| {
            let known = self.tree.files.get(path);
            let needs_text = match baseline.is_exported {
                true => known.is_some_and(|file| !baseline.stored.has_texts(path, file)),
                false => baseline.stored.refused.contains(path),
            };
            let is_unchanged = known.is_some_and(|file| file.stamp == Some(*stamp));
            (needs_text || !is_unchanged).then(|| Candidate {
                path: path.clone(),
                stamp: *stamp,
                needs_text,
                blob: absent.blobs.get(path).map(|(blob, _)| blob.clone()),
            })
        });
        let jobs = jobs_of(candidates, BYTES_PER_PARSING_JOB, |it| {
            it.stamp.bytes + BYTES_PER_FILE
        });
        let total = jobs.iter().map(Vec::len).sum::<usize>() as u64;
        let (tree, root) = (Arc::clone(&self.tree), self.options.root.clone());
        let repository = self.repository.clone();
        let read = move |job| tree.read_all(&root, repository.as_ref(), job);
        let (mut results, mut readings) = (in_parallel(&self.seams, jobs, read), Vec::new());
        while let Some(result) = results.next().await {
            readings.extend(result?);
            (self.on_progress)(Progress {
                stage: Stage::Parsing,
                done: readings.len() as u64,
                total,
            });
        }
        drop(results);
        let (mut tree, scope) = (std::mem::take(&mut self.tree), scope.clone());
        let apply = move || {
            (
                Arc::make_mut(&mut tree).apply(&scope, scan, readings, now_millis),
                tree,
            )
        };
        let changes;
        (changes, self.tree) = self.seams.blocking(apply).await;
        let tree = Arc::make_mut(&mut self.tree);
        tree.has_absent_files = !absent.blobs.is_empty()
            || !absent.kept.is_empty()
            || tree.has_absent_files && !changes.is_whole;
        let kept = absent.kept.iter().cloned();
        (tree.unread).extend(kept.map(|id| (id, "it is not checked out".to_owned())));
        Ok(Changes {
            kept: absent.kept,
            ..changes
        })
    }
}
