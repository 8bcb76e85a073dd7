//! Finds the document that a link names, by Obsidian's rules. No I/O.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use unicode_normalization::UnicodeNormalization as _;

use super::scan::Link;

/// The file that has a link, by absolute paths with slashes.
#[derive(Clone, Copy)]
pub struct Source<'a> {
    pub origin: &'a str,
    /// The directory in which names are looked up.
    pub base: &'a str,
    pub is_in_vault: bool,
}

#[derive(Default)]
pub struct Targets {
    /// The id of each document, by its path as it is spelled.
    spelled: HashMap<String, String>,
    /// The same by its folded path.
    ids: BTreeMap<String, String>,
    /// The folded paths by each of their ends: `c.md`, `b/c.md` and so on.
    ends: HashMap<String, BTreeSet<String>>,
    /// The answers of [`Self::shortest`]. Thousands of notes may have one name, and link to it.
    shortest: HashMap<(String, String), Option<String>>,
}

impl Targets {
    pub fn insert(&mut self, origin: &str, id: &str) {
        let path = folded(origin);
        for (at, _) in path.match_indices('/') {
            let paths = self.ends.entry(path[at + 1..].to_owned()).or_default();
            paths.insert(path.clone());
        }
        if self
            .spelled
            .insert(origin.to_owned(), id.to_owned())
            .is_none()
        {
            self.shortest.clear();
        }
        self.ids.entry(path).or_insert_with(|| id.to_owned());
    }

    /// The id of the document.
    pub fn find(&mut self, link: &Link, source: Source<'_>) -> Option<String> {
        let at = |path: &String| {
            self.spelled
                .get(path)
                .or_else(|| self.ids.get(&folded(path)))
        };
        if let Some(id) = paths(link, source).iter().find_map(at) {
            return Some(id.clone());
        }
        if is_anchored(&link.target) || !(link.is_wiki || source.is_in_vault) {
            return None;
        }
        for end in spellings(&link.target) {
            for directory in [parent(source.origin), source.base] {
                if let Some(path) = self.shortest(folded(directory), &folded(&end)) {
                    return self.ids.get(&path).cloned();
                }
            }
        }
        None
    }

    /// The shortest path beneath a directory that ends like this.
    fn shortest(&mut self, directory: String, end: &str) -> Option<String> {
        let paths = self.ends.get(end)?;
        let prefix = format!("{}/", directory.trim_end_matches('/'));
        let search = || {
            let beneath = paths.range(prefix.clone()..);
            let beneath = beneath.take_while(|path| path.starts_with(&prefix));
            let inside = beneath.filter(|path| path.len() >= prefix.len() + end.len());
            inside.min_by_key(|path| path.len()).cloned()
        };
        let known = self.shortest.entry((directory, end.to_owned()));
        known.or_insert_with(search).clone()
    }
}

/// The paths that a link may spell out in full, the likeliest first.
pub fn paths(link: &Link, source: Source<'_>) -> Vec<String> {
    let own = parent(source.origin);
    let directories = match link.target.as_str() {
        target if target.starts_with('/') => vec![source.base],
        target if link.is_wiki && !is_anchored(target) => vec![source.base, own],
        _ => vec![own],
    };
    let targets = spellings(&link.target);
    let beneath = |directory| targets.iter().map(move |target| joined(directory, target));
    directories.into_iter().flat_map(beneath).collect()
}

/// A link can lead to a file only if they share one of these names.
pub fn file_names(path: &str) -> impl Iterator<Item = String> + use<> {
    let name = path.split('/').rfind(|it| !matches!(*it, "" | "."));
    spellings(&folded(name.unwrap_or_default())).into_iter()
}

/// A note's extension may be left out, and its name may have a dot of its own.
fn spellings(target: &str) -> [String; 2] {
    [format!("{target}.md"), target.to_owned()]
}

fn is_anchored(target: &str) -> bool {
    ["/", "./", "../"].iter().any(|it| target.starts_with(it))
}

pub fn parent(path: &str) -> &str {
    path.rsplit_once('/').map_or("", |(parent, _)| parent)
}

fn joined(directory: &str, path: &str) -> String {
    let mut parts = Vec::from_iter(directory.trim_end_matches('/').split('/'));
    for part in path.split('/') {
        match part {
            "" | "." => {}
            ".." => parts.truncate(parts.len().saturating_sub(1).max(1)),
            name => parts.push(name),
        }
    }
    parts.join("/")
}

fn folded(path: &str) -> String {
    match path.is_ascii() {
        true => path.to_ascii_lowercase(),
        false => path.to_lowercase().nfc().collect(),
    }
}
