//! Marks the index as incomplete while a run writes, and detects a second writer.

use engram_client::types::{Memory, RememberRequest};
use engram_client::{ErrorKind, SpaceClient};
use engram_seams::Seams;
use tokio::sync::OnceCell;

use super::IndexError;
use crate::schema::IndexState;

/// One run's changes of the [`IndexState`], each a compare-and-set.
pub(super) struct StateWriter {
    space: SpaceClient,
    /// The state that the run found, and its version. 0: there was none.
    pub before: IndexState,
    version: u64,
    run: String,
    git_branch: Option<String>,
    repository: Option<String>,
    /// The version of the incomplete state, once it is written.
    begun: OnceCell<u64>,
}

impl StateWriter {
    /// `memory` is the state that the space has.
    pub fn new(
        space: &SpaceClient,
        memory: Option<&Memory>,
        seams: &Seams,
        git_branch: Option<String>,
        repository: Option<String>,
    ) -> Self {
        let mut before = memory.map(IndexState::from_memory).unwrap_or_default();
        if !before.complete {
            let written = memory.map(|memory| memory.updated_millis);
            before.unfinished_since_millis = before.unfinished_since_millis.or(written);
        }
        Self {
            space: space.clone(),
            before,
            version: memory.map_or(0, |memory| memory.version),
            run: format!("{:032x}", u128::from_le_bytes(seams.random_id())),
            git_branch,
            repository,
            begun: OnceCell::new(),
        }
    }

    pub fn has_begun(&self) -> bool {
        self.begun.initialized()
    }

    /// Call it before each write. A run that changes nothing thus leaves other caches valid.
    pub async fn begin(&self) -> Result<(), IndexError> {
        let write = || self.write(self.incomplete(&self.before), Some(self.version));
        self.begun.get_or_try_init(write).await.map(drop)
    }

    /// Whether the space had no state.
    pub fn is_first(&self) -> bool {
        self.version == 0
    }

    /// The row that a bulk load stores in the place of [`Self::begin`].
    pub fn to_load(&self) -> Memory {
        self.incomplete(&self.before).to_memory()
    }

    /// Continues from the state that this run's load has stored. Fails if the state is another run's.
    pub async fn adopt_loaded(&self) -> Result<(), IndexError> {
        let memory = self.space.get(IndexState::ID).await?;
        let own = memory.filter(|it| IndexState::from_memory(it).run == self.run);
        let own = own.ok_or_else(|| IndexError::Concurrent(self.space.name().to_owned()))?;
        self.begun
            .get_or_init(|| std::future::ready(own.version))
            .await;
        Ok(())
    }

    /// Writes `state` as complete, and returns what was written.
    pub async fn finish(&self, mut state: IndexState) -> Result<IndexState, IndexError> {
        let is_same_graph = self.before.complete && !self.has_begun();
        state.run.clone_from(if is_same_graph {
            &self.before.run
        } else {
            &self.run
        });
        state.complete = true;
        let version = self.begun.get().copied().unwrap_or(self.version);
        let written = self.write(state.clone(), Some(version)).await;
        if matches!(written, Err(IndexError::Concurrent(_))) && self.has_begun() {
            // The other run has not seen all of this one's writes, so its result is not complete.
            // It may have added a repository.
            let mut before = self.before.clone();
            let present = IndexState::read(&self.space).await?;
            before
                .repositories
                .extend(present.unwrap_or_default().repositories);
            self.write(self.incomplete(&before), None).await?;
        }
        written.map(|_| state)
    }

    fn incomplete(&self, before: &IndexState) -> IndexState {
        let mut state = IndexState {
            complete: false,
            run: self.run.clone(),
            git_branch: self.git_branch.clone(),
            ..before.clone()
        };
        if let Some(name) = &self.repository {
            let own = state.repositories.entry(name.clone()).or_default();
            (own.complete, own.git_branch) = (false, self.git_branch.clone());
        }
        state
    }

    async fn write(
        &self,
        state: IndexState,
        expected_version: Option<u64>,
    ) -> Result<u64, IndexError> {
        let request = RememberRequest {
            memory: Some(state.to_memory()),
            expected_version,
            ..Default::default()
        };
        match self.space.remember_with(request).await {
            Err(error) if error.kind == ErrorKind::Conflict && error.code == "VERSION_MISMATCH" => {
                Err(IndexError::Concurrent(self.space.name().to_owned()))
            }
            written => Ok(written?.version),
        }
    }
}
