//! Decides what becomes of each branch, from git's refs and what the space holds. Everything here blocks.

use super::{FollowOptions, Known, REMOTE};
use crate::git::{Refs, Repository};
use crate::query::{BranchRecord, GitBranch, OWN_COMMITS_MAX};
use crate::schema::IndexState;
use crate::team::TeamError;

/// A remote's branch whose last commit is older is not indexed for the first time.
const REMOTE_AGE_MILLIS_MAX: u64 = 30 * 24 * 3_600 * 1_000;
/// How git's log of a ref names the actions that make a commit.
const COMMITTING: [&str; 4] = ["commit", "cherry-pick", "revert", "am:"];

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Step {
    Keep,
    /// The space has a later or unrelated commit from another clone.
    Behind,
    Index(BranchRecord),
    /// Only the record changes.
    Mark(BranchRecord),
    Drop,
}

/// The refs as one run sees them.
#[derive(Debug)]
pub(super) struct View {
    pub repository: Repository,
    /// When a remote is followed, its branches are also the `local` ones.
    pub refs: Refs,
    pub default: String,
    /// The commit that the root space should hold.
    pub default_tip: String,
    pub known: Option<Known>,
    options: FollowOptions,
    clone: String,
    now_millis: u64,
}

impl View {
    /// `None`: the repository has no commit yet.
    pub fn read(
        repository: &Repository,
        options: FollowOptions,
        default: Option<String>,
        mut known: Option<Known>,
        mut clone: String,
        now_millis: u64,
    ) -> Result<Option<Self>, TeamError> {
        let mut refs = repository.refs(options.remote.as_deref().unwrap_or(REMOTE))?;
        if let Some(remote) = &options.remote {
            if refs.remote.is_empty() {
                let cause = format!("this clone has no branch of the remote {remote:?}");
                return Err(TeamError::invalid(cause, "git fetch, or another --remote"));
            }
            refs.local.clone_from(&refs.remote);
            refs.checked_out.clear();
            // Every clone sees the same remote.
            (known, clone) = (None, "remote".to_owned());
        }
        let exists = |name: &str| refs.local.contains_key(name) || refs.tags.contains_key(name);
        if let Some(name) = options.names.iter().find(|it| !exists(it)) {
            let cause = format!("there is no branch or tag {name:?}");
            return Err(TeamError::invalid(cause, "git fetch, or another name"));
        }
        if refs.local.is_empty() && refs.remote.is_empty() {
            return Ok(None);
        }
        let default = match default {
            Some(default) => default,
            None => (repository.default_branch()?.or(repository.branch()?)).unwrap_or_default(),
        };
        let default_tip = match (refs.local.get(&default), refs.remote.get(&default)) {
            (Some(local), Some(remote)) if repository.is_ancestor(remote, local)? => local,
            (_, Some(tip)) | (Some(tip), None) => tip,
            (None, None) => {
                let cause = format!("this clone lacks the default branch {default:?}");
                return Err(TeamError::invalid(
                    cause,
                    "fetch it, or pass --default-branch",
                ));
            }
        };
        Ok(Some(Self {
            repository: repository.clone(),
            default_tip: default_tip.clone(),
            refs,
            default,
            known,
            options,
            clone,
            now_millis,
        }))
    }

    pub fn is_named(&self, name: &str) -> bool {
        self.options.names.iter().any(|it| it == name)
    }

    /// The commits that a branch has had here, with the actions that set them.
    fn log(&self, name: &str) -> Result<Vec<(String, String)>, TeamError> {
        let (remote, mut log) = (self.options.remote.as_deref(), Vec::new());
        if remote.is_none() && self.refs.local.contains_key(name) {
            log = self.repository.reflog(&format!("refs/heads/{name}"))?;
        }
        if (remote.is_some() || name == self.default) && self.refs.remote.contains_key(name) {
            let full_name = format!("refs/remotes/{}/{name}", remote.unwrap_or(REMOTE));
            log.extend(self.repository.reflog(&full_name)?);
        }
        Ok(log)
    }

    /// Whether `tip` should replace what the space holds of a branch. A clone that is behind must not
    /// turn a shared space back, but one that has amended, rebased or reset must.
    pub fn supersedes(&self, name: &str, tip: &str, state: &IndexState) -> Result<bool, TeamError> {
        let Some(stored) = state.commit.as_deref().filter(|_| !self.is_named(name)) else {
            return Ok(true);
        };
        if stored == tip {
            // `engram code index` may have stored the changes that this tree still has.
            let is_here = self.refs.checked_out.contains(name);
            let is_stale = state.dirty && !(is_here && self.repository.is_dirty()?);
            return Ok(is_stale || !state.complete || state.format < IndexState::FORMAT);
        }
        let base = self.repository.merge_base(stored, tip)?;
        if base.as_deref() == Some(stored) || self.log(name)?.iter().any(|(it, _)| it == stored) {
            return Ok(true);
        }
        let remote = self.refs.remote.get(name);
        let is_unpushed = name == self.default && remote.is_some_and(|it| it != tip);
        Ok(base.as_deref() != Some(tip)
            && !is_unpushed
            && self.repository.commit_millis(tip)? > state.indexed_millis)
    }

    /// Whether a branch that the space lacks belongs there.
    fn is_wanted(&self, name: &str, tip: &str) -> Result<bool, TeamError> {
        if self.is_named(name) || self.refs.checked_out.contains(name) {
            return Ok(true);
        }
        if self.options.remote.is_none() {
            let has_moved = |it: &Known| it.branches.get(name).is_none_or(|old| old != tip);
            return Ok(self.known.as_ref().is_some_and(has_moved));
        }
        let age = self
            .now_millis
            .saturating_sub(self.repository.commit_millis(tip)?);
        Ok(age <= REMOTE_AGE_MILLIS_MAX && !self.repository.is_ancestor(tip, &self.default_tip)?)
    }

    /// Whether the branch has a commit here that the space should hold, and does not.
    fn is_new(&self, name: &str, stored: Option<&GitBranch>) -> Result<bool, TeamError> {
        match (self.refs.local.get(name), stored) {
            (Some(tip), Some(stored)) if stored.state.git_branch.as_deref() == Some(name) => {
                let is_left_moving =
                    !stored.is_settled() && stored.state.commit.as_ref() == Some(tip);
                Ok(is_left_moving || self.supersedes(name, tip, &stored.state)?)
            }
            // It was forked, but not indexed.
            (Some(_), Some(_)) => Ok(true),
            (Some(tip), None) => self.is_wanted(name, tip),
            (None, _) => Ok(false),
        }
    }

    pub fn step(&self, name: &str, stored: Option<&GitBranch>) -> Result<Step, TeamError> {
        let (tip, is_new) = (self.refs.local.get(name), self.is_new(name, stored)?);
        let settled = stored.filter(|it| it.is_settled() && !it.state.dirty);
        let commit = match is_new {
            true => tip,
            false => settled.and_then(|it| it.state.commit.as_ref()),
        };
        let Some(commit) = commit else {
            return Ok(Step::Keep);
        };
        let old = stored
            .and_then(GitBranch::current_record)
            .filter(|_| !is_new);
        let is_mine = old.map_or(tip == Some(commit), |it| it.clone == self.clone);
        let (mut record, is_merged) = self.describe(name, commit, old, is_mine)?;
        let is_held = self.refs.checked_out.contains(name) || self.is_named(name);
        let has_later_base = match old.map(|it| (&it.base_commit, &record.base_commit)) {
            Some((Some(old), Some(new))) => old != new && self.repository.is_ancestor(old, new)?,
            Some((old, new)) => old.is_none() && new.is_some(),
            None => true,
        };
        Ok(match (stored, old) {
            (None, _) if is_merged && !self.is_named(name) => Step::Keep,
            (Some(_), _) if is_merged && !is_held => Step::Drop,
            _ if is_new || tip == Some(commit) && !record.closed && has_later_base => {
                if let Some(base) = &record.base_commit {
                    record.own_commits =
                        self.repository
                            .commits_between(base, commit, OWN_COMMITS_MAX)?;
                }
                Step::Index(record)
            }
            (_, Some(old)) if old.closed != record.closed && (record.closed || is_mine) => {
                Step::Mark(BranchRecord {
                    closed: record.closed,
                    merged: false,
                    ..old.clone()
                })
            }
            _ if tip.is_some_and(|it| it != commit) && is_held => Step::Behind,
            _ => Step::Keep,
        })
    }

    /// The record of a branch at a commit, without its own commits, and whether the branch is merged.
    fn describe(
        &self,
        name: &str,
        commit: &str,
        old: Option<&BranchRecord>,
        is_mine: bool,
    ) -> Result<(BranchRecord, bool), TeamError> {
        let tips = [self.refs.local.get(name), self.refs.remote.get(name)];
        let base_commit = self.repository.merge_base(commit, &self.default_tip)?;
        let is_ahead = base_commit.as_ref().is_some_and(|it| it != commit);
        let commits =
            |(_, action): &(String, String)| COMMITTING.iter().any(|it| action.starts_with(it));
        let has_work = old.is_some_and(|it| it.has_work)
            || is_ahead && tips[1].is_some()
            || is_mine && self.log(name)?.iter().any(commits);
        // This clone cannot tell another's deleted branch from one that was never pushed.
        let is_deleted = is_mine && tips == [None, None];
        let mut is_merged = (has_work || is_deleted) && self.has_arrived(commit, is_mine)?;
        for tip in tips.into_iter().flatten() {
            is_merged = is_merged
                && (self.repository.is_ancestor(tip, commit)? || self.has_arrived(tip, is_mine)?);
        }
        let record = BranchRecord {
            git_branch: name.to_owned(),
            commit: commit.to_owned(),
            base_commit,
            clone: self.clone.clone(),
            has_work,
            closed: is_merged || is_deleted,
            ..BranchRecord::default()
        };
        Ok((record, is_merged))
    }

    /// A merge that is not pushed yet does not close another clone's branch.
    fn has_arrived(&self, commit: &str, is_mine: bool) -> Result<bool, TeamError> {
        let remote = self.refs.remote.get(&self.default);
        let local = self.refs.local.get(&self.default);
        let local = local.filter(|it| Some(*it) != remote && (is_mine || remote.is_none()));
        for target in remote.into_iter().chain(local) {
            if self.repository.is_merged(commit, target)? {
                return Ok(true);
            }
        }
        Ok(false)
    }
}
