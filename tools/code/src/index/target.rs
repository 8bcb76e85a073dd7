//! Chooses the space or branch for a git branch, and creates it.

use engram_client::types::{CreateSpaceRequest, Space};
use engram_client::{ErrorKind, SpaceClient};

use super::{IndexError, Indexer};
use crate::git::{GitError, Repository};
use crate::schema::{self, IndexState};

/// Where the runs on one git branch write.
#[derive(Clone, Debug)]
pub(super) struct Target {
    pub name: String,
    pub git_branch: Option<String>,
    pub has_embedder: bool,
    pub is_new: bool,
    /// Of a branch: the state of its space.
    pub parent: Option<Box<IndexState>>,
}

impl Indexer {
    /// Asks git off the async threads. Without a repository, the answer is the default value.
    pub(super) async fn git<T: Default + Send + 'static>(
        &self,
        ask: impl FnOnce(&Repository) -> Result<T, GitError> + Send + 'static,
    ) -> Result<T, GitError> {
        match self.repository.clone() {
            Some(repository) => self.seams.blocking(move || ask(&repository)).await,
            None => Ok(T::default()),
        }
    }

    pub(super) async fn git_branch(&self) -> Result<Option<String>, GitError> {
        match &self.options.branch {
            Some(branch) => Ok(Some(branch.clone())),
            None => self.git(Repository::branch).await,
        }
    }

    pub(super) async fn choose_target(
        &self,
        git_branch: Option<String>,
    ) -> Result<Target, IndexError> {
        let (root, named) = match self.options.space.split_once('@') {
            Some((root, branch)) => (root, Some(branch.to_owned())),
            None => (self.options.space.as_str(), None),
        };
        let (space, is_new) = self.ensure_space(root).await?;
        let root = self.client.space(root);
        let state = IndexState::read(&root).await?.unwrap_or_default();
        self.tree.mount.admit(root.name(), &state)?;
        let held = self
            .tree
            .mount
            .state_in(&state)
            .and_then(|it| it.git_branch.clone());
        let branch = match named {
            Some(branch) => Some(branch),
            None => self.branch_for(held, git_branch.as_deref()).await?,
        };
        let mut target = Target {
            name: root.name().to_owned(),
            git_branch,
            has_embedder: !space.embedder.is_empty(),
            is_new,
            parent: branch.is_some().then(|| Box::new(state)),
        };
        if let Some(branch) = branch {
            target.name = format!("{}@{branch}", root.name());
            target.is_new = ensure_branch(&root, &self.client.space(&target.name), &branch).await?;
        }
        Ok(target)
    }

    /// A run that is refused leaves no branch behind.
    pub(super) async fn drop_new_branch(&self, target: &Target) -> Result<(), IndexError> {
        if target.is_new && target.parent.is_some() {
            self.client.drop_space(&target.name).await?;
        }
        Ok(())
    }

    /// The name of the Engram branch. `None`: the space itself, which has `held` so far.
    async fn branch_for(
        &self,
        held: Option<String>,
        git_branch: Option<&str>,
    ) -> Result<Option<String>, IndexError> {
        let mut default = self.options.default_branch.clone().or(held);
        let Some(git_branch) = git_branch else {
            // A tag or a commit does not replace a branch.
            if let Some(revision) = &self.options.revision {
                return Ok(default.map(|_| schema::branch_name(revision)));
            }
            // One branch for each detached worktree: a rebase or a bisection passes many commits.
            let name = |it: &Repository| schema::detached_branch_name(it.git_dir());
            return Ok(self.repository.as_ref().map(name));
        };
        if default.is_none() {
            default = self.git(Repository::default_branch).await?;
        }
        Ok(default
            .filter(|default| default != git_branch)
            .map(|_| schema::branch_name(git_branch)))
    }

    /// Returns the space, and whether it is new.
    async fn ensure_space(&self, name: &str) -> Result<(Space, bool), IndexError> {
        let wanted = self.options.embedder.as_deref();
        let space = match self.client.describe_space(name).await {
            Err(error) if error.kind == ErrorKind::NotFound => {
                let request = CreateSpaceRequest {
                    name: name.to_owned(),
                    embedder: wanted.unwrap_or(engram_client::DEFAULT_EMBEDDER).to_owned(),
                    keywords: true,
                    partitions: 1,
                    if_not_exists: true,
                    ..Default::default()
                };
                return Ok((self.client.create_space(request).await?, true));
            }
            described => described?.space.unwrap_or_default(),
        };
        if wanted.is_some_and(|wanted| !engram_client::is_embedder(wanted, &space.embedder)) {
            return Err(IndexError::OtherEmbedder {
                space: space.name,
                actual: space.embedder,
            });
        }
        if !space.keywords {
            self.client.space(name).index_keywords().await?;
        }
        Ok((space, false))
    }
}

/// Returns whether the branch is new.
async fn ensure_branch(
    root: &SpaceClient,
    branch: &SpaceClient,
    name: &str,
) -> Result<bool, IndexError> {
    match IndexState::read(branch).await {
        Err(error) if error.kind == ErrorKind::NotFound => {}
        read => return Ok(read.map(|_| false)?),
    }
    match root.create_branch(name).await {
        Err(error) if error.kind == ErrorKind::AlreadyExists => Ok(false),
        created => Ok(created.map(|_| true)?),
    }
}
