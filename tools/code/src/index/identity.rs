//! Tells another checkout of the indexed tree from an unrelated directory, whose run would remove all of the first.

use super::record;
use super::stored::Stored;
use super::tree::Tree;
use super::{IndexError, Indexer};
use crate::git::{GitError, Repository};
use crate::schema::{self, IndexState, TreeIdentity, hash_text};

impl Indexer {
    /// The identity of this tree. Fails if the space holds another one. `is_cached`: the last run read this tree.
    pub(super) async fn identify(
        &self,
        space: &str,
        state: &IndexState,
        stored: &Stored,
        is_cached: bool,
    ) -> Result<TreeIdentity, IndexError> {
        let mount = &self.tree.mount;
        // A tree that gets its first name is checked by `admit_name`.
        let is_renamed = mount.name().is_some() && state.repositories.is_empty();
        let before = mount.state_in(state).cloned().unwrap_or_default();
        let holder = || match mount.name() {
            Some(name) => format!("the repository {name} of {space}"),
            None => space.to_owned(),
        };
        // The directory of a disk that is not mounted is empty.
        let is_empty =
            || std::fs::read_dir(&self.options.root).is_ok_and(|mut it| it.next().is_none());
        let has_files = || stored.files.keys().any(|id| mount.inner(id).is_some());
        if !self.options.replace
            && self.tree.own_files().next().is_none()
            && has_files()
            && is_empty()
        {
            return Err(IndexError::EmptyTree(holder()));
        }
        if let Some(tree) = before
            .tree
            .as_ref()
            .filter(|_| is_cached && before.commit.is_some())
        {
            return Ok(tree.clone());
        }
        let (commit, known) = (before.commit, before.tree.unwrap_or_default());
        let history = known.history.clone();
        let (mut own, has_commit) = self
            .git(move |it| of_repository(it, commit.as_deref(), history))
            .await?;
        let root = self.options.root.to_string_lossy();
        own.location = hash_text(self.options.origin.as_deref().unwrap_or(&root));
        let is_same_history = has_commit || own.history.is_some() && own.history == known.history;
        let is_same = if is_same_history && own.directory == known.directory {
            true
        } else if !is_same_history && own.history.is_some() && known.history.is_some() {
            false
        } else {
            own.location == known.location || self.tree.has_most_of(stored)
        };
        match is_same || is_cached || is_renamed || self.options.replace {
            true => Ok(own),
            false => Err(IndexError::OtherTree(holder())),
        }
    }
}

/// Also returns whether the repository has `commit`, whose history is `history`.
fn of_repository(
    repository: &Repository,
    commit: Option<&str>,
    history: Option<String>,
) -> Result<(TreeIdentity, bool), GitError> {
    let has_commit = match commit {
        Some(commit) => repository.commit(commit)?.is_some(),
        None => false,
    };
    let hash = |args: &[&str]| {
        repository
            .output(args)
            .map(|it| hash_text(&String::from_utf8_lossy(&it)))
    };
    let mut history = history.filter(|_| has_commit);
    // Finding the first commit takes seconds in a long history.
    if history.is_none()
        && repository.commit("HEAD")?.is_some()
        && repository
            .output(&["rev-parse", "--is-shallow-repository"])?
            .starts_with(b"false")
    {
        history = Some(hash(&[
            "rev-list",
            "--first-parent",
            "--max-parents=0",
            "HEAD",
            "--",
        ])?);
    }
    let identity = TreeIdentity {
        location: String::new(),
        directory: Some(hash(&["rev-parse", "--show-prefix"])?),
        history,
    };
    Ok((identity, has_commit))
}

impl Tree {
    /// Whether it has more than half of the stored symbols. A file without symbols counts as one, if its text is the
    /// same: unrelated trees share names such as `README.md`.
    fn has_most_of(&self, stored: &Stored) -> bool {
        let held = stored
            .files
            .iter()
            .filter(|(id, _)| self.mount.inner(id).is_some());
        let mut total: usize = held.map(|(_, file)| file.len().max(2) - 1).sum();
        let mut shared = 0;
        for (path, file) in self.own_files() {
            match stored.files.get(&schema::file_id(path)) {
                Some(ids) if ids.len() > 1 => {
                    let symbols = record::ids(path, file).into_iter().skip(1);
                    shared += symbols.filter(|id| ids.contains_key(id)).count();
                }
                // An empty file, such as `__init__.py`, says nothing.
                Some(_) if file.hash == hash_text("") => total -= 1,
                Some(_) => shared += usize::from(stored.has_texts(path, file)),
                None => {}
            }
        }
        2 * shared > total || total == 0
    }
}
