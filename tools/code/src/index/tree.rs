//! The parsed files of a tree, and which of them a change affects.

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::mount::Mount;
use super::scan::{Scan, Scope, Stamp};
use super::source::{self, FILE_BYTES_MAX, SourceFile};
use crate::git::{GitError, Repository};
use crate::languages::Language;
use crate::resolve::{Key, Project};
use crate::schema::hash_text;

#[derive(Clone, Debug, Default)]
pub(super) struct Tree {
    pub mount: Mount,
    /// With those of the other repositories of the space.
    pub files: BTreeMap<String, SourceFile>,
    pub project: Project,
    /// Paths and reasons.
    pub skipped: BTreeMap<String, String>,
    /// The same for files that may use indexed code, but are in another language or not here.
    pub unread: BTreeMap<String, String>,
    /// Those that the last walk entered, and the git directories of its repositories.
    pub directories: Vec<PathBuf>,
    /// Some files are not checked out, so a commit can change them without an event.
    pub has_absent_files: bool,
}

/// A file that may have changed.
pub(super) struct Candidate {
    pub path: String,
    pub stamp: Stamp,
    /// Parse it even if its hash is known, because the space lacks one of its texts.
    pub needs_text: bool,
    /// Where git has its text, if it is not checked out.
    pub blob: Option<String>,
}

/// What reading a [`Candidate`] showed.
pub(super) enum Reading {
    Unchanged,
    Parsed(Box<SourceFile>),
    Skipped(String),
}

/// The files whose records may differ after a change.
#[derive(Debug, Default)]
pub(super) struct Changes {
    pub parsed: BTreeSet<String>,
    pub removed: BTreeSet<String>,
    /// Unchanged files with a reference that may resolve differently now.
    pub affected: Vec<String>,
    /// Files whose references from a compiler have changed. They are parsed or affected, too.
    pub recompiled: Vec<String>,
    pub has_new_stamps: bool,
    /// The ids of files that the space keeps although the tree lacks them.
    pub kept: BTreeSet<String>,
    /// The whole tree was looked at.
    pub is_whole: bool,
}

impl Tree {
    pub fn of(files: BTreeMap<String, SourceFile>) -> Self {
        let mut project = Project::new();
        for (path, file) in &files {
            project.add(path, Arc::clone(&file.facts));
        }
        Self {
            files,
            project,
            ..Self::default()
        }
    }

    /// Those of the indexed directory.
    pub fn own_files(&self) -> impl Iterator<Item = (&String, &SourceFile)> + Clone {
        let after = self.files.range(self.mount.outer("")..);
        after.take_while(|(path, _)| self.mount.inner(path).is_some())
    }

    pub fn read_all(
        &self,
        root: &Path,
        repository: Option<&Repository>,
        candidates: Vec<Candidate>,
    ) -> Result<Vec<(Candidate, Reading)>, GitError> {
        let small = candidates
            .iter()
            .filter(|it| it.stamp.bytes <= FILE_BYTES_MAX);
        let blobs = Vec::from_iter(small.filter_map(|it| it.blob.as_deref()));
        let blobs = repository.map(|it| it.contents(&blobs)).transpose()?;
        let blobs = blobs.unwrap_or_default();
        let read = |candidate: Candidate| {
            let blob = candidate.blob.as_ref().and_then(|it| blobs.get(it));
            let reading = self.read(root, &candidate, blob.map(Vec::as_slice));
            (candidate, reading)
        };
        Ok(candidates.into_iter().map(read).collect())
    }

    fn read(&self, root: &Path, candidate: &Candidate, blob: Option<&[u8]>) -> Reading {
        let Candidate {
            path,
            stamp,
            needs_text,
            ..
        } = candidate;
        let text = match source::read(
            &root.join(self.mount.inner(path).unwrap_or(path)),
            *stamp,
            blob,
        ) {
            Ok(text) => text,
            Err(reason) => return Reading::Skipped(reason),
        };
        let hash = hash_text(&text);
        if !needs_text && self.files.get(path).is_some_and(|known| known.hash == hash) {
            return Reading::Unchanged;
        }
        SourceFile::parse(path, &text, hash)
            .map(Box::new)
            .map_or_else(Reading::Skipped, Reading::Parsed)
    }

    /// Takes in a scan that began at `now_millis`, and the readings of its candidates.
    pub fn apply(
        &mut self,
        scope: &Scope,
        scan: Scan,
        readings: Vec<(Candidate, Reading)>,
        now_millis: u64,
    ) -> Changes {
        let mut changes = Changes {
            removed: self.missing_from(scope, &scan),
            is_whole: matches!(scope, Scope::All),
            ..Changes::default()
        };
        for (known, found) in [
            (&mut self.skipped, scan.skipped),
            (&mut self.unread, scan.unread),
        ] {
            known.retain(|path, _| matches!(scope, Scope::Files(paths) if !paths.contains(path)));
            known.extend(found);
        }
        if changes.is_whole {
            self.directories = scan.directories;
        }
        let (mut keys, mut came_or_went) = (HashSet::new(), BTreeSet::new());
        // In a first run no file depends on any key.
        let is_first = self.files.is_empty();
        for (Candidate { path, stamp, .. }, reading) in readings {
            let stamp = stamp.is_settled(now_millis).then_some(stamp);
            match reading {
                Reading::Unchanged => {
                    if let Some(file) = self.files.get_mut(&path) {
                        changes.has_new_stamps |=
                            std::mem::replace(&mut file.stamp, stamp) != stamp;
                    }
                }
                Reading::Parsed(file) => {
                    came_or_went.extend((!self.files.contains_key(&path)).then(|| path.clone()));
                    let facts = Arc::clone(&file.facts);
                    match is_first {
                        true => self.project.add(&path, facts),
                        false => keys.extend(self.project.insert(&path, facts)),
                    }
                    self.files
                        .insert(path.clone(), SourceFile { stamp, ..*file });
                    changes.parsed.insert(path);
                }
                Reading::Skipped(reason) => {
                    changes
                        .removed
                        .extend(self.files.contains_key(&path).then(|| path.clone()));
                    // Nearly all JSON is data.
                    if Language::of_path(&path) != Some(Language::Json) {
                        self.skipped.insert(path, reason);
                    }
                }
            }
        }
        for path in &changes.removed {
            self.files.remove(path);
            keys.extend(self.project.remove(path));
        }
        came_or_went.extend(changes.removed.iter().cloned());
        let mut affected = BTreeSet::from_iter(self.dependents(&keys));
        affected.extend(self.documents_above(&came_or_went));
        changes.affected = affected.difference(&changes.parsed).cloned().collect();
        changes
    }

    fn missing_from(&self, scope: &Scope, scan: &Scan) -> BTreeSet<String> {
        let found: HashSet<&String> = scan.files.iter().map(|(path, _)| path).collect();
        let expected: Vec<&String> = match scope {
            Scope::All => self.own_files().map(|(path, _)| path).collect(),
            Scope::Files(paths) => paths
                .iter()
                .filter(|path| self.files.contains_key(*path))
                .collect(),
        };
        expected
            .into_iter()
            .filter(|path| !found.contains(path))
            .cloned()
            .collect()
    }

    /// A file that was just parsed has no keys, and is never among them.
    fn dependents(&self, keys: &HashSet<Key>) -> Vec<String> {
        let depends = |file: &SourceFile| match keys.len() < file.keys.len() / 4 {
            true => keys.iter().any(|key| file.keys.binary_search(key).is_ok()),
            false => !keys.is_empty() && file.keys.iter().any(|key| keys.contains(key)),
        };
        let files = self.files.iter().filter(|(_, file)| depends(file));
        files.map(|(path, _)| path.clone()).collect()
    }

    /// Notes what a file depends on, and frees its texts, once its records are written.
    pub fn settle(&mut self, path: &str, keys: Vec<Key>) {
        if let Some(file) = self.files.get_mut(path) {
            file.keys = keys;
            file.texts.iter_mut().for_each(|text| text.content = None);
        }
    }
}
