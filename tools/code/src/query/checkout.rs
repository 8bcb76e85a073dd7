//! Chooses the graph of the git branch that is checked out.

use std::path::Path;

use engram_client::ErrorKind;
use futures::future::BoxFuture;

use super::{Checkout, CodeGraph, Error};
use crate::git::Repository;
use crate::schema::{self, IndexState};

/// What a working tree has checked out.
#[derive(Clone)]
struct Head {
    repository: Repository,
    branch: Option<String>,
    commit: Option<String>,
}

/// The working trees around a directory, the nearest first: it may be in a submodule. One that git
/// refuses is not the indexed one.
fn heads(directory: &Path) -> Vec<Head> {
    let head = |top: &Path| {
        let repository = Repository::open(top).ok()??;
        Some(Head {
            branch: repository.branch().ok()?,
            commit: repository.commit("HEAD").ok()?,
            repository,
        })
    };
    let directory = directory.canonicalize().unwrap_or_default();
    let tops = directory.ancestors().filter(|it| it.join(".git").exists());
    tops.filter_map(head).collect()
}

/// The state of the one repository of a space, or those of several with their names.
fn repositories(state: &IndexState) -> Vec<(Option<&String>, &IndexState)> {
    let named = state.repositories.iter().map(|(name, it)| (Some(name), it));
    let plain = state.repositories.is_empty().then_some((None, state));
    named.chain(plain).collect()
}

/// The repositories whose default branch has moved since a branch was forked, or that it lacks.
fn outdated(root: Option<&IndexState>, branch: Option<&IndexState>) -> Vec<String> {
    let is_outdated = |(name, newer): &(&String, &IndexState)| {
        let own = branch.and_then(|it| it.repositories.get(*name));
        own.is_none_or(|it| it.git_branch == newer.git_branch && it.commit != newer.commit)
    };
    let all = root.into_iter().flat_map(|it| &it.repositories);
    all.filter(is_outdated).map(|it| it.0.clone()).collect()
}

impl Head {
    /// Also returns whether the Engram branch answers. `None`: this is not the indexed repository,
    /// which has an indexed commit. Names of files and branches are alike in many.
    fn choose(
        self,
        root: Option<&IndexState>,
        branch: Option<&IndexState>,
    ) -> Option<(Checkout, bool)> {
        let is_known = |commit: &String| {
            self.commit.as_ref() == Some(commit)
                || matches!(self.repository.commit(commit), Ok(Some(_)))
        };
        let mut states = root.into_iter().chain(branch).flat_map(repositories);
        let (name, _) = states.find(|(_, state)| state.commit.as_ref().is_some_and(is_known))?;
        let [root, branch] = [root, branch].map(|state| match name {
            Some(name) => state?.repositories.get(name),
            None => state,
        });
        let is_at_head =
            |state: Option<&IndexState>| state.is_some_and(|it| it.commit == self.commit);
        let is_default = match &self.branch {
            Some(_) => root.is_some_and(|it| it.git_branch == self.branch),
            // The index of a detached worktree may be left from an earlier rebase.
            None => is_at_head(root) && !is_at_head(branch),
        };
        // A fork has the state of its parent until a run writes to it.
        let has_own = branch.is_some_and(|it| name.is_none() || it.git_branch == self.branch);
        let checkout = Checkout {
            indexed: is_default || has_own,
            git_branch: self.branch,
            commit: self.commit,
            repository: name.cloned(),
        };
        Some((checkout, has_own && !is_default))
    }
}

/// Runs git, or reads files, off the async threads.
#[allow(
    clippy::disallowed_methods,
    reason = "git blocks, and no simulation runs it"
)]
pub(super) async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, Error> {
    let result = tokio::task::spawn_blocking(work).await;
    result.map_err(|error| Error::Invalid(format!("cannot read the working tree: {error}")))
}

impl CodeGraph {
    /// The graph of the git branch that is checked out around `directory`. It is this one if this
    /// names a branch or a point, or if the directory is not in the indexed repository. If that
    /// branch is not indexed, it is that of the default branch, whose answers then warn.
    ///
    /// # Errors
    /// When a read fails.
    pub fn checked_out<'a>(&'a self, directory: &'a Path) -> BoxFuture<'a, Result<Self, Error>> {
        Box::pin(async move {
            let name = self.space.name();
            if self.is_chosen || name.contains(['@', ':', '{']) {
                return Ok(self.clone());
            }
            let directory = directory.to_owned();
            let heads = blocking(move || heads(&directory)).await?;
            if heads.is_empty() {
                return Ok(self.clone());
            }
            let root = IndexState::read(&self.space).await?;
            for head in heads {
                let branch = match &head.branch {
                    Some(branch) => schema::branch_name(branch),
                    None => schema::detached_branch_name(head.repository.git_dir()),
                };
                let own = Self::new(&self.client, &format!("{name}@{branch}"));
                let is_default = root.as_ref().is_some_and(|it| {
                    it.repositories.is_empty()
                        && it.git_branch.is_some()
                        && it.git_branch == head.branch
                });
                let state = if is_default {
                    None
                } else {
                    own.state_if_any().await?
                };
                let mut outdated = outdated(root.as_ref(), state.as_ref());
                let (root, worktree) = (root.clone(), head.repository.clone());
                let choice = blocking(move || head.choose(root.as_ref(), state.as_ref()));
                if let Some((checkout, is_own)) = choice.await? {
                    outdated.retain(|it| is_own && Some(it) != checkout.repository.as_ref());
                    let mut graph = if is_own { own } else { self.clone() };
                    graph.questions.checkout = Some(checkout);
                    return Ok(Self {
                        worktree: Some(worktree),
                        outdated,
                        is_chosen: true,
                        ..graph
                    });
                }
            }
            Ok(self.clone())
        })
    }

    /// Asks for the list of branches: a node takes a while to deny that one exists.
    async fn state_if_any(&self) -> Result<Option<IndexState>, Error> {
        let name = self.space.name();
        let root = self.root().space;
        let read = async {
            let branches = Box::pin(root.describe_history()).await?.branches;
            match branches.iter().any(|it| it.name == name) {
                true => IndexState::read(&self.space).await,
                false => Ok(None),
            }
        };
        match read.await {
            Err(error)
                if matches!(
                    error.kind,
                    ErrorKind::NotFound | ErrorKind::PermissionDenied
                ) =>
            {
                Ok(None)
            }
            state => Ok(state?),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_branch_knows_which_repositories_went_on_without_it() {
        let state = |commits: &[(&str, &str, &str)]| {
            let mut state = IndexState::default();
            for &(name, branch, commit) in commits {
                let own = state.repositories.entry(name.to_owned()).or_default();
                (own.git_branch, own.commit) = (Some(branch.into()), Some(commit.into()));
            }
            state
        };
        let root = state(&["a", "b", "c", "d"].map(|name| (name, "main", "2")));
        let branch = state(&[("a", "idea", "3"), ("b", "main", "1"), ("c", "main", "2")]);
        assert_eq!(outdated(Some(&root), Some(&branch)), ["b", "d"]);
    }
}
