//! The state of a space that holds several repositories.

use std::collections::HashSet;

use super::IndexError;
use super::mount::Mount;
use super::stored::Stored;
use super::tree::Tree;
use crate::schema::{self, IndexState};

/// Their states are the properties of one memory.
const REPOSITORIES_MAX: usize = 100;
/// Paths of each kind that the state of one of them keeps.
const SAMPLE_PATHS_MAX: usize = 1;

impl Mount {
    /// The state of this repository.
    pub fn state_in<'a>(&self, state: &'a IndexState) -> Option<&'a IndexState> {
        match self.name().filter(|_| !state.repositories.is_empty()) {
            Some(name) => state.repositories.get(name),
            None => Some(state),
        }
    }

    /// Whether a file or id belongs to another repository. All else is this run's to remove.
    pub fn is_foreign(&self, path: &str, state: &IndexState) -> bool {
        let top = path.split_once('/').map(|(top, _)| top);
        top != self.name() && top.is_some_and(|it| state.repositories.contains_key(it))
    }

    /// Refuses a run that would replace the repositories of a space, or add one too many.
    pub fn admit(&self, space: &str, state: &IndexState) -> Result<(), IndexError> {
        let known = &state.repositories;
        match self.name() {
            None if !known.is_empty() => {
                let names = Vec::from_iter(known.keys().map(String::as_str)).join(", ");
                Err(IndexError::Repository(format!(
                    "{space} holds repositories by name ({names}), and this run names none"
                )))
            }
            Some(name) if known.len() >= REPOSITORIES_MAX && !known.contains_key(name) => {
                Err(IndexError::Repository(format!(
                    "{space} holds {REPOSITORIES_MAX} repositories, which is the limit"
                )))
            }
            _ => Ok(()),
        }
    }

    /// The state of the space, given the new one of this repository. One without files is forgotten.
    pub fn combine(
        &self,
        before: &IndexState,
        own: IndexState,
        stale: &HashSet<String>,
    ) -> IndexState {
        let Some(name) = self.name() else { return own };
        let mut repositories = before.repositories.clone();
        for (name, state) in &mut repositories {
            if !state.complete {
                state.unfinished_since_millis = state
                    .unfinished_since_millis
                    .or(before.unfinished_since_millis);
            }
            state.complete &= !stale.contains(name);
        }
        let mut entry = IndexState {
            complete: true,
            ..own.clone()
        };
        for paths in [
            &mut entry.skipped_paths,
            &mut entry.unread_paths,
            &mut entry.partial_paths,
        ] {
            paths.truncate(SAMPLE_PATHS_MAX);
        }
        repositories.remove(name);
        let sum =
            |count: fn(&IndexState) -> u64| repositories.values().chain([&own]).map(count).sum();
        let sample = |paths: fn(&IndexState) -> &Vec<String>| {
            IndexState::sample(repositories.values().chain([&own]).flat_map(paths))
        };
        let mut state = IndexState {
            files: sum(|it| it.files),
            symbols: sum(|it| it.symbols),
            skipped: sum(|it| it.skipped),
            unread: sum(|it| it.unread),
            partial: sum(|it| it.partial),
            compiled: sum(|it| it.compiled),
            skipped_paths: sample(|it| &it.skipped_paths),
            unread_paths: sample(|it| &it.unread_paths),
            partial_paths: sample(|it| &it.partial_paths),
            repository: Some(name.to_owned()),
            ..own.clone()
        };
        if own.files + own.skipped + own.unread > 0 {
            repositories.insert(name.to_owned(), entry);
        }
        state.repositories = repositories;
        state
    }

    /// What the user must know of the other repositories. `parent` is the state of a branch's space.
    pub fn warnings(
        &self,
        space: &str,
        state: &IndexState,
        parent: Option<&IndexState>,
    ) -> Vec<String> {
        let others = state
            .repositories
            .iter()
            .filter(|(name, _)| Some(name.as_str()) != self.name());
        let warning = |(name, state): (&String, &IndexState)| {
            let newer = parent.and_then(|it| it.repositories.get(name));
            if !state.complete {
                Some(format!(
                    "references between this repository and {name} may be stale, because the last run of {name} \
                     did not finish or was of another version; index {name} again"
                ))
            } else {
                newer
                    .filter(|it| it.git_branch == state.git_branch && it.commit != state.commit)?;
                Some(format!(
                    "{space} has another commit of {name} than its space; to update it, index {name} into {space}"
                ))
            }
        };
        others.filter_map(warning).collect()
    }
}

impl Tree {
    /// A tree without a name may get one. Any other tree would replace it.
    pub fn admit_name(
        &self,
        space: &str,
        state: &IndexState,
        stored: &Stored,
    ) -> Result<(), IndexError> {
        if self.mount.name().is_none() || !state.repositories.is_empty() {
            return Ok(());
        }
        let own = self.files.keys().filter_map(|it| self.mount.inner(it));
        let shared = own
            .filter(|it| stored.files.contains_key(&schema::file_id(it)))
            .count();
        match 2 * shared > stored.files.len() || stored.files.is_empty() {
            true => Ok(()),
            false => Err(IndexError::Repository(format!(
                "{space} holds another tree that has no name; give that one a name first, or use a new space"
            ))),
        }
    }

    /// The other repositories of which the space holds a file without the facts that it came from.
    pub fn stale_repositories(&self, state: &IndexState, stored: &Stored) -> HashSet<String> {
        let foreign = |path: &&String| self.mount.is_foreign(path, state);
        let current = self
            .files
            .iter()
            .filter(|(path, file)| foreign(path) && stored.has_texts(path, file));
        let current: HashSet<String> = current.map(|(path, _)| schema::file_id(path)).collect();
        let stale = stored
            .files
            .keys()
            .filter(foreign)
            .filter(|id| !current.contains(*id));
        stale
            .filter_map(|id| Some(id.split_once('/')?.0.to_owned()))
            .collect()
    }
}
