//! The definitions that a working tree changed against a git revision. Everything here blocks.
//!
//! Both versions of each changed file are parsed, so the result does not depend on the index.

use std::collections::{BTreeMap, BTreeSet};
use std::io::Read as _;
use std::ops::Range;
use std::path::{Path, PathBuf};

use super::item::Details;
use super::limits::DIFF_FILES_MAX;
use super::{Change, Error, Item};
use crate::encoding::decode;
use crate::git::Repository;
use crate::languages::{self, Language, Symbol};
use crate::schema;

/// The indexer skips larger files.
const FILE_BYTES: u64 = 2 << 20;

#[derive(Debug, Default)]
pub(super) struct TreeChanges {
    pub merge_base: String,
    pub head: String,
    pub branch: Option<String>,
    pub changes: Vec<Change>,
    /// The path of each changed file, and the hash of its text unless it was deleted.
    pub hashes: Vec<(String, Option<String>)>,
    pub unreadable: Vec<String>,
}

/// One version of a file. It is empty if the file does not exist.
#[derive(Default)]
struct Version {
    hash: Option<String>,
    definitions: BTreeMap<String, Item>,
}

/// `indexed` are the paths of some indexed files.
pub(super) fn changes(
    directory: &Path,
    against: &str,
    indexed: &[String],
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
        branch: repository.branch()?,
        ..TreeChanges::default()
    };
    for (path, is_new) in changed_paths(&repository, &tree.merge_base)? {
        let old = match is_new {
            true => Some(Version::default()),
            false => committed(&repository, &tree.merge_base, &path),
        };
        match old.zip(on_disk(&root, &path)) {
            Some((old, new)) => tree.compare(path, old, new),
            None => tree.unreadable.push(path),
        }
    }
    Ok(tree)
}

impl TreeChanges {
    fn compare(&mut self, path: String, mut old: Version, mut new: Version) {
        let ids = BTreeSet::from_iter(
            old.definitions
                .keys()
                .chain(new.definitions.keys())
                .cloned(),
        );
        let change =
            |id: String| Change::between(old.definitions.remove(&id), new.definitions.remove(&id));
        self.changes.extend(ids.into_iter().filter_map(change));
        self.hashes.push((path, new.hash));
    }
}

/// Paths in the index start at the indexed directory: this one, or one above it in the repository.
fn indexed_root(directory: &Path, indexed: &[String]) -> Result<PathBuf, Error> {
    let invalid =
        |why: &dyn std::fmt::Display| Error::Invalid(format!("{}: {why}", directory.display()));
    let start = directory.canonicalize().map_err(|error| invalid(&error))?;
    let Some(top) = start.ancestors().position(|it| it.join(".git").exists()) else {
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
    match start
        .ancestors()
        .take(top + 1)
        .max_by_key(|root| found(root))
    {
        Some(root) if indexed.is_empty() || found(root) > 0 => Ok(root.to_owned()),
        _ => Err(invalid(&format!(
            "it has no file {:?}, as the index has; name the indexed directory",
            indexed[0]
        ))),
    }
}

/// The source files that differ from a commit, each with whether the commit lacks it.
fn changed_paths(repository: &Repository, base: &str) -> Result<BTreeMap<String, bool>, Error> {
    let names = |args: &[&str]| {
        let output = repository.output(args)?;
        let names = output
            .split(|byte| *byte == 0)
            .filter_map(|name| str::from_utf8(name).ok());
        let is_source = |path: &&str| Language::of_path(path).is_some_and(|it| !it.is_manifest());
        // The indexer leaves hidden files out.
        let is_visible = |path: &&str| !path.split('/').any(|part| part.starts_with('.'));
        Ok::<_, Error>(Vec::from_iter(
            names.filter(is_source).filter(is_visible).map(String::from),
        ))
    };
    let differing = |filter| {
        names(&[
            "diff",
            "--name-only",
            "-z",
            "--no-renames",
            "--no-ext-diff",
            "--relative",
            filter,
            base,
            "--",
        ])
    };
    let untracked = names(&["ls-files", "-z", "--others", "--exclude-standard"])?;
    let new = untracked
        .into_iter()
        .chain(differing("--diff-filter=A")?)
        .map(|path| (path, true));
    let old = differing("--diff-filter=a")?
        .into_iter()
        .map(|path| (path, false));
    let paths = BTreeMap::from_iter(new.chain(old));
    match paths.len() {
        0..=DIFF_FILES_MAX => Ok(paths),
        count => Err(Error::Invalid(format!(
            "{count} source files changed, and the limit is {DIFF_FILES_MAX}; compare with a nearer revision"
        ))),
    }
}

fn committed(repository: &Repository, commit: &str, path: &str) -> Option<Version> {
    let object = format!("{commit}:./{path}");
    let size = repository.output(&["cat-file", "-s", &object]).ok()?;
    let size: u64 = str::from_utf8(size.trim_ascii()).ok()?.parse().ok()?;
    let bytes = (size <= FILE_BYTES).then(|| repository.output(&["cat-file", "blob", &object]))?;
    parse(path, &bytes.ok()?)
}

fn on_disk(root: &Path, path: &str) -> Option<Version> {
    let file = root.join(path);
    let metadata = match file.symlink_metadata() {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => {
            return Some(Version::default());
        }
        metadata => metadata
            .ok()
            .filter(|it| it.is_file() && it.len() <= FILE_BYTES)?,
    };
    let mut bytes = Vec::with_capacity(metadata.len() as usize);
    std::fs::File::open(file)
        .ok()?
        .take(FILE_BYTES)
        .read_to_end(&mut bytes)
        .ok()?;
    parse(path, &bytes)
}

fn parse(path: &str, bytes: &[u8]) -> Option<Version> {
    let text = decode(bytes).ok()?;
    let facts = std::panic::catch_unwind(|| languages::extract(path, &text)).ok()?;
    let mut ranges = Vec::from_iter(facts.symbols.iter().map(range_of));
    ranges.sort_by_key(|range| range.start);
    let is_document = Language::of_path(path) == Some(Language::Markdown);
    let mut file = Item {
        id: schema::file_id(path),
        kind: if is_document { "document" } else { "file" }.to_owned(),
        path: path.to_owned(),
        start_line: 1,
        end_line: text.lines().count().max(1) as u32,
        ..Item::default()
    };
    // One byte longer, so that a symbol that fills the file lies inside it.
    file.details.body_hash = own_hash(&text, 0..text.len() + 1, &ranges);
    let item = |symbol: &Symbol| Item {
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
            body_hash: own_hash(&text, range_of(symbol), &ranges),
            ..Details::default()
        }),
    };
    let items = facts.symbols.iter().map(item).chain([file]);
    Some(Version {
        hash: Some(schema::hash_text(&text)),
        definitions: items.map(|item| (item.id.clone(), item)).collect(),
    })
}

fn range_of(symbol: &Symbol) -> Range<usize> {
    symbol.bytes.start as usize..symbol.bytes.end as usize
}

/// The hash of a range of the text without the definitions inside it. Those are sorted by start.
fn own_hash(text: &str, range: Range<usize>, definitions: &[Range<usize>]) -> String {
    let [first, last] =
        [range.start, range.end].map(|at| definitions.partition_point(|it| it.start < at));
    let inner = definitions[first..last]
        .iter()
        .filter(|it| it.end <= range.end && **it != range);
    let end = range.end.min(text.len());
    let (mut own, mut position) = (String::new(), range.start);
    for gap in inner.chain([&(end..end)]) {
        own.push_str(text.get(position..gap.start).unwrap_or_default().trim());
        position = position.max(gap.end);
    }
    schema::hash_text(&own)
}
