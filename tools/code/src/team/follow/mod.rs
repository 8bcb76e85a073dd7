//! Makes a space follow the refs of a clone: it indexes branches, tags, and drops merged branches.
//!
//! Only commits are indexed, from a private checkout, so nothing that the user does meanwhile can end
//! up in the wrong branch. `plan` decides by asking git, and the rest writes.

mod authored;
mod plan;
mod tags;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::PathBuf;
use std::sync::Arc;

use engram_client::ErrorKind;
use futures::future::BoxFuture;
use serde::{Deserialize, Serialize};

use self::plan::{Step, View};
use super::checkout::{read_json, write_json};
use super::{Checkout, Queue, Team, TeamError};
use crate::git::Repository;
use crate::index::{IndexOptions, Indexer};
use crate::query::{BranchRecord, GitBranch};
use crate::schema;

/// The remote whose default branch is the team's.
pub(super) const REMOTE: &str = "origin";

/// Which refs [`Team::follow`] follows.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct FollowOptions {
    /// The fetched branches of this remote, instead of the local ones.
    pub remote: Option<String>,
    /// Branches and tags to index in any case.
    pub names: Vec<String>,
}

/// What [`Team::follow`] did.
#[derive(Clone, Debug, Default, Serialize)]
#[non_exhaustive]
pub struct Followed {
    pub indexed: Vec<Indexed>,
    /// Revisions such as `repo:v1`.
    pub tagged: Vec<String>,
    pub dropped: Vec<String>,
    pub warnings: Vec<String>,
    /// What went wrong with single branches and tags.
    pub failures: Vec<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Indexed {
    pub space: String,
    pub commit: String,
}

/// The refs that need no work: those from before the hooks, and those that a run has handled.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Known {
    branches: BTreeMap<String, String>,
    tags: BTreeMap<String, String>,
}

impl Known {
    pub fn of(repository: &Repository) -> Result<Self, TeamError> {
        let (mut refs, head) = (repository.refs(REMOTE)?, repository.commit("HEAD")?);
        refs.tags.retain(|_, commit| head.as_ref() != Some(commit));
        Ok(Self {
            branches: refs.local,
            tags: refs.tags,
        })
    }
}

impl Queue {
    pub(super) fn set_known(&self, known: &Known) -> Result<(), TeamError> {
        write_json(&self.file("known.json"), known)
    }

    /// `None` unless the hooks write to this space.
    fn known(&self, space: &str) -> Result<Option<Known>, TeamError> {
        match self.settings()? {
            Some(it) if it.destination.space == space => read_json(&self.file("known.json")),
            _ => Ok(None),
        }
    }
}

struct Follower<'a> {
    team: &'a Team,
    view: Arc<View>,
    known: Option<Known>,
    followed: Followed,
}

impl Team {
    /// Brings the space up to date with the refs. A run that fails is completed by the next. The
    /// caller holds a [`Queue::turn`].
    ///
    /// # Errors
    /// When the default branch cannot be indexed, or the database does not answer.
    pub fn follow<'a>(
        &'a self,
        options: &'a FollowOptions,
    ) -> BoxFuture<'a, Result<Followed, TeamError>> {
        Box::pin(async move {
            let stored = self.home.default_branch().await?;
            let default = self.destination.default_branch.clone();
            let default = default.or_else(|| Some(stored.as_ref()?.name.clone()));
            let (space, options) = (self.home.space.clone(), options.clone());
            let (now, id) = (self.seams.clock.wall_millis(), self.seams.random_id());
            let read = move |checkout: &Checkout| {
                let known = checkout.queue().known(&space)?;
                let clone = checkout.id(u128::from_le_bytes(id))?;
                View::read(&checkout.repository, options, default, known, clone, now)
            };
            let Some(view) = self.locally(read).await? else {
                return Ok(Followed::default());
            };
            let mut follower = Follower {
                team: self,
                known: view.known.clone(),
                view: Arc::new(view),
                followed: Followed::default(),
            };
            Box::pin(follower.default_branch_and_tags(stored)).await?;
            Box::pin(follower.branches()).await?;
            if let Some(known) = follower.known {
                self.locally(move |it| it.queue().set_known(&known)).await?;
            }
            Ok(follower.followed)
        })
    }
}

impl Checkout {
    /// The first call stores `random`. A copy of the directory is another clone.
    fn id(&self, random: u128) -> Result<String, TeamError> {
        let path = self.queue().file("clone.json");
        let stored: Option<String> = read_json(&path)?;
        let id = stored.clone().unwrap_or_else(|| format!("{random:032x}"));
        if stored.is_none() {
            write_json(&path, &id)?;
        }
        Ok(schema::hash_text(&format!(
            "{id}{}",
            self.common_dir.display()
        )))
    }

    /// Returns the indexed directory of the private checkout.
    fn check_out(&self, commit: &str) -> Result<PathBuf, TeamError> {
        let home = self.queue().file("checkouts");
        let mut directory = home.join("tree");
        self.repository.check_out(commit, &directory, &home)?;
        for name in &self.below_top() {
            directory.push(name);
            match directory.symlink_metadata() {
                Ok(metadata) if metadata.is_dir() => {}
                // The commit is older than the directory.
                Err(_) => fs::create_dir(&directory).map_err(TeamError::at(&directory))?,
                Ok(_) => {
                    let cause = format!("{} is no directory in {commit}", name.display());
                    return Err(TeamError::invalid(cause, "another --path"));
                }
            }
        }
        Ok(directory)
    }
}

impl Follower<'_> {
    async fn ask<T: Send + 'static>(
        &self,
        ask: impl FnOnce(&View) -> Result<T, TeamError> + Send + 'static,
    ) -> Result<T, TeamError> {
        let view = Arc::clone(&self.view);
        self.team.seams.blocking(move || ask(&view)).await
    }

    /// One ref that cannot be followed does not hold up the others. Returns whether it could.
    fn note(&mut self, name: &str, result: Result<(), TeamError>) -> Result<bool, TeamError> {
        match result {
            Err(error) if !error.is_transient() => {
                self.followed.failures.push(format!("{name}: {error}"));
                Ok(false)
            }
            result => result.map(|()| true),
        }
    }

    async fn index(
        &mut self,
        space: &str,
        branch: Option<&str>,
        commit: &str,
    ) -> Result<(), TeamError> {
        let (team, wanted) = (self.team, commit.to_owned());
        let root = team.locally(move |it| it.check_out(&wanted)).await?;
        let mut options = IndexOptions::new(root, space);
        options.branch = branch.map(str::to_owned);
        options.default_branch = Some(self.view.default.clone());
        options.embedder.clone_from(&team.destination.embedder);
        options.repository.clone_from(&team.home.name);
        let mut indexer = Box::pin(Indexer::open(&team.home.client, &team.seams, options)).await?;
        let report = Box::pin(indexer.run()).await?;
        for warning in report.warnings {
            if !self.followed.warnings.contains(&warning) {
                self.followed.warnings.push(warning);
            }
        }
        self.followed.indexed.retain(|it| it.space != report.space);
        self.followed.indexed.push(Indexed {
            space: report.space,
            commit: commit.to_owned(),
        });
        Ok(())
    }

    async fn branches(&mut self) -> Result<(), TeamError> {
        let stored = self.team.home.branches().await?.into_iter();
        let mut stored = BTreeMap::from_iter(stored.map(|it| (it.name.clone(), it)));
        let names = stored.keys().chain(self.view.refs.local.keys());
        let mut names = BTreeSet::from_iter(names.cloned());
        names.remove(&self.view.default);
        for name in names {
            let result = Box::pin(self.branch(&name, stored.remove(&name))).await;
            if self.note(&name, result)?
                && let Some((known, tip)) = self.known.as_mut().zip(self.view.refs.local.get(&name))
            {
                known.branches.insert(name, tip.clone());
            }
        }
        if let Some(known) = &mut self.known {
            let local = &self.view.refs.local;
            known.branches.retain(|name, _| local.contains_key(name));
        }
        Ok(())
    }

    async fn branch(&mut self, name: &str, stored: Option<GitBranch>) -> Result<(), TeamError> {
        let home = &self.team.home;
        let (own_name, own) = (name.to_owned(), stored.clone());
        let step = self.ask(move |it| it.step(&own_name, own.as_ref())).await?;
        match (step, stored) {
            (Step::Index(record), stored) => {
                Box::pin(self.advance(&record, stored.and_then(|it| it.record))).await?;
            }
            (Step::Mark(record), Some(stored)) => home.write_record(&stored.space, &record).await?,
            (Step::Drop, Some(stored)) => Box::pin(self.drop_merged(stored)).await?,
            (Step::Behind, Some(stored)) => self.warn_of_newer(&stored),
            _ => {}
        }
        Ok(())
    }

    fn warn_of_newer(&mut self, stored: &GitBranch) {
        self.followed.warnings.push(format!(
            "{} stays at a commit that this clone's {} lacks; engram code hooks run {1} overwrites it",
            stored.space, stored.name
        ));
    }

    /// Indexes the merge base first if that is new, and tags it: other clones compare from there.
    async fn advance(
        &mut self,
        record: &BranchRecord,
        old: Option<BranchRecord>,
    ) -> Result<(), TeamError> {
        let (home, name) = (&self.team.home, record.git_branch.as_str());
        let space = schema::space_of_branch(&home.space, None, name);
        let (root, branch) = (home.client.space(&home.space), home.client.space(&space));
        let tags = match branch.describe_history().await {
            Err(error) if error.kind == ErrorKind::NotFound => {
                match root.create_branch(&schema::branch_name(name)).await {
                    Err(error) if error.kind != ErrorKind::AlreadyExists => {
                        return Err(error.into());
                    }
                    _ => Vec::new(),
                }
            }
            history => history?.tags,
        };
        let moving = BranchRecord {
            moving: true,
            ..old.unwrap_or_else(|| record.clone())
        };
        home.write_record(&space, &moving).await?;
        let tag = record.base_commit.as_deref().map(|it| home.base_tag(it));
        let mut is_at_tip = false;
        if let Some((base, tag)) = record.base_commit.as_ref().zip(tag.as_ref())
            && !tags.iter().any(|it| it.name == *tag)
        {
            self.index(&home.space, Some(name), base).await?;
            self.tag_present(&space, base, tag).await?;
            is_at_tip = *base == record.commit;
        }
        if !is_at_tip {
            self.index(&home.space, Some(name), &record.commit).await?;
        }
        home.write_record(&space, record).await?;
        let mut old_tags = Vec::from_iter(tags.into_iter().map(|it| it.name));
        old_tags.retain(|it| it.starts_with(&home.base_tags()) && Some(it) != tag.as_ref());
        for old in old_tags {
            branch.drop_tag(&old).await?;
        }
        Ok(())
    }

    async fn drop_merged(&mut self, stored: GitBranch) -> Result<(), TeamError> {
        let home = &self.team.home;
        let Some(reason) = Box::pin(authored::reason_to_keep(home, &stored)).await? else {
            // Its own clone may have indexed new work since it was read.
            let state = home.state_at(&stored.space).await?;
            if state.is_some_and(|it| it == stored.state) {
                match home.client.drop_space(&stored.space).await {
                    Err(error) if error.kind != ErrorKind::NotFound => return Err(error.into()),
                    _ => self.followed.dropped.push(stored.space),
                }
            }
            return Ok(());
        };
        if !stored
            .current_record()
            .is_some_and(|it| it.closed && it.merged)
        {
            let record = BranchRecord {
                git_branch: stored.name,
                commit: stored.state.commit.unwrap_or_default(),
                closed: true,
                merged: true,
                has_work: true,
                moving: false,
                ..stored.record.unwrap_or_default()
            };
            home.write_record(&stored.space, &record).await?;
        }
        let warning = format!("{} is merged, but stays: {reason}", stored.space);
        self.followed.warnings.push(warning);
        Ok(())
    }
}
