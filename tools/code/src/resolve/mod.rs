//! Resolves references through scopes and imports.
//!
//! A [`Project`] is a table from [`Key`]s to the entries that files publish (`file`). Resolving a
//! file evaluates the expression of each of its uses (`evaluate`, `members`, `modules`) and records
//! the keys that it reads. The module of each language knows where its imports lead.

mod calls;
mod cargo;
mod configs;
mod evaluate;
mod expressions;
mod file;
mod fixtures;
mod go;
mod inference;
mod inheritance;
mod items;
mod library;
mod markdown;
mod members;
mod modules;
mod output;
mod paths;
mod python;
mod references;
mod rust;
mod script;
#[cfg(test)]
mod tests;
mod types;
mod value;

use std::collections::hash_map::Entry;
use std::sync::Arc;

use file::{Home, Item};
use items::Items;
pub(crate) use markdown::OpenLink;
pub(crate) use output::How;
pub use output::{Key, Reason, Reference, Relation, Resolved, Target, Unresolved};
use rustc_hash::FxHashMap;

use crate::languages::FileFacts;

#[derive(Debug)]
struct File {
    path: String,
    facts: Arc<FileFacts>,
    home: Home,
}

/// The facts of all files of a source tree. Paths are relative to its root and separated by `/`.
/// Results do not depend on the order of insertion.
#[derive(Clone, Debug, Default)]
pub struct Project {
    files: FxHashMap<String, Arc<File>>,
    table: FxHashMap<Key, Items>,
    has_repositories: bool,
}

impl Project {
    pub fn new() -> Self {
        Self::default()
    }

    /// Makes each top-level directory a repository of its own. Call it before resolving.
    pub(crate) fn hold_repositories(&mut self) {
        self.has_repositories = true;
    }

    /// Adds or replaces a file, and returns the keys whose answers changed, sorted. The file
    /// itself must be resolved again, and so must each file whose [`Resolved::keys`] has one of them.
    pub fn insert(&mut self, path: &str, facts: Arc<FileFacts>) -> Vec<Key> {
        let changed = changed_keys(path, self.facts(path).map(|it| &**it), Some(&*facts));
        self.add(path, facts);
        changed
    }

    /// As [`Self::insert`], while no file is resolved.
    pub(crate) fn add(&mut self, path: &str, facts: Arc<FileFacts>) {
        self.take(path);
        let file = Arc::new(File {
            path: path.to_owned(),
            home: Home::new(path, &facts),
            facts,
        });
        for (key, item) in file::published(path, &file.facts) {
            let items = self.table.entry(key).or_default();
            items.push((Arc::clone(&file), item));
        }
        self.files.insert(path.to_owned(), file);
    }

    /// Removes a file, and returns the keys whose answers changed, sorted.
    pub fn remove(&mut self, path: &str) -> Vec<Key> {
        let old = self.take(path);
        changed_keys(path, old.as_ref().map(|old| &*old.facts), None)
    }

    fn take(&mut self, path: &str) -> Option<Arc<File>> {
        let old = self.files.remove(path)?;
        for key in distinct_keys(file::published(path, &old.facts)) {
            if let Entry::Occupied(mut slots) = self.table.entry(key) {
                slots.get_mut().remove(&old);
                if slots.get().as_slice().is_empty() {
                    slots.remove();
                }
            }
        }
        Some(old)
    }

    /// The facts that were inserted for `path`.
    pub fn facts(&self, path: &str) -> Option<&Arc<FileFacts>> {
        self.files.get(path).map(|file| &file.facts)
    }

    /// Resolves the references of one file. An unknown path has none.
    pub fn resolve(&self, path: &str) -> Resolved {
        self.files
            .get(path)
            .map(|file| references::resolve(self, file))
            .unwrap_or_default()
    }
}

/// The keys that [`Project::insert`] or [`Project::remove`] returns for this change of a file.
pub fn changed_keys(path: &str, old: Option<&FileFacts>, new: Option<&FileFacts>) -> Vec<Key> {
    match (old, new) {
        (None, None) => Vec::new(),
        (Some(only), None) | (None, Some(only)) => distinct_keys(file::published(path, only)),
        (Some(old), Some(new)) => {
            let mut both = file::fingerprints(path, old);
            both.extend(file::fingerprints(path, new));
            both.sort();
            let groups = both.chunk_by(|a, b| a.0 == b.0);
            groups
                .filter(|group| !matches!(group, [a, b] if a == b))
                .map(|group| group[0].0)
                .collect()
        }
    }
}

fn distinct_keys(items: Vec<(Key, Item)>) -> Vec<Key> {
    let mut keys: Vec<_> = items.into_iter().map(|(key, _)| key).collect();
    keys.sort_unstable();
    keys.dedup();
    keys
}
