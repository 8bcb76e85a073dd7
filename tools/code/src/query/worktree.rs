//! The definitions that a working tree changed against a git revision. Everything here blocks.
//!
//! Both versions of each changed file are parsed, so the result does not depend on the index.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::path::{Path, PathBuf};

use super::changed_files::{ChangedFiles, Place};
use super::{Change, Error, Item};
use crate::encoding::decode;
use crate::git::Repository;
use crate::index::{FILE_BYTES_MAX, SourceFile, read_file};
use crate::languages::{Language, Symbol};
use crate::questions::item::Details;
use crate::schema;

#[derive(Debug, Default)]
pub(crate) struct TreeChanges {
    pub merge_base: String,
    pub head: String,
    pub changes: Vec<Change>,
    /// The earlier state of the definitions whose signatures changed.
    pub old_signatures: HashMap<String, String>,
    /// The path of each changed file, and the hash of its text unless it was deleted or cannot be indexed.
    pub hashes: Vec<(String, Option<String>)>,
    /// A path that ends in `/` stands for all files below it.
    pub unreadable: Vec<String>,
}

/// One version of a file. It is empty if the file does not exist.
#[derive(Default)]
pub(super) struct Version {
    hash: Option<String>,
    definitions: BTreeMap<String, Item>,
}

/// `indexed` are the paths of some indexed files, without the `prefix` that they have in the space.
pub(super) fn changes(
    directory: &Path,
    against: &str,
    (prefix, indexed): (&str, &[String]),
) -> Result<TreeChanges, Error> {
    let root = indexed_root(directory, indexed)?;
    let Some(repository) = Repository::open(&root)? else {
        return Err(Error::Invalid(format!(
            "{} is not in a git working tree",
            root.display()
        )));
    };
    let commit = |revision: &str| {
        let unknown = || {
            Error::Invalid(format!(
                "git knows no commit {revision:?}; name a branch, a tag or a commit"
            ))
        };
        repository.commit(revision)?.ok_or_else(unknown)
    };
    let (other, head) = (commit(against)?, commit("HEAD")?);
    let base = repository
        .output(&["merge-base", &other, &head])
        .map_err(|_| {
            Error::Invalid(format!(
                "HEAD and {against:?} have no common commit; in a shallow clone, fetch more history"
            ))
        })?;
    let mut tree = TreeChanges {
        merge_base: String::from_utf8_lossy(base.trim_ascii_end()).into_owned(),
        head,
        ..TreeChanges::default()
    };
    let changed = ChangedFiles::since(&root, &repository, &tree.merge_base)?;
    tree.unreadable = changed
        .closed
        .iter()
        .map(|it| format!("{prefix}{it}"))
        .collect();
    for (path, (old, new)) in changed.files {
        let (file, path) = (root.join(&path), format!("{prefix}{path}"));
        let (old, new) = (version(&file, &path, &old), version(&file, &path, &new));
        tree.compare(path, old, new);
    }
    Ok(tree)
}

impl TreeChanges {
    /// Adds the changes of one file. A version that the indexer would skip is `None`.
    pub(super) fn compare(&mut self, path: String, old: Option<Version>, new: Option<Version>) {
        let hash = new.as_ref().and_then(|it| it.hash.clone());
        self.hashes.push((path.clone(), hash));
        let Some((mut old, mut new)) = old.zip(new) else {
            return self.unreadable.push(path);
        };
        let ids = BTreeSet::from_iter(
            old.definitions
                .keys()
                .chain(new.definitions.keys())
                .cloned(),
        );
        for id in ids {
            let (old, new) = (old.definitions.remove(&id), new.definitions.remove(&id));
            if let (Some(old), Some(new)) = (&old, &new)
                && old.signature != new.signature
            {
                self.old_signatures.insert(id, old.signature.clone());
            }
            self.changes.extend(Change::between(old, new));
        }
    }
}

/// Paths in the index start at the indexed directory: this one, or one above it in the repository or in
/// one around that.
pub(super) fn indexed_root(directory: &Path, indexed: &[String]) -> Result<PathBuf, Error> {
    let invalid =
        |why: &dyn std::fmt::Display| Error::Invalid(format!("{}: {why}", directory.display()));
    let start = directory.canonicalize().map_err(|error| invalid(&error))?;
    let tops = start.ancestors().enumerate();
    let tops = Vec::from_iter(tops.filter(|(_, it)| it.join(".git").exists()));
    let Some(((nearest, _), (outermost, _))) = tops.first().zip(tops.last()) else {
        return Err(invalid(
            &"it is not in a git working tree; name the indexed directory",
        ));
    };
    let found = |root: &Path| {
        indexed
            .iter()
            .filter(|path| root.join(path).is_file())
            .count()
    };
    let roots = start.ancestors().enumerate().take(outermost + 1);
    match roots.max_by_key(|(height, root)| (found(root), height <= nearest)) {
        Some((_, root)) if indexed.is_empty() || found(root) > 0 => Ok(root.to_owned()),
        _ => Err(invalid(&format!(
            "it has no file {:?}, as the index has; name the indexed directory",
            indexed[0]
        ))),
    }
}

/// `None` if the indexer would skip this version.
fn version(file: &Path, path: &str, place: &Place) -> Option<Version> {
    match place {
        Place::Nowhere => Some(Version::default()),
        Place::Disk => on_disk(file, path),
        Place::Git(repository, blob) => committed(repository, blob, path),
    }
}

fn committed(repository: &Repository, blob: &str, path: &str) -> Option<Version> {
    let size = repository.output(&["cat-file", "-s", blob]).ok()?;
    let size: u64 = str::from_utf8(size.trim_ascii()).ok()?.parse().ok()?;
    let bytes = (size <= FILE_BYTES_MAX).then(|| repository.output(&["cat-file", "blob", blob]))?;
    parse(path, &bytes.ok()?)
}

fn on_disk(file: &Path, path: &str) -> Option<Version> {
    match file.symlink_metadata() {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Some(Version::default()),
        Ok(it) if it.is_file() && it.len() <= FILE_BYTES_MAX => {
            parse_text(path, &read_file(file).ok()?)
        }
        _ => None,
    }
}

/// `None` if the indexer skips the file.
pub(super) fn parse(path: &str, bytes: &[u8]) -> Option<Version> {
    parse_text(path, &decode(bytes).ok()?)
}

fn parse_text(path: &str, text: &str) -> Option<Version> {
    let parsed = SourceFile::parse(path, text, schema::hash_text(text)).ok()?;
    let mut body_hashes = parsed.texts.into_iter().map(|text| text.body_hash);
    let is_document = Language::of_path(path) == Some(Language::Markdown);
    let mut file = Item {
        id: schema::file_id(path),
        kind: if is_document { "document" } else { "file" }.to_owned(),
        path: path.to_owned(),
        start_line: 1,
        end_line: parsed.lines,
        ..Item::default()
    };
    file.details.body_hash = body_hashes.next()?;
    let item = |(symbol, body_hash): (&Symbol, String)| Item {
        id: schema::symbol_id(path, &symbol.qualified),
        kind: symbol.kind.name().to_owned(),
        path: path.to_owned(),
        start_line: symbol.start_line,
        end_line: symbol.end_line,
        signature: symbol.signature.clone(),
        details: Box::new(Details {
            name: symbol.name.clone(),
            qualified: symbol.qualified.clone(),
            signature_hash: schema::hash_text(&symbol.signature),
            body_hash,
            ..Details::default()
        }),
    };
    let symbols = parsed.facts.symbols.iter().zip(body_hashes);
    let items = symbols.map(item).chain([file]);
    Some(Version {
        hash: Some(parsed.hash),
        definitions: items.map(|item| (item.id.clone(), item)).collect(),
    })
}
