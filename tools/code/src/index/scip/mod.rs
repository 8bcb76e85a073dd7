//! Takes the references of the files that a compiler's SCIP index covers from that index.
//!
//! A run depends on the tree and on its own indexes only: without them, it returns to our result.

mod compiled;
mod places;
mod root;
#[cfg(test)]
mod tests;
mod wire;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;

pub(crate) use self::compiled::Compiled;
use self::compiled::{Covered, Linker};
use self::root::Root;
use self::wire::{Index, Symbols};
use super::tree::{Changes, Tree};
use super::{IndexError, Indexer, source};
use crate::languages::Language;
use crate::schema::hash_text;

/// What some indexes say of a tree.
#[derive(Debug, Default)]
struct Coverage {
    files: BTreeMap<String, Compiled>,
    /// Files that have changed since they were compiled.
    stale: BTreeSet<String>,
}

impl Indexer {
    /// Gives the tree its compiled references. Returns the files that are too new for them.
    pub(super) async fn read_scip(
        &mut self,
        changes: &mut Changes,
    ) -> Result<Vec<String>, IndexError> {
        let mut coverage = Coverage::default();
        if !self.options.scip.is_empty() {
            let (options, tree) = (self.options.clone(), Arc::clone(&self.tree));
            let work = move || read(&options.scip, &options.root, &tree);
            coverage = self.seams.blocking(work).await?;
        }
        changes.recompiled = Arc::make_mut(&mut self.tree).cover(coverage.files);
        let unparsed = changes
            .recompiled
            .iter()
            .filter(|it| !changes.parsed.contains(*it));
        changes.affected.extend(unparsed.cloned());
        changes.affected.sort();
        changes.affected.dedup();
        Ok(coverage.stale.into_iter().collect())
    }
}

/// `had_compiled` is the number of files that the last run covered.
pub(super) fn warning(indexes: &[PathBuf], had_compiled: u64, stale: &[String]) -> Option<String> {
    if indexes.is_empty() && had_compiled > 0 {
        return Some("this run has no SCIP index, so the compiler's references of the last run were replaced by ours".to_owned());
    }
    let more = match stale.len() {
        0 | 1 => String::new(),
        count => format!(" and {} more", count - 1),
    };
    Some(format!(
        "the SCIP index is stale for {}{more}, whose references were resolved without it; make it again from this tree",
        stale.first()?
    ))
}

/// Blocks.
fn read(indexes: &[PathBuf], directory: &Path, tree: &Tree) -> Result<Coverage, IndexError> {
    let is_code = |it: &&str| Language::of_path(it).is_some_and(|it| !it.is_manifest());
    let paths = tree.files.keys().filter_map(|it| tree.mount.inner(it));
    let paths = Vec::from_iter(paths.filter(is_code));
    let (mut symbols, mut all) = (Symbols::default(), Vec::<(Index, Root, _)>::new());
    for path in indexes {
        let failed = |reason: String| IndexError::Scip {
            path: path.clone(),
            reason,
        };
        let index = wire::read(path, &mut symbols).map_err(failed)?;
        let Some(root) = Root::find(&index, directory, &paths) else {
            let example = index.documents.first();
            return Err(failed(
                example.map_or("it has no documents".to_owned(), |it| {
                    format!("none of its files, such as {:?}, is in the tree", it.path)
                }),
            ));
        };
        all.push((index, root, modified(path)));
    }
    let (mut covered, mut stale) = (BTreeMap::new(), BTreeSet::new());
    for (index, root, compiled_at) in &all {
        for document in &index.documents {
            let inner = root
                .path(&document.path)
                .filter(|it| paths.binary_search(&it.as_str()).is_ok());
            let Some(inner) = inner else { continue };
            let known = tree.files.get_key_value(&tree.mount.outer(&inner));
            let Some((path, file)) = known.filter(|_| !document.occurrences.is_empty()) else {
                continue;
            };
            // A file outside a sparse checkout cannot be checked.
            let Ok(text) = source::read_file(&directory.join(&inner)) else {
                continue;
            };
            let is_newer = modified(&directory.join(&inner)) > *compiled_at;
            let places = (hash_text(&text) == file.hash)
                .then(|| places::of(document, &symbols, (&text, &file.facts), is_newer));
            match places.flatten() {
                Some(places) => {
                    let facts = &file.facts;
                    covered.entry(path).or_insert(Covered {
                        path,
                        facts,
                        document,
                        places,
                    });
                }
                None => drop(stale.insert(path.clone())),
            }
        }
    }
    stale.retain(|path| !covered.contains_key(path));
    let uncovered = tree
        .files
        .iter()
        .filter(|(path, _)| !covered.contains_key(path));
    let names = uncovered.flat_map(|(_, file)| &file.facts.symbols);
    let names = names.map(|it| it.name.as_str()).collect();
    let covered = Vec::from_iter(covered.into_values());
    let mut linker = Linker::new(&covered, &symbols);
    let occurrences = all
        .iter()
        .flat_map(|it| &it.0.documents)
        .flat_map(|it| &it.occurrences);
    let definitions = occurrences.filter(|it| it.is_definition);
    linker.packages = definitions
        .filter_map(|it| symbols.package(it.symbol))
        .collect();
    linker.uncovered_names = names;
    let linked = |(number, file): (usize, &Covered)| (file.path.to_owned(), linker.link(number));
    Ok(Coverage {
        files: covered.iter().enumerate().map(linked).collect(),
        stale,
    })
}

fn modified(path: &Path) -> Option<std::time::SystemTime> {
    path.metadata().ok()?.modified().ok()
}

impl Tree {
    /// Gives the tree's own files their compiled references. Returns those for which they changed.
    fn cover(&mut self, mut compiled: BTreeMap<String, Compiled>) -> Vec<String> {
        let own = self
            .files
            .iter_mut()
            .filter(|(path, _)| self.mount.inner(path).is_some());
        let changed = own.filter_map(|(path, file)| {
            let old = std::mem::replace(&mut file.compiled, compiled.remove(path));
            (old != file.compiled).then(|| path.clone())
        });
        changed.collect()
    }
}
