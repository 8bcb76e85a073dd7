//! The state from which two branches differ.

use std::path::PathBuf;
use std::time::{Duration, SystemTime};

use engram_client::types::{Branch, ListVersionsRequest};

use super::branches::{Home, is_at};
use crate::git::Repository;
use crate::query::checkout::blocking;
use crate::query::limits::INDEX_VERSIONS_MAX;
use crate::query::{Error, Family, Index};
use crate::schema::IndexState;

impl Family {
    /// The forks between a space and the root, its own first.
    fn forks(&self, space: &str) -> Vec<&Branch> {
        let parent = |branch: &&Branch| self.branch(&branch.parent);
        std::iter::successors(self.branch(space), parent)
            .take(self.branches.len())
            .collect()
    }

    /// The last revision that two spaces shared. `None`: they are the same space.
    pub(super) fn fork_point(&self, a: &str, b: &str) -> Option<String> {
        let (mut a, mut b) = (self.forks(a), self.forks(b));
        while a.last().is_some() && a.last() == b.last() {
            a.pop();
            b.pop();
        }
        let earlier = a
            .pop()
            .into_iter()
            .chain(b.pop())
            .min_by_key(|fork| fork.millis)?;
        Some(format!("{}:{}", earlier.parent, earlier.cursor))
    }
}

/// The merge base of the indexed commits, if there is a repository that has both.
pub(super) async fn merge_base(directory: Option<PathBuf>, a: &Index, b: &Index) -> Option<String> {
    let (directory, a, b) = (directory?, a.commit.clone()?, b.commit.clone()?);
    let ask_git = move || {
        let repository = Repository::open(&directory).ok()??;
        let line = repository
            .output(&["merge-base", "--end-of-options", &a, &b])
            .ok()?;
        Some(String::from_utf8_lossy(line.trim_ascii_end()).into_owned())
    };
    blocking(ask_git).await.ok()?
}

impl Home {
    /// The last kept revision of a space or branch that was indexed from exactly this commit.
    pub async fn revision_of(&self, space: &str, commit: &str) -> Result<Option<String>, Error> {
        let request = ListVersionsRequest {
            id: IndexState::ID.to_owned(),
            limit: INDEX_VERSIONS_MAX,
            ..Default::default()
        };
        let versions = Box::pin(self.client.space(space).versions(request)).await?;
        let is_of_commit = |state: Option<IndexState>| state.is_some_and(|it| is_at(&it, commit));
        let found = versions.changes.iter().find(|it| {
            let state = it.memory.as_ref().map(IndexState::from_memory);
            is_of_commit(state.and_then(|it| self.own_state(it)))
        });
        let Some(change) = found else {
            return Ok(None);
        };
        let time = SystemTime::UNIX_EPOCH + Duration::from_millis(change.millis.unsigned_abs());
        let revision = format!("{space}:{}", humantime::format_rfc3339_millis(time));
        // A time is no exact point, and the versions of a branch go on with those of its parent.
        Ok(is_of_commit(self.state_at(&revision).await?).then_some(revision))
    }
}
