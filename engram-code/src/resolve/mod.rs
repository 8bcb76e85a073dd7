//! Resolves references through scopes and imports.

mod output;

use std::collections::HashMap;
use std::sync::Arc;

pub use output::{How, Key, Reason, Reference, Relation, Resolved, Target, Unresolved};

use crate::languages::FileFacts;

/// The facts of all files of a source tree. Paths are relative to its root and separated by `/`.
/// Results do not depend on the order of insertion.
#[derive(Clone, Debug, Default)]
pub struct Project {
    files: HashMap<String, Arc<FileFacts>>,
}

impl Project {
    pub fn new() -> Self {
        Self::default()
    }

    /// Adds or replaces a file, and returns the keys whose answers changed, sorted. The file
    /// itself must be resolved again, and so must each file whose [`Resolved::keys`] has one of them.
    pub fn insert(&mut self, path: &str, facts: Arc<FileFacts>) -> Vec<Key> {
        self.files.insert(path.to_owned(), facts);
        Vec::new()
    }

    /// Removes a file, and returns the keys whose answers changed, sorted.
    pub fn remove(&mut self, path: &str) -> Vec<Key> {
        self.files.remove(path);
        Vec::new()
    }

    /// The facts that were inserted for `path`.
    pub fn facts(&self, path: &str) -> Option<&Arc<FileFacts>> {
        self.files.get(path)
    }

    /// Resolves the references of one file. An unknown path has none.
    pub fn resolve(&self, path: &str) -> Resolved {
        let _ = path;
        Resolved::default()
    }
}

/// The keys that [`Project::insert`] or [`Project::remove`] returns for this change of a file.
pub fn changed_keys(path: &str, old: Option<&FileFacts>, new: Option<&FileFacts>) -> Vec<Key> {
    let _ = (path, old, new);
    Vec::new()
}
