//! Files that the space holds and git still has, but that this checkout leaves out.
//!
//! They are not deleted. Those outside a sparse checkout are read from git, so that references to
//! them still resolve. Those of which git has no text here stay in the space as they are.

use std::collections::{BTreeSet, HashMap};
use std::path::Path;

use super::mount::Mount;
use super::scan::{Scan, Scope, Stamp, rules_for_tracked};
use super::stored::Stored;
use crate::git::{Entry, GitError, Repository};
use crate::languages::Language;
use crate::schema;

#[derive(Debug, Default)]
pub(super) struct Absent {
    /// The blob and the stamp of each file that is read from git, by path.
    pub blobs: HashMap<String, (String, Stamp)>,
    /// The ids of the files that stay as they are.
    pub kept: BTreeSet<String>,
}

/// The ids of the space's files that a scan looked for and did not find.
pub(super) fn missing(
    stored: &Stored,
    mount: &Mount,
    scope: &Scope,
    scan: &Scan,
) -> BTreeSet<String> {
    let mut missing: BTreeSet<String> = match scope {
        Scope::All => (stored.files.keys().filter(|id| mount.inner(id).is_some()))
            .cloned()
            .collect(),
        Scope::Files(paths) => (paths.iter().map(|path| schema::file_id(path)))
            .filter(|id| stored.files.contains_key(id))
            .collect(),
    };
    let found = scan.files.iter().map(|(path, _)| path);
    for path in found.chain(scan.skipped.iter().map(|(path, _)| path)) {
        missing.remove(&schema::file_id(path));
    }
    missing
}

impl Absent {
    /// Finds out which of the [`missing`] files are only absent. Blocks.
    pub fn find(
        repository: &Repository,
        root: &Path,
        mount: &Mount,
        missing: &BTreeSet<String>,
    ) -> Result<Self, GitError> {
        let (mut absent, mut is_ignored) = (Self::default(), rules_for_tracked(root));
        let (mut files, mut manifests) = (Vec::new(), Vec::new());
        for entry in repository.entries()? {
            if entry.is_submodule {
                absent.keep_submodule(repository, mount.prefix(), &entry.path, missing)?;
            } else if missing.contains(&schema::file_id(&mount.outer(&entry.path))) {
                files.push(entry);
            } else if Language::of_path(&entry.path).is_some_and(Language::is_manifest) {
                manifests.push(entry);
            }
        }
        // The space lacks most manifests, but its files are resolved with them.
        if !files.is_empty() {
            files.append(&mut manifests);
        }
        files.retain(|it| !root.join(&it.path).exists() && !is_ignored(&it.path));
        let sizes = repository.sizes(&Vec::from_iter(files.iter().map(|it| it.object.as_str())))?;
        for Entry { path, object, .. } in files {
            let path = mount.outer(&path);
            if let Some(bytes) = sizes.get(&object) {
                let stamp = Stamp::of_blob(&object, *bytes);
                absent.blobs.insert(path, (object, stamp));
            } else {
                let id = missing.get(&schema::file_id(&path));
                absent.kept.extend(id.cloned());
            }
        }
        absent
            .kept
            .retain(|id| mount.inner(id).is_some_and(|it| !is_ignored(it)));
        Ok(absent)
    }

    /// Keeps what is not checked out of the submodule at `path` of the repository at `prefix`.
    fn keep_submodule(
        &mut self,
        outer: &Repository,
        prefix: &str,
        path: &str,
        missing: &BTreeSet<String>,
    ) -> Result<(), GitError> {
        let prefix = format!("{prefix}{path}/");
        let inside = missing.range(prefix.clone()..);
        let inside = Vec::from_iter(inside.take_while(|id| id.starts_with(&prefix)));
        if inside.is_empty() {
            return Ok(());
        }
        let Some(repository) = outer.nested(path)? else {
            self.kept.extend(inside.into_iter().cloned());
            return Ok(());
        };
        for entry in repository.entries()? {
            if entry.is_submodule {
                self.keep_submodule(&repository, &prefix, &entry.path, missing)?;
            } else {
                let id = schema::file_id(&format!("{prefix}{}", entry.path));
                self.kept.extend(missing.get(&id).cloned());
            }
        }
        Ok(())
    }
}

/// What the user must know of the files that are kept.
pub(super) fn warning(kept: &BTreeSet<String>) -> Option<String> {
    let (first, count) = (kept.first()?, kept.len());
    let files = match count {
        1 => first.clone(),
        _ => format!("{first} and {} more files", count - 1),
    };
    Some(format!(
        "kept {files} unchanged, and resolved no reference to them, because they are not checked out; \
         run git submodule update --init or git sparse-checkout add, and index again"
    ))
}
