//! The git branches that a space holds, each read at one point.

use engram_client::types::GetRequest;
use engram_client::{Client, ErrorKind};
use serde::{Deserialize, Serialize};

use crate::query::Error;
use crate::questions::reads::together;
use crate::schema::{self, IndexState};

/// The newest commits of a branch that its record lists.
pub(crate) const OWN_COMMITS_MAX: usize = 100;

/// Where one repository is in the database.
#[derive(Clone, Debug)]
pub(crate) struct Home {
    pub client: Client,
    /// The root space.
    pub space: String,
    /// The repository's name, in a space that holds several.
    pub name: Option<String>,
}

/// What the clone that indexed a branch knew of it, for those that lack its commits. It is a memory
/// of that branch.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct BranchRecord {
    pub git_branch: String,
    /// The record holds only while the index is from this commit.
    pub commit: String,
    /// The merge base with the default branch. The branch has a tag of its index.
    pub base_commit: Option<String>,
    /// The newest first.
    pub own_commits: Vec<String>,
    /// Identifies the clone that wrote this.
    pub clone: String,
    /// It has or had commits of its own, unlike a branch that was only created.
    pub has_work: bool,
    /// It is merged or deleted, and takes no part in conflicts.
    pub closed: bool,
    /// It is merged, and its index stays only for the sake of something else.
    pub merged: bool,
    /// The index is on its way to another commit.
    pub moving: bool,
}

/// The index of one git branch.
#[derive(Clone, Debug)]
pub(crate) struct GitBranch {
    pub name: String,
    pub space: String,
    /// `space` at the point at which the other fields were read.
    pub revision: String,
    /// The state in which the Engram branch began.
    pub fork: Option<String>,
    pub state: IndexState,
    pub record: Option<BranchRecord>,
    /// The other repositories of the space that have a git branch of this name.
    pub shared_with: Vec<String>,
}

impl GitBranch {
    /// The record, unless a plain run of the indexer has outdated it.
    pub fn current_record(&self) -> Option<&BranchRecord> {
        let is_current = |it: &&BranchRecord| self.state.commit.as_ref() == Some(&it.commit);
        self.record.as_ref().filter(is_current)
    }

    pub fn is_settled(&self) -> bool {
        self.state.complete && !self.record.as_ref().is_some_and(|it| it.moving)
    }

    /// Whether the graph is exactly that of a commit.
    pub fn is_at(&self, commit: &str) -> bool {
        is_at(&self.state, commit)
    }
}

pub(super) fn is_at(state: &IndexState, commit: &str) -> bool {
    state.complete && !state.dirty && state.commit.as_deref() == Some(commit)
}

impl Home {
    /// What the ids and paths of the repository begin with.
    pub fn prefix(&self) -> String {
        let prefix = self.name.as_ref().map(|name| format!("{name}/"));
        prefix.unwrap_or_default()
    }

    fn record_id(&self) -> String {
        format!("engram:code-branch{}", self.suffix(':'))
    }

    fn suffix(&self, separator: char) -> String {
        let suffix = self.name.as_deref().map(schema::hash_text);
        suffix.map_or_else(String::new, |it| format!("{separator}{it}"))
    }

    /// What the names of the tags of merge bases begin with.
    pub fn base_tags(&self) -> String {
        format!("merge-base{}/", self.suffix('-'))
    }

    pub fn base_tag(&self, commit: &str) -> String {
        format!("{}{commit:.16}", self.base_tags())
    }

    /// The repository's part of the state of a space.
    pub fn own_state(&self, mut state: IndexState) -> Option<IndexState> {
        let Some(name) = &self.name else {
            return Some(state);
        };
        let mut own = state.repositories.remove(name)?;
        own.complete &= state.complete;
        Some(own)
    }

    /// `None` if the revision does not exist, is no longer kept, or has no index of the repository.
    pub async fn state_at(&self, revision: &str) -> Result<Option<IndexState>, Error> {
        match Box::pin(IndexState::read(&self.client.space(revision))).await {
            Err(error) if error.kind == ErrorKind::NotFound || error.code == "CURSOR_EXPIRED" => {
                Ok(None)
            }
            state => Ok(state?.and_then(|it| self.own_state(it))),
        }
    }

    pub async fn write_record(&self, space: &str, record: &BranchRecord) -> Result<(), Error> {
        let memory = schema::to_memory(self.record_id(), "code:branch", record);
        Box::pin(self.client.space(space).remember(memory)).await?;
        Ok(())
    }

    /// The default branch. `None`: it is not indexed.
    pub async fn default_branch(&self) -> Result<Option<GitBranch>, Error> {
        self.read(self.space.clone(), None).await
    }

    /// The other branches, without those of Engram that stand for no git branch.
    pub async fn branches(&self) -> Result<Vec<GitBranch>, Error> {
        let history = Box::pin(self.client.space(&self.space).describe_history()).await?;
        let mut reads = Vec::new();
        for branch in history.branches {
            let fork = format!("{}:{}", branch.parent, branch.cursor);
            reads.push(Box::pin(self.read(branch.name, Some(fork))));
        }
        Ok(together(reads).await?.into_iter().flatten().collect())
    }

    /// `None` if the space holds no git branch of this repository.
    pub async fn read(
        &self,
        space: String,
        fork: Option<String>,
    ) -> Result<Option<GitBranch>, Error> {
        let read = async {
            let revision = format!("{space}:{}", self.client.space(&space).cursor().await?);
            let request = GetRequest {
                ids: vec![IndexState::ID.to_owned(), self.record_id()],
                ..Default::default()
            };
            let found = self.client.space(&revision).get_with(request).await?;
            Ok::<_, engram_client::Error>((revision, found.memories))
        };
        let (revision, memories) = match Box::pin(read).await {
            Err(error) if error.kind == ErrorKind::NotFound => return Ok(None),
            read => read?,
        };
        let (states, records): (Vec<_>, Vec<_>) =
            memories.iter().partition(|it| it.id == IndexState::ID);
        let whole = states.first().map(|it| IndexState::from_memory(it));
        let Some((whole, state)) = whole.clone().zip(whole.and_then(|it| self.own_state(it)))
        else {
            return Ok(None);
        };
        // A fork begins with the state and the record of its parent.
        let is_named = |name: &str| schema::space_of_branch(&self.space, None, name) == space;
        let record = records
            .first()
            .and_then(|it| serde_json::from_value(it.json_properties().into()).ok())
            .filter(|it: &BranchRecord| is_named(&it.git_branch));
        let name = match (&record, &state.git_branch) {
            (Some(record), _) => record.git_branch.clone(),
            (None, Some(name)) if fork.is_none() || is_named(name) => name.clone(),
            _ => return Ok(None),
        };
        let sharing = whole.repositories.into_iter().filter(|(other, state)| {
            self.name.as_ref() != Some(other) && state.git_branch.as_ref() == Some(&name)
        });
        let shared_with = sharing.map(|(other, _)| other).collect();
        Ok(Some(GitBranch {
            name,
            space,
            revision,
            fork,
            state,
            record,
            shared_with,
        }))
    }
}
