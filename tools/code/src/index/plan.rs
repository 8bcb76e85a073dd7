//! Resolves files, and compares their records with the space.

use super::record::{Digests, Record, records};
use super::stored::{Stored, StoredFile};
use super::tree::Tree;
use crate::resolve::Key;
use crate::schema;

/// What some files need written.
#[derive(Debug, Default)]
pub(super) struct Plan {
    pub new: Vec<Record>,
    pub changed: Vec<Change>,
    pub outcome: Outcome,
}

/// A record whose memory exists, and the parts that differ.
#[derive(Debug)]
pub(super) struct Change {
    pub record: Record,
    pub properties: bool,
    pub lines: bool,
    pub content: bool,
    pub links: bool,
    /// The digest of the links that the space has, if it is known.
    pub stored_links: Option<u64>,
}

/// What is known once a [`Plan`] is written.
#[derive(Debug, Default)]
pub(super) struct Outcome {
    /// Each file's path, dependencies and digests.
    pub files: Vec<(String, Vec<Key>, StoredFile)>,
    /// The ids of the symbols that these files no longer have.
    pub gone: Vec<String>,
}

impl Plan {
    pub fn of(tree: &Tree, stored: &Stored, paths: Vec<String>) -> Self {
        let mut plan = Self::default();
        for path in paths {
            let Some(file) = tree.files.get(&path) else {
                continue;
            };
            let mut resolved = tree.resolve(&path);
            if let Some(compiled) = &file.compiled {
                compiled.overrule(&mut resolved);
            }
            let before = stored.files.get(&schema::file_id(&path));
            let after = plan.compare(records(&path, file, &resolved), before);
            let gone = before
                .into_iter()
                .flat_map(StoredFile::keys)
                .filter(|id| !after.contains_key(*id));
            plan.outcome.gone.extend(gone.cloned());
            plan.outcome.files.push((path, resolved.keys, after));
        }
        plan
    }

    fn compare(&mut self, records: Vec<Record>, before: Option<&StoredFile>) -> StoredFile {
        let mut after = StoredFile::with_capacity(records.len());
        for record in records {
            let digests = record.digests();
            after.insert(record.id.clone(), digests);
            match before
                .and_then(|before| before.get(&record.id))
                .filter(|it| **it != Digests::UNKNOWN)
            {
                None => self.new.push(record),
                Some(stored) if *stored == digests => {}
                Some(stored) => self.changed.push(Change {
                    record,
                    properties: stored.properties != digests.properties,
                    lines: stored.lines != digests.lines,
                    content: stored.content != digests.content,
                    links: stored.links != digests.links,
                    stored_links: Some(stored.links),
                }),
            }
        }
        after
    }
}
