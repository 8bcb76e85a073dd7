//! Writes the labels and links that people added to the authored file of a working tree.

use std::path::{Path, PathBuf};

use futures::future::BoxFuture;
use schemars::JsonSchema;
use serde::Serialize;

use super::checkout::blocking;
use super::{CodeGraph, Error, Index, worktree};
use crate::git::Repository;
use crate::index::{AuthoredFile, SaveMode, save_authored};

/// What [`CodeGraph::save_authored`] did, or would do.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, JsonSchema)]
#[non_exhaustive]
pub struct Authored {
    pub index: Index,
    /// Of the file.
    pub path: String,
    /// The labels and links that it then has.
    pub facts: usize,
    /// Lines.
    pub added: Vec<String>,
    pub removed: Vec<String>,
    /// Links between the code and other memories, which a clone would not have.
    pub left_out: u64,
    pub warnings: Vec<String>,
}

impl CodeGraph {
    /// Gives the [`AUTHORED_FILE`](crate::schema::AUTHORED_FILE) of the indexed directory around
    /// `directory` the labels and links that were added to this graph or removed from it. If this is
    /// not the index of what is checked out there, it only adds.
    ///
    /// # Errors
    /// See [`Error`].
    pub fn save_authored<'a>(
        &'a self,
        directory: &'a Path,
    ) -> BoxFuture<'a, Result<Authored, Error>> {
        Box::pin(self.merge_authored(directory, true))
    }

    /// As [`Self::save_authored`], but changes nothing.
    ///
    /// # Errors
    /// See [`Error`].
    pub fn compare_authored<'a>(
        &'a self,
        directory: &'a Path,
    ) -> BoxFuture<'a, Result<Authored, Error>> {
        Box::pin(self.merge_authored(directory, false))
    }

    async fn merge_authored(&self, directory: &Path, writes: bool) -> Result<Authored, Error> {
        let index = self.index().await?;
        let own = self.root().checked_out(directory).await?;
        let checkout = own.questions.checkout.as_ref();
        let prefix = match checkout.and_then(|it| it.repository.as_ref()) {
            Some(name) => format!("{name}/"),
            None if index.repositories.is_empty() => String::new(),
            None => return Err(not_indexed(directory)),
        };
        let is_own = own.space.name() == self.space.name() && checkout.is_none_or(|it| it.indexed);
        // With a commit, the index can tell its own repository from one with the same file names.
        let is_other = checkout.is_none() && index.commit.is_some();
        let (start, sample) = (directory.to_owned(), self.sample_paths(&prefix).await?);
        let read = move || {
            let root = indexed_directory(&start, &sample)?;
            let repository = Repository::open(&root)?;
            if is_other && repository.is_some() {
                return Err(not_indexed(&start));
            }
            let file = AuthoredFile::read(&root, repository.as_ref());
            Ok((root, file.map_err(Error::Invalid)?))
        };
        let (root, file) = blocking(read).await??;
        let mode = SaveMode { is_own, writes };
        Box::pin(save_authored(
            (&self.space, index),
            (&root, &prefix),
            file,
            mode,
        ))
        .await
    }
}

fn not_indexed(directory: &Path) -> Error {
    let directory = directory.display();
    Error::Invalid(format!(
        "{directory} is not in the indexed tree; name the indexed directory, or fetch the indexed commit"
    ))
}

/// Without git, it is the nearest directory that has one of the indexed files.
fn indexed_directory(start: &Path, sample: &[String]) -> Result<PathBuf, Error> {
    let found = start.canonicalize().map_err(|_| not_indexed(start))?;
    if found.ancestors().any(|it| it.join(".git").exists()) {
        return worktree::indexed_root(start, sample);
    }
    let is_root = |it: &&Path| sample.iter().any(|path| it.join(path).is_file());
    let root = found.ancestors().find(is_root);
    root.map(Path::to_owned).ok_or_else(|| not_indexed(start))
}
