//! Advances the root space, and gives each git tag an Engram tag of exactly its commit.
//!
//! A tag names a point of one history. So the root space stops at the tagged commits on its way. The
//! index of a commit that it never held is made in a branch of its own.

use std::collections::{BTreeMap, HashSet};

use engram_client::ErrorKind;

use super::Follower;
use super::plan::View;
use crate::index::IndexError;
use crate::query::GitBranch;
use crate::schema::branch_name;
use crate::team::TeamError;

/// No git branch can have this name.
const TAGS_BRANCH: &str = ".tags";
/// Half of the tags and branches that a space can have.
const TAGS_MAX: usize = 512;
/// Each can cost a run of the indexer. The next run goes on.
const TAGS_PER_RUN_MAX: usize = 50;
/// The newest commits of the default branch, among which tags are looked for.
const RECENT_COMMITS_MAX: usize = 10_000;

/// The name of the Engram tag: that of the git tag, if Engram allows it.
pub(super) fn tag_name(git_tag: &str) -> String {
    match git_tag.starts_with(|it: char| it.is_ascii_alphabetic()) && !git_tag.starts_with("cur_") {
        true => branch_name(git_tag),
        false => branch_name(&format!("tag-{git_tag}")),
    }
}

/// What a run does for the default branch.
#[derive(Debug, Default)]
pub(super) struct Route {
    /// The commits to index, in order. The last is the tip.
    pub stops: Vec<String>,
    /// The git tags that may need work, with their commits.
    pub tags: BTreeMap<String, String>,
}

impl View {
    pub(super) fn route(&self, stored: Option<&GitBranch>) -> Result<Route, TeamError> {
        let (tip, mut route) = (&self.default_tip, Route::default());
        let mut last = stored
            .and_then(|it| it.state.commit.clone())
            .unwrap_or_default();
        let mut ahead = Vec::new();
        if stored.map_or(Ok(true), |it| {
            self.supersedes(&self.default, tip, &it.state)
        })? {
            route.stops.push(tip.clone());
            if self.repository.has(&last)? {
                ahead = self
                    .repository
                    .commits_between(&last, tip, RECENT_COMMITS_MAX)?;
            }
        }
        // Without hooks nothing says which tags are new, so those from the last indexed commit on count.
        let near = HashSet::<&String>::from_iter(ahead.iter().chain([tip, &last]));
        let tags = self
            .refs
            .tags
            .iter()
            .filter(|(name, commit)| match &self.known {
                _ if self.is_named(name) => true,
                Some(known) => known.tags.get(*name) != Some(commit),
                None => near.contains(commit),
            });
        let tags = tags.take(TAGS_PER_RUN_MAX);
        route.tags = tags.map(|(name, it)| (name.clone(), it.clone())).collect();
        for commit in ahead.into_iter().rev().filter(|it| it != tip) {
            if route.tags.values().any(|it| *it == commit)
                && self.repository.is_ancestor(&last, &commit)?
            {
                route.stops.insert(route.stops.len() - 1, commit.clone());
                last = commit;
            }
        }
        Ok(route)
    }
}

impl Follower<'_> {
    pub(super) async fn default_branch_and_tags(
        &mut self,
        stored: Option<GitBranch>,
    ) -> Result<(), TeamError> {
        let (own, space, default) = (
            stored.clone(),
            &self.team.home.space,
            self.view.default.clone(),
        );
        let Route { stops, mut tags } = self.ask(move |it| it.route(own.as_ref())).await?;
        let is_elsewhere =
            |it: &GitBranch| it.state.commit.as_ref() != Some(&self.view.default_tip);
        if let Some(stored) = stored.filter(|it| stops.is_empty() && is_elsewhere(it)) {
            self.warn_of_newer(&stored);
        }
        for stop in stops {
            self.index(space, Some(&default), &stop).await?;
            let here = Vec::from_iter(tags.extract_if(.., |_, it| *it == stop));
            for (name, commit) in here {
                Box::pin(self.follow_tag(name, commit)).await?;
            }
        }
        for (name, commit) in tags {
            Box::pin(self.follow_tag(name, commit)).await?;
        }
        Ok(())
    }

    async fn follow_tag(&mut self, name: String, commit: String) -> Result<(), TeamError> {
        let result = Box::pin(self.tag(&name, &commit)).await;
        if self.note(&name, result)?
            && let Some(known) = &mut self.known
        {
            known.tags.insert(name, commit);
        }
        Ok(())
    }

    async fn tag(&mut self, git_tag: &str, commit: &str) -> Result<(), TeamError> {
        let home = &self.team.home;
        let name = tag_name(&format!("{}{git_tag}", home.prefix()));
        let (root, aside) = (&home.space, format!("{}@{TAGS_BRANCH}", home.space));
        let earlier = self
            .known
            .as_ref()
            .and_then(|it| it.tags.get(git_tag))
            .cloned();
        let mut count = 0;
        for space in [root, &aside] {
            let tags = match home.client.space(space).describe_history().await {
                Err(error) if error.kind == ErrorKind::NotFound => continue,
                history => history?.tags,
            };
            count += tags.len();
            if tags.iter().any(|it| it.name == name) {
                let state = home.state_at(&format!("{space}:{name}")).await?;
                match state.filter(|it| !it.dirty).and_then(|it| it.commit) {
                    Some(tagged) if tagged == commit => return Ok(()),
                    // The git tag has moved.
                    tagged if tagged.is_some() && tagged == earlier => {
                        home.client.space(space).drop_tag(&name).await?;
                    }
                    _ => {
                        let warning =
                            format!("{space}:{name} exists and is not of the git tag's commit");
                        self.followed.warnings.push(warning);
                        return Ok(());
                    }
                }
            }
        }
        if count >= TAGS_MAX {
            let warning =
                format!("{git_tag} gets no tag, because {root} has {TAGS_MAX}; drop old ones");
            self.followed.warnings.push(warning);
            return Ok(());
        }
        let present = home.default_branch().await?.filter(|it| it.is_at(commit));
        let revision = match present {
            Some(present) => Some(present.revision),
            None => Box::pin(home.revision_of(root, commit)).await?,
        };
        let space = if let Some(revision) = revision {
            self.create_tag(&revision, &name).await?;
            root
        } else {
            self.index(&aside, None, commit).await?;
            self.tag_present(&aside, commit, &name).await?;
            &aside
        };
        self.followed.tagged.push(format!("{space}:{name}"));
        Ok(())
    }

    /// Tags the state that this run has just indexed, unless another run has changed it.
    pub(super) async fn tag_present(
        &self,
        space: &str,
        commit: &str,
        name: &str,
    ) -> Result<(), TeamError> {
        let home = &self.team.home;
        let revision = format!("{space}:{}", home.client.space(space).cursor().await?);
        let state = home.state_at(&revision).await?.unwrap_or_default();
        match state.complete && state.commit.as_deref() == Some(commit) {
            true => self.create_tag(&revision, name).await,
            false => Err(IndexError::Concurrent(space.to_owned()).into()),
        }
    }

    /// Another clone may be doing the same.
    async fn create_tag(&self, revision: &str, name: &str) -> Result<(), TeamError> {
        match self.team.home.client.space(revision).create_tag(name).await {
            Err(error) if error.kind != ErrorKind::AlreadyExists => Err(error.into()),
            _ => Ok(()),
        }
    }
}
