//! Recognises a file or symbol under its new id.

use std::collections::{HashMap, HashSet};

use engram_client::types::Memory;
use serde::{Deserialize, Serialize};

use super::record::Record;
use crate::schema::property;

/// More candidates than this say nothing about where something went.
const CANDIDATES_MAX: usize = 4_096;

/// What identifies a file or symbol besides its id. It is the property `removed` of a kept memory.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Identity {
    #[serde(skip)]
    pub id: String,
    path: String,
    /// Empty for a file.
    qualified: String,
    hash: String,
}

impl Identity {
    pub fn of_record(record: &Record) -> Option<Self> {
        Self::of(&record.id, |key| record.text(key))
    }

    pub fn of_memory(memory: &Memory) -> Option<Self> {
        let mut properties = memory.json_properties();
        match properties.remove(property::REMOVED) {
            Some(kept) => Some(Self {
                id: memory.id.clone(),
                ..serde_json::from_value(kept).ok()?
            }),
            None => Self::of(&memory.id, |key| properties.get(key)?.as_str()),
        }
    }

    fn of<'a>(id: &str, text: impl Fn(&str) -> Option<&'a str>) -> Option<Self> {
        Some(Self {
            id: id.to_owned(),
            path: text(property::PATH)?.to_owned(),
            qualified: text(property::QUALIFIED).unwrap_or_default().to_owned(),
            hash: text(property::FILE_HASH)
                .or_else(|| text(property::BODY_HASH))?
                .to_owned(),
        })
    }
}

/// Matches what a run removes with what it added.
#[derive(Default)]
pub(super) struct Renames<'a> {
    added_by_name: HashMap<&'a str, Vec<&'a Identity>>,
    added_by_text: HashMap<(&'a str, &'a str), Vec<&'a Identity>>,
    added_by_path: HashMap<&'a str, HashMap<&'a str, &'a Identity>>,
    removed_by_path: HashMap<&'a str, Vec<&'a Identity>>,
    /// The new path of each old one that was asked for.
    paths: HashMap<&'a str, Option<&'a str>>,
}

impl<'a> Renames<'a> {
    pub fn new(removed: impl Iterator<Item = &'a Identity>, added: &'a [Identity]) -> Self {
        let mut renames = Self::default();
        let mut gone = HashSet::new();
        for old in removed {
            gone.insert(&old.id);
            renames
                .removed_by_path
                .entry(&old.path)
                .or_default()
                .push(old);
        }
        // An unfinished run may have added what this one removes, or adds again.
        for new in added.iter().filter(|new| gone.insert(&new.id)) {
            renames
                .added_by_name
                .entry(&new.qualified)
                .or_default()
                .push(new);
            renames
                .added_by_text
                .entry((&new.qualified, &new.hash))
                .or_default()
                .push(new);
            renames
                .added_by_path
                .entry(&new.path)
                .or_default()
                .insert(&new.qualified, new);
        }
        renames
    }

    /// The same name in the renamed file, or else the same name and text anywhere.
    pub fn successor(&mut self, old: &'a Identity) -> Option<&'a Identity> {
        if !self.paths.contains_key(old.path.as_str()) {
            self.paths.insert(&old.path, self.renamed_file(&old.path));
        }
        let file = self.paths[old.path.as_str()].and_then(|path| self.added_by_path.get(path));
        let in_file = file.and_then(|file| file.get(old.qualified.as_str()).copied());
        in_file.or_else(|| self.with_same_text(old))
    }

    fn with_same_text(&self, old: &'a Identity) -> Option<&'a Identity> {
        let same = self
            .added_by_text
            .get(&(old.qualified.as_str(), old.hash.as_str()))?;
        only_best(
            same.iter()
                .filter(|_| same.len() <= CANDIDATES_MAX)
                .map(|new| (shared_suffix(&old.path, &new.path), *new)),
        )
    }

    /// A new file with the same text, or else one that has at least half of the symbols of either,
    /// and the same file name or one symbol unchanged.
    fn renamed_file(&self, path: &str) -> Option<&'a str> {
        let old = self.removed_by_path.get(path)?;
        let file = old.iter().find(|it| it.qualified.is_empty())?;
        if let Some(same) = self.with_same_text(file) {
            return Some(&same.path);
        }
        // For each new path: the names that it shares, and how many of them have the same text.
        let mut shared: HashMap<&str, (usize, usize)> = HashMap::new();
        for symbol in old.iter().filter(|it| !it.qualified.is_empty()) {
            let named = self.added_by_name.get(symbol.qualified.as_str());
            for new in named
                .filter(|it| it.len() <= CANDIDATES_MAX)
                .into_iter()
                .flatten()
            {
                let (names, texts) = shared.entry(&new.path).or_default();
                *names += 1;
                *texts += usize::from(new.hash == symbol.hash);
            }
        }
        only_best(shared.into_iter().filter_map(|(new_path, (names, texts))| {
            let (new, suffix) = (
                self.added_by_path.get(new_path)?,
                shared_suffix(path, new_path),
            );
            let is_similar = new.contains_key("") && 2 * names >= old.len().max(new.len()) - 1;
            (is_similar && texts + suffix > 0).then_some(((names, texts, suffix), new_path))
        }))
    }
}

/// The candidate with the highest score. A tie is no answer.
fn only_best<S: Ord, T>(candidates: impl Iterator<Item = (S, T)>) -> Option<T> {
    let mut candidates = Vec::from_iter(candidates);
    candidates.sort_by(|a, b| a.0.cmp(&b.0));
    let (score, best) = candidates.pop()?;
    candidates
        .last()
        .is_none_or(|(second, _)| *second < score)
        .then_some(best)
}

/// How many last components two paths share.
fn shared_suffix(a: &str, b: &str) -> usize {
    a.rsplit('/')
        .zip(b.rsplit('/'))
        .take_while(|(a, b)| a == b)
        .count()
}
