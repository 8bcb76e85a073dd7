//! What the space already has from the paths that are added: the ids to keep, and what to remove.
//!
//! A file is identified by its origin, so it keeps its id when it is reached from another working
//! directory or through another root.

use std::collections::{BTreeMap, BTreeSet};
use std::io::ErrorKind;
use std::path::Path;

use engram_client::{SpaceClient, types as v1};
use engram_import_export::Error;
use engram_seams::terminal::counted;
use engram_types::filter::quoted;
use engram_types::limits::LIST_LIMIT_MAX;
use engram_types::text::document::{DOCUMENT, PROPERTY, SCOPED, SINGLE_HIT};

use super::check::Checked;
use super::find::{Found, Root};
use super::input::Input;
use super::renames::Orphans;

/// The property with the directory in which a file was first found.
pub(super) const DIRECTORY: &str = "engram_directory";
pub(super) const ORIGIN: &str = "origin";
const IDS_PER_LOOKUP: usize = 256;

pub(super) struct StoredDocument {
    pub origin: String,
    pub directory: Option<String>,
    pub is_record: bool,
    /// The first chunk without its title. Read only to decide whether a file has moved.
    beginning: String,
}

/// The documents whose origin is one of the roots or beneath one, or only those of [`Found::touched`], by id.
#[derive(Default)]
pub(super) struct Stored(BTreeMap<String, StoredDocument>);

impl Stored {
    /// Lists every chunk, because an interrupted removal may have left only the later ones.
    pub async fn list(space: &SpaceClient, found: &Found) -> Result<(Self, Orphans), Error> {
        let filters = match &found.touched {
            Some(origins) => Vec::from_iter(origins.iter().map(|it| filter_of_path(it, false))),
            None => found.roots.iter().map(filter_of).collect(),
        };
        let (mut documents, mut orphans) = (BTreeMap::new(), Orphans::default());
        for filter in filters {
            let mut pages = space.list_pages(filter, LIST_LIMIT_MAX as u32);
            while let Some(page) = pages.next().await? {
                for chunk in &page {
                    documents.extend(document_of(chunk));
                    orphans.note(chunk, found);
                }
            }
        }
        Ok((Self(documents), orphans))
    }

    /// Gives each known file the id and the directory that it is stored with.
    pub fn recognise(&self, found: &mut Found) {
        for (id, stored) in &self.0 {
            let Some(position) = found.positions.get(&stored.origin) else {
                continue;
            };
            let input = &mut found.inputs[*position];
            input.stored_directory.clone_from(&stored.directory);
            if !stored.is_record {
                input.id.clone_from(id);
            }
        }
    }

    /// Gives a new file its absolute path as its id if another memory has the short one, unless that
    /// came from a file that no longer exists and began with the same text. Returns how many files replace such a document.
    pub async fn avoid_taken_ids(
        &self,
        space: &SpaceClient,
        inputs: &mut [Input],
    ) -> Result<u64, Error> {
        let is_new = |input: &&mut Input| {
            let is_file = !input.origin.is_empty() && !input.is_records();
            is_file && !self.has(&input.id, &input.origin)
        };
        let new: Vec<&mut Input> = inputs.iter_mut().filter(is_new).collect();
        let ids = Vec::from_iter(new.iter().map(|input| input.id.clone()));
        let (taken, mut moved) = (origins(space, &ids).await?, 0);
        for input in new {
            match taken.get(&input.id) {
                None => {}
                Some(Some(stored)) if stored.has_moved_to(input) => moved += 1,
                Some(_) => input.id.clone_from(&input.origin),
            }
        }
        Ok(moved)
    }

    /// How many records have the id of a memory that came from elsewhere, except from a file of records that is gone.
    pub async fn replaced_by_records(
        &self,
        space: &SpaceClient,
        inputs: &[Input],
        checked: &Checked,
    ) -> Result<u64, Error> {
        let records = checked
            .records()
            .map(|(id, position)| (id, &inputs[position].origin));
        let new = records.filter(|(id, origin)| !self.has(id, origin));
        let new: BTreeMap<&str, &String> = new.collect();
        let ids = Vec::from_iter(new.keys().map(|id| (*id).to_owned()));
        let taken = origins(space, &ids).await?;
        let is_foreign = |(id, stored): &(String, Option<StoredDocument>)| {
            let origin = stored.as_ref().map_or("", |stored| &stored.origin);
            let has_moved = stored.as_ref().is_some_and(|it| it.is_record) && is_gone(origin);
            !has_moved && new.get(id.as_str()).is_some_and(|own| *own != origin)
        };
        Ok(taken.into_iter().filter(is_foreign).count() as u64)
    }

    pub fn has(&self, id: &str, origin: &str) -> bool {
        self.0.get(id).is_some_and(|stored| stored.origin == origin)
    }

    /// A directory without any file may be a disk that is not mounted.
    pub fn check_emptied(&self, found: &Found) -> Result<(), Error> {
        let roots = found.roots.iter();
        for root in roots.filter(|it| it.is_directory && !found.has_any_beneath(it)) {
            let is_lost = |it: &&StoredDocument| root.has(&it.origin) && is_gone(&it.origin);
            let count = self.0.values().filter(is_lost).count() as u64;
            if count > 0 {
                let (path, count) = (&root.origin, counted(count, "document", "documents"));
                return Err(Error::refused(
                    format!(
                        "{path} has become empty, as a disk that is not mounted does; adding it would remove {count}, so nothing was changed"
                    ),
                    "the same command once the files are back; or with --yes, to remove them",
                ));
            }
        }
        Ok(())
    }

    /// The documents that were not `added`, and whose file was `read` to its end, was deleted, or is now
    /// excluded from the directory in which it was found.
    pub fn gone(
        &self,
        found: &Found,
        added: &BTreeSet<String>,
        read: &BTreeSet<String>,
    ) -> Vec<String> {
        let is_excluded = |stored: &StoredDocument| {
            let (origin, directory) = (Path::new(&stored.origin), stored.directory.as_ref());
            let covers = |root: &Root| {
                let is_inside = directory.is_some_and(|it| Path::new(&root.origin).starts_with(it));
                root.is_directory && root.is_whole && is_inside && origin.starts_with(&root.origin)
            };
            !found.has(&stored.origin) && found.roots.iter().any(covers)
        };
        let gone = self.0.iter().filter(|(id, stored)| {
            !added.contains(*id)
                && (read.contains(&stored.origin) || is_gone(&stored.origin) || is_excluded(stored))
        });
        gone.map(|(id, _)| id.clone()).collect()
    }
}

impl StoredDocument {
    /// A missing file alone proves nothing: it may be on another machine, or have been temporary.
    fn has_moved_to(&self, input: &mut Input) -> bool {
        let first = |input: &mut Input| input.documents(false).ok()?.next().ok()?;
        let begins_alike = |text: &str| text.trim_start().starts_with(&self.beginning);
        !self.is_record
            && is_gone(&self.origin)
            && first(input).is_some_and(|(document, _)| begins_alike(&document.text))
    }
}

/// Whether it is certain that there is no such file.
pub(super) fn is_gone(origin: &str) -> bool {
    match Path::new(origin).symlink_metadata() {
        Ok(found) => found.is_dir(),
        Err(error) => {
            let is_missing = matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory);
            is_missing && !origin.is_empty()
        }
    }
}

/// Those of the ids that exist, each with its document if it is one.
async fn origins(
    space: &SpaceClient,
    ids: &[String],
) -> Result<BTreeMap<String, Option<StoredDocument>>, Error> {
    let mut found = BTreeMap::new();
    for ids in ids.chunks(IDS_PER_LOOKUP) {
        let request = v1::GetRequest {
            ids: ids.to_vec(),
            ..Default::default()
        };
        for memory in space.get_with(request).await?.memories {
            let document = document_of(&memory).map(|(_, document)| StoredDocument {
                beginning: without_title(&memory).trim().to_owned(),
                ..document
            });
            found.insert(memory.id, document);
        }
    }
    Ok(found)
}

pub(super) fn without_title(chunk: &v1::Memory) -> &str {
    let properties = chunk.json_properties();
    let title = properties
        .get(PROPERTY)
        .and_then(|marks| marks["title"].as_str());
    let text = title.and_then(|title| chunk.content.strip_prefix(title)?.strip_prefix('\n'));
    text.unwrap_or(&chunk.content)
}

pub(super) fn document_of(chunk: &v1::Memory) -> Option<(String, StoredDocument)> {
    let properties = chunk.json_properties();
    let (marks, directory) = (properties.get(PROPERTY)?, properties.get(DIRECTORY));
    // Only a call without a scope sees this mark. The same file in a scope is not its document.
    if marks[SCOPED] == true {
        return None;
    }
    let document = StoredDocument {
        origin: marks[ORIGIN].as_str().unwrap_or_default().to_owned(),
        directory: directory.and_then(|it| it.as_str()).map(str::to_owned),
        is_record: marks[SINGLE_HIT] == true,
        beginning: String::new(),
    };
    Some((marks[DOCUMENT].as_str()?.to_owned(), document))
}

fn filter_of(root: &Root) -> String {
    filter_of_path(&root.origin, root.is_directory)
}

/// Matches the chunks that came from a file, or from beneath a directory.
pub(super) fn filter_of_path(origin: &str, is_directory: bool) -> String {
    let compare =
        |operator, path| format!("property.{PROPERTY}.{ORIGIN} {operator} {}", quoted(path));
    if !is_directory {
        return compare("=", origin);
    }
    // '0' is the character after '/'.
    let directory = origin.trim_end_matches('/');
    let (first, end) = (format!("{directory}/"), format!("{directory}0"));
    format!("{} and {}", compare(">=", &first), compare("<", &end))
}

#[cfg(test)]
mod tests {
    use engram_types::filter::Filter;

    use super::*;

    #[test]
    fn a_path_stays_text_in_the_filter() {
        let filter = filter_of(&Root {
            origin: r#"/a = "b"#.into(),
            is_directory: true,
            is_whole: true,
        });
        let expected =
            r#"property.engram.origin >= "/a = \"b/" and property.engram.origin < "/a = \"b0""#;
        assert_eq!(Filter::parse(&filter).unwrap().to_string(), expected);
    }
}
