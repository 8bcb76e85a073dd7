//! The steps of one run.

use std::collections::HashSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures::future::BoxFuture;
use futures::{StreamExt as _, TryStreamExt as _};
use parking_lot::Mutex;

use super::absent;
use super::plan::{Outcome, Plan};
use super::record::Digests;
use super::scan::{self, Scope};
use super::state::StateWriter;
use super::stored::{Exported, Stored};
use super::target::Target;
use super::tree::Changes;
use super::write::{Writer, Written};
use super::{IndexError, Indexer, Progress, Report, Skipped, Stage, in_parallel, jobs_of, scip};
use crate::git::Repository;
use crate::languages::Language;
use crate::schema::{self, IndexState};

const RECORDS_PER_PLAN: u64 = 1_024;
const PLANS_IN_FLIGHT: usize = 4;
/// A batch waits for those before it, and for the embedder.
const WRITE_DEADLINE: Duration = Duration::from_secs(120);
/// Runs of one update. One is repeated if the git branch changes or the cache proves stale.
const ATTEMPTS_MAX: usize = 3;

/// What the run knows of the space before it writes.
pub(super) struct Baseline {
    pub stored: Stored,
    /// `stored` comes from the space, so it need not match the tree as it was before the run.
    pub is_exported: bool,
}

impl Indexer {
    pub(super) fn update(&mut self, mut scope: Scope) -> BoxFuture<'_, Result<Report, IndexError>> {
        Box::pin(async move {
            let (began, mut attempts, mut created) = (self.seams.clock.monotonic(), 0, false);
            if matches!(scope, Scope::Files(_)) {
                let scanner = self.scanner.clone();
                let check = move || scanner.has_tracking_changed();
                if self.seams.blocking(check).await? {
                    scope = Scope::All;
                }
            }
            loop {
                attempts += 1;
                let target = self.current_target(&mut scope).await?;
                created |= target.is_new;
                match Box::pin(self.attempt(&target, scope)).await {
                    Ok(Some(report)) => {
                        let millis = (self.seams.clock.monotonic() - began).as_millis() as u64;
                        self.target = Some(Target {
                            is_new: false,
                            ..target.clone()
                        });
                        return Ok(Report {
                            space: target.name,
                            created,
                            millis,
                            ..report
                        });
                    }
                    Ok(None) if attempts == ATTEMPTS_MAX => {
                        return Err(IndexError::Concurrent(target.name));
                    }
                    Ok(None) => {}
                    Err(IndexError::BranchChanged) if attempts < ATTEMPTS_MAX => {}
                    Err(error @ (IndexError::OtherTree(_) | IndexError::EmptyTree(_))) => {
                        self.drop_new_branch(&target).await?;
                        return Err(error);
                    }
                    Err(error) => return Err(error),
                }
                scope = Scope::All;
            }
        })
    }

    /// A new target widens the scope to the whole tree.
    async fn current_target(&mut self, scope: &mut Scope) -> Result<Target, IndexError> {
        let git_branch = self.git_branch().await?;
        match self.target.take() {
            Some(target) if target.git_branch == git_branch && matches!(scope, Scope::Files(_)) => {
                Ok(target)
            }
            _ => {
                *scope = Scope::All;
                self.choose_target(git_branch).await
            }
        }
    }

    /// `None`: the space lacks a memory that it was known to have.
    async fn attempt(
        &mut self,
        target: &Target,
        mut scope: Scope,
    ) -> Result<Option<Report>, IndexError> {
        let authored = self.read_authored().await?;
        let (writer, baseline) = self.prepare(target).await?;
        let (compared_all, mount) = (baseline.is_exported, self.tree.mount.clone());
        let (before, mut shared, mut stale) = (&writer.state.before, None, HashSet::new());
        if compared_all {
            scope = Scope::All;
        }
        if compared_all && mount.name().is_some() {
            shared = Some(Box::pin(self.read_shared(&writer)).await?);
            stale = self.tree.stale_repositories(before, &baseline.stored);
        }
        let indexed_millis = self.seams.clock.wall_millis();
        let mut changes = self.read_tree(&scope, &baseline, indexed_millis).await?;
        self.tree
            .admit_name(&target.name, before, &baseline.stored)?;
        let identity = self.identify(&target.name, before, &baseline.stored, !compared_all);
        let identity = Box::pin(identity).await?;
        let scip_stale = self.read_scip(&mut changes).await?;
        if self.git_branch().await? != target.git_branch {
            return Err(IndexError::BranchChanged);
        }
        let mut stored = self.write_changes(&writer, baseline, &changes).await?;
        if writer.is_stale.load(Ordering::Relaxed) {
            return Ok(None);
        }
        if mount.name().is_some() {
            let changed = (changes.parsed.iter())
                .chain(&changes.removed)
                .chain(&changes.recompiled);
            Box::pin(self.write_shared(&writer, shared, changed.cloned().collect())).await?;
        }
        Box::pin(self.apply_authored(&authored, (&writer, &stored), changes.is_whole)).await?;
        let mut report = self.take_written(&writer, &mut stored, &changes);
        let mut own = self.describe(&stored, target, indexed_millis).await?;
        own.tree = Some(identity);
        let had_compiled = mount.state_in(before).map_or(0, |it| it.compiled);
        (report.warnings).extend(scip::warning(&self.options.scip, had_compiled, &scip_stale));
        let files_partial = own.partial;
        let state = finish(&writer.state, mount.combine(before, own, &stale), &scope).await?;
        (report.warnings).extend(mount.warnings(&target.name, &state, target.parent.as_deref()));
        self.is_unsaved |= stored.run != state.run
            || !changes.parsed.is_empty()
            || !changes.removed.is_empty()
            || !changes.recompiled.is_empty()
            || changes.has_new_stamps;
        stored.run.clone_from(&state.run);
        self.stored = Some(stored);
        let skipped = |(path, reason): (&String, &String)| Skipped {
            path: path.clone(),
            reason: reason.clone(),
        };
        let is_counted = |it: &&String| Language::of_path(it) != Some(Language::Json);
        Ok(Some(Report {
            compared_all,
            files_partial,
            state,
            files_parsed: changes.parsed.iter().filter(is_counted).count() as u64,
            skipped: self.tree.skipped.iter().map(skipped).collect(),
            unread: self.tree.unread.iter().map(skipped).collect(),
            scip_stale,
            ..report
        }))
    }

    /// Notes in `stored` what the space has refused.
    fn take_written(&self, writer: &Writer, stored: &mut Stored, changes: &Changes) -> Report {
        let Written {
            mut report,
            refused,
            unwritten,
            ..
        } = std::mem::take(&mut *writer.written.lock());
        report.warnings.extend(absent::warning(&changes.kept));
        report.dead_links = self.tree.dead_links(&self.options.root, changes);
        // A run that looks at a few files tries the refused ones only if they are among them.
        stored
            .refused
            .retain(|path| !changes.parsed.contains(path) && self.tree.files.contains_key(path));
        if !refused.is_empty() {
            let paths = self
                .tree
                .files
                .keys()
                .filter(|path| refused.contains(&schema::file_id(path)));
            stored.refused.extend(paths.cloned());
        }
        for id in unwritten {
            let file = stored.files.get_mut(schema::file_id_of(&id));
            if let Some(digests) = file.and_then(|file| file.get_mut(&id)) {
                *digests = Digests::UNKNOWN;
            }
        }
        report
    }

    /// Takes `self.stored`, which only a run that finishes puts back.
    async fn prepare(&mut self, target: &Target) -> Result<(Writer, Baseline), IndexError> {
        let found = self.client.space(&target.name).get(IndexState::ID).await?;
        let space = self
            .client
            .with_deadline(WRITE_DEADLINE)
            .space(&target.name);
        let (git_branch, name) = (target.git_branch.clone(), self.options.repository.clone());
        let state = StateWriter::new(&space, found.as_ref(), &self.seams, git_branch, name);
        let before = &state.before;
        self.tree.mount.admit(&target.name, before)?;
        let own = self.tree.mount.state_in(before);
        let unfinished_since = own
            .and_then(|it| it.unfinished_since_millis)
            .or(before.unfinished_since_millis);
        let known = self
            .stored
            .take()
            .filter(|it| before.complete && before.run == it.run);
        let is_exported = known.is_none();
        let Exported {
            stored,
            has_other_memories,
            added,
        } = match known {
            Some(stored) => Exported {
                stored,
                has_other_memories: true,
                added: Vec::new(),
            },
            None => Stored::export(&space, unfinished_since).await?,
        };
        let writer = Writer {
            space,
            state,
            has_embedder: target.has_embedder,
            is_empty: !has_other_memories && stored.files.is_empty(),
            is_stale: AtomicBool::new(false),
            written: Mutex::new(Written {
                added,
                ..Written::default()
            }),
        };
        Ok((
            writer,
            Baseline {
                stored,
                is_exported,
            },
        ))
    }

    /// Returns what the space then holds.
    async fn write_changes(
        &mut self,
        writer: &Writer,
        baseline: Baseline,
        changes: &Changes,
    ) -> Result<Stored, IndexError> {
        let Baseline {
            stored,
            is_exported,
        } = baseline;
        let size = |path: &String| {
            self.tree
                .files
                .get(path)
                .map_or(0, |file| file.texts.len() as u64)
        };
        // Of another repository, only references can be written: its texts are not here.
        let is_foreign = |path: &String| self.tree.mount.is_foreign(path, &writer.state.before);
        let is_writable = |path: &String| {
            !is_foreign(path)
                || (self.tree.files.get(path)).is_some_and(|it| stored.has_texts(path, it))
        };
        let jobs = |paths: Vec<String>| {
            jobs_of(
                paths.into_iter().filter(is_writable),
                RECORDS_PER_PLAN,
                size,
            )
        };
        let jobs = if is_exported {
            jobs(self.tree.files.keys().cloned().collect())
        } else {
            // What was saved is not held up by the files that depend on it.
            let both = [
                jobs(changes.parsed.iter().cloned().collect()),
                jobs(changes.affected.clone()),
            ];
            both.into_iter().flatten().collect()
        };
        let id = |path: &String| schema::file_id(path);
        let mut gone_files: Vec<String> = if changes.is_whole {
            let live: HashSet<String> = self.tree.files.keys().map(id).collect();
            let gone = stored.files.keys().filter(|id| !live.contains(*id));
            gone.cloned().collect()
        } else {
            changes.removed.iter().map(id).collect()
        };
        gone_files.retain(|id| !changes.kept.contains(id) && !is_foreign(id));
        let stored = Arc::new(stored);
        let outcomes = self.write_plans(writer, &stored, jobs).await?;
        let (mut stored, tree) = (Arc::unwrap_or_clone(stored), Arc::make_mut(&mut self.tree));
        let gone_files = gone_files.iter().filter_map(|id| stored.files.remove(id));
        let mut gone = Vec::from_iter(gone_files.flat_map(|file| file.into_keys()));
        for outcome in outcomes {
            gone.extend(outcome.gone);
            for (path, keys, digests) in outcome.files {
                tree.settle(&path, keys);
                // A manifest loses its memory with its last entry point.
                match digests.is_empty() {
                    true => stored.files.remove(&schema::file_id(&path)),
                    false => stored.files.insert(schema::file_id(&path), digests),
                };
            }
        }
        if !writer.is_stale.load(Ordering::Relaxed) {
            writer.remove(&gone, is_exported).await?;
        }
        Ok(stored)
    }

    /// Resolves on all cores while earlier plans are written.
    async fn write_plans(
        &self,
        writer: &Writer,
        stored: &Arc<Stored>,
        mut jobs: Vec<Vec<String>>,
    ) -> Result<Vec<Outcome>, IndexError> {
        let total = jobs.iter().map(Vec::len).sum::<usize>() as u64;
        writer.written.lock().report.files_resolved = total;
        let mut outcomes = Box::pin(self.load(writer, &mut jobs)).await?;
        let mut done = outcomes.iter().map(|it| it.files.len() as u64).sum::<u64>();
        let (tree, stored) = (Arc::clone(&self.tree), Arc::clone(stored));
        let plans = in_parallel(&self.seams, jobs, move |paths| {
            Plan::of(&tree, &stored, paths)
        });
        let mut written = plans
            .map(|plan| writer.write(plan))
            .buffer_unordered(PLANS_IN_FLIGHT)
            .boxed();
        while let Some(outcome) = written.try_next().await? {
            done += outcome.files.len() as u64;
            (self.on_progress)(Progress {
                stage: Stage::Writing,
                done,
                total,
            });
            outcomes.push(outcome);
        }
        Ok(outcomes)
    }

    async fn describe(
        &self,
        stored: &Stored,
        target: &Target,
        indexed_millis: u64,
    ) -> Result<IndexState, IndexError> {
        let (commit, dirty) = self
            .git(|it: &Repository| Ok((it.commit("HEAD")?, it.is_dirty()?)))
            .await?;
        let own = (stored.files.iter()).filter(|(id, _)| self.tree.mount.inner(id).is_some());
        let files = own
            .clone()
            .filter(|(id, file)| file.contains_key(*id))
            .count();
        let records: usize = own.map(|(_, file)| file.len()).sum();
        let compiled = self
            .tree
            .own_files()
            .filter(|(_, it)| it.compiled.is_some());
        let partial = self.tree.own_files();
        let partial = partial.filter(|(_, it)| it.facts.has_syntax_errors || it.facts.is_truncated);
        let skipped = self.tree.skipped.iter();
        let skipped = skipped.filter(|(path, reason)| scan::is_source(path, reason));
        Ok(IndexState {
            format: IndexState::FORMAT,
            partial: partial.clone().count() as u64,
            partial_paths: IndexState::sample(partial.map(|(path, _)| path)),
            skipped_paths: IndexState::sample(skipped.clone().map(|(path, _)| path)),
            unread: self.tree.unread.len() as u64,
            unread_paths: IndexState::sample(self.tree.unread.keys()),
            compiled: compiled.count() as u64,
            commit,
            git_branch: target.git_branch.clone(),
            dirty,
            indexed_millis,
            files: files as u64,
            symbols: (records - files) as u64,
            skipped: skipped.count() as u64,
            ..IndexState::default()
        })
    }
}

/// Writes the new state, unless a watcher looked at a few files and nothing but the time differs.
async fn finish(
    writer: &StateWriter,
    state: IndexState,
    scope: &Scope,
) -> Result<IndexState, IndexError> {
    let before = &writer.before;
    let mut same = IndexState {
        indexed_millis: before.indexed_millis,
        run: before.run.clone(),
        complete: true,
        ..state.clone()
    };
    for (name, state) in &mut same.repositories {
        state.indexed_millis = before
            .repositories
            .get(name)
            .map_or(0, |it| it.indexed_millis);
    }
    match matches!(scope, Scope::Files(_)) && !writer.has_begun() && same == *before {
        true => Ok(same),
        false => writer.finish(state).await,
    }
}
