//! Makes the associations between the stored notes agree with the links in their files.
//!
//! It runs after the documents are stored, and on whole vaults, because a note that comes or goes changes where
//! the links of others lead. It compares with what is stored, so any repetition finishes the work. A watch lists the
//! vaults once, and then asks only for the files that have changed.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use engram_client::{Error, SpaceClient, types as v1};
use engram_documents::notes::markdown::Markdown;
use engram_documents::notes::resolve::{Source, Targets, file_names, parent, paths};
use engram_documents::notes::scan::{Link, Marks};
use engram_import_export::formats::decode::Charset;
use engram_platform::files::with_slashes;
use engram_types::filter::quoted;
use engram_types::limits::{EDGES_PER_REPLACE_MAX, LIST_LIMIT_MAX, NEIGHBORS_MAX};
use engram_types::text::document::{PROPERTY, SCOPED, SINGLE_HIT};
use futures::{StreamExt as _, stream};
use serde::Serialize;

use super::{is_written_as_title, name_of, vault_of};
use crate::find::Found;
use crate::input::{Format, read_text};
use crate::stored::{DIRECTORY, ORIGIN, filter_of_path};
use crate::summary::Summary;

const RELATION: &str = "links_to";
/// The `source` of these associations. Those of other sources are never changed.
const SOURCE: &str = "engram.notes";
/// Twice that of a name that a text only mentions.
const WEIGHT: f64 = 0.25;
const CONCURRENT_CALLS: usize = 32;

#[derive(Default, Serialize)]
pub struct LinkCounts {
    /// Associations between the notes of the vaults and directories.
    pub links: u64,
    pub links_added: u64,
    pub links_removed: u64,
    /// Links to notes that are not stored.
    pub links_unresolved: u64,
}

/// The first chunk of a file's document.
struct StoredFile {
    id: String,
    version: u64,
    origin: String,
    directory: Option<String>,
    has_links: bool,
    is_markdown: bool,
}

struct Linked {
    /// Of its first chunk, which every change of the document rewrites.
    version: u64,
    origin: String,
    base: String,
    is_in_vault: bool,
    links: BTreeSet<Link>,
    /// What it is known to be associated with.
    targets: Option<BTreeSet<String>>,
    unresolved: u64,
}

/// A watch keeps it, and so reads each note once for each change.
#[derive(Default)]
pub(crate) struct Linker {
    /// The vaults, and the directories with Markdown files outside of vaults.
    bases: BTreeSet<String>,
    /// The last update has listed all bases and has succeeded, so the other fields agree with the space.
    is_current: bool,
    /// The ids of the documents that links may lead to, by origin.
    documents: BTreeMap<String, Vec<String>>,
    targets: Targets,
    notes: BTreeMap<String, Linked>,
    /// By origin. `--encoding` applies only to the inputs, not to the other notes of their vaults.
    charsets: BTreeMap<String, Charset>,
}

impl Linker {
    /// Includes the notes that these files may link to, or be linked from.
    pub fn cover(&mut self, found: &Found) {
        let vaults = found.roots.iter().map(|root| Path::new(&root.origin));
        let vaults = vaults.filter_map(vault_of).map(with_slashes);
        let mut bases = Vec::from_iter(vaults.map(String::from));
        for input in &found.inputs {
            if input.format == Some(Format::Markdown) && !input.origin.is_empty() {
                bases.push(base_of(&input.origin, input.stored_directory.as_deref()).0);
                self.charsets.insert(input.origin.clone(), input.charset);
            }
        }
        self.is_current &= bases.iter().all(|it| self.covers(it));
        self.bases.extend(bases);
    }

    /// `touched` is that of [`Found`], and `unlinked` is what [`linking_to`] has found for this run's removals.
    pub async fn update(
        &mut self,
        space: &SpaceClient,
        touched: Option<&BTreeSet<String>>,
        unlinked: &[String],
        summary: &mut Summary,
    ) -> Result<(), Error> {
        let is_current = std::mem::take(&mut self.is_current);
        let (mut affected, associated) = match touched.filter(|_| is_current) {
            Some(origins) => (self.refresh(space, origins).await?, None),
            None => {
                let associated = self.reload(space).await?;
                (self.notes.keys().cloned().collect(), Some(associated))
            }
        };
        summary.links.links_removed += unlinked.len() as u64;
        for id in unlinked {
            (self.notes.entry(id.clone())).and_modify(|note| note.targets = None);
            affected.insert(id.clone());
        }
        self.add_outside_targets(space, &affected).await?;

        let mut changes = Vec::new();
        for id in affected {
            let Some(note) = self.notes.get_mut(&id) else {
                continue;
            };
            let wanted = note.resolve(&id, &mut self.targets, summary);
            let has_any = associated.as_ref().is_none_or(|it| it.contains(&id));
            let is_settled = match has_any {
                true => note.targets.as_ref() == Some(&wanted),
                false => wanted.is_empty(),
            };
            if is_settled {
                note.targets = Some(wanted);
            } else {
                note.targets = None;
                changes.push((id, wanted, has_any));
            }
        }
        let calls = stream::iter(changes).map(|(id, wanted, has_any)| async move {
            let (added, removed) = Box::pin(replace(space, &id, &wanted, has_any)).await?;
            Ok::<_, Error>((id, wanted, added, removed))
        });
        let mut calls = calls.buffer_unordered(CONCURRENT_CALLS);
        while let Some(ended) = calls.next().await {
            let (id, wanted, added, removed) = ended?;
            summary.links.links_added += added;
            summary.links.links_removed += removed;
            (self.notes.entry(id)).and_modify(|note| note.targets = Some(wanted));
        }
        for note in self.notes.values() {
            summary.links.links += note.targets.as_ref().map_or(0, BTreeSet::len) as u64;
            summary.links.links_unresolved += note.unresolved;
        }
        self.is_current = true;
        Ok(())
    }

    /// Lists all files. Returns the ids of those that link to any.
    async fn reload(&mut self, space: &SpaceClient) -> Result<BTreeSet<String>, Error> {
        let (files, associated) = self.list(space).await?;
        let mut earlier = std::mem::take(&mut self.notes);
        (self.documents, self.targets) = Default::default();
        for file in files {
            self.add_note(&file, earlier.remove(&file.id));
            self.add_target(file);
        }
        Ok(associated)
    }

    /// Reads these files again. Returns the notes among them, and those with a link to the name of one that has come or gone.
    async fn refresh(
        &mut self,
        space: &SpaceClient,
        origins: &BTreeSet<String>,
    ) -> Result<BTreeSet<String>, Error> {
        let (mut files, mut names, mut has_lost) = (Vec::new(), BTreeSet::new(), false);
        let mut earlier = BTreeMap::new();
        for origin in origins {
            let stored = first_chunks(space, filter_of_path(origin, false)).await?;
            let ids = self.documents.remove(origin).unwrap_or_default();
            if !stored.iter().map(|it| &it.id).eq(&ids) {
                names.extend(file_names(origin));
                has_lost |= !ids.is_empty();
            }
            earlier.extend(ids.iter().filter_map(|id| self.notes.remove_entry(id)));
            files.extend(stored);
        }
        if has_lost {
            self.targets = Targets::default();
            for (origin, ids) in &self.documents {
                ids.iter().for_each(|id| self.targets.insert(origin, id));
            }
        }
        let mut affected = BTreeSet::from_iter(files.iter().map(|it| it.id.clone()));
        for file in files {
            self.add_note(&file, earlier.remove(&file.id));
            self.add_target(file);
        }
        if !names.is_empty() {
            let is_named = |link: &Link| file_names(&link.target).any(|it| names.contains(&it));
            let linking = self
                .notes
                .iter()
                .filter(|it| it.1.links.iter().any(is_named));
            affected.extend(linking.map(|it| it.0.clone()));
        }
        Ok(affected)
    }

    /// A note keeps its associations if its file cannot be read, or its targets were not listed.
    fn add_note(&mut self, file: &StoredFile, earlier: Option<Linked>) {
        if !file.is_markdown {
            return;
        }
        let (base, is_in_vault) = base_of(&file.origin, file.directory.as_deref());
        if self.covers(&base) {
            let known = earlier.filter(|it| {
                (it.version, &it.base, it.is_in_vault) == (file.version, &base, is_in_vault)
            });
            let charset = self.charsets.get(&file.origin).copied().unwrap_or_default();
            let note = known.or_else(|| read(file, base, is_in_vault, charset));
            self.notes.extend(note.map(|it| (file.id.clone(), it)));
        }
    }

    fn add_target(&mut self, file: StoredFile) {
        self.targets.insert(&file.origin, &file.id);
        self.documents.entry(file.origin).or_default().push(file.id);
    }

    /// Looks up the files beyond the bases whose paths these notes spell out.
    async fn add_outside_targets(
        &mut self,
        space: &SpaceClient,
        ids: &BTreeSet<String>,
    ) -> Result<(), Error> {
        let mut outside = BTreeSet::new();
        for note in ids.iter().filter_map(|id| self.notes.get(id)) {
            let paths = note.links.iter().flat_map(|it| paths(it, note.source()));
            outside.extend(paths.filter(|it| !self.covers(it) && !self.documents.contains_key(it)));
        }
        for path in outside.iter().filter(|path| Path::new(path).is_file()) {
            for file in first_chunks(space, filter_of_path(path, false)).await? {
                self.add_target(file);
            }
        }
        Ok(())
    }

    fn covers(&self, path: &str) -> bool {
        let mut directories = path.match_indices('/').map(|(at, _)| &path[..at]);
        self.bases.contains(path) || directories.any(|it| self.bases.contains(it))
    }

    /// The stored files beneath the bases, and the ids of those that link to any.
    async fn list(
        &self,
        space: &SpaceClient,
    ) -> Result<(Vec<StoredFile>, BTreeSet<String>), Error> {
        let (mut files, mut associated) = (Vec::new(), BTreeSet::new());
        let is_outermost = |base: &&String| base.is_empty() || !self.covers(parent(base));
        for base in self.bases.iter().filter(is_outermost) {
            let beneath = filter_of_path(base, true);
            let linking = format!("{beneath} and edge({RELATION:?})");
            files.extend(first_chunks(space, beneath).await?);
            let linking = first_chunks(space, linking).await?;
            associated.extend(linking.into_iter().map(|file| file.id));
        }
        Ok((files, associated))
    }
}

impl StoredFile {
    fn of(chunk: &v1::Memory) -> Option<Self> {
        let properties = chunk.json_properties();
        // Only a call without a scope sees that mark. The same file in a scope is not its document.
        let marks = properties.get(PROPERTY).filter(|it| it[SCOPED] != true)?;
        let (origin, directory) = (marks[ORIGIN].as_str()?, properties.get(DIRECTORY));
        Some(Self {
            id: chunk.id.clone(),
            version: chunk.version,
            origin: origin.to_owned(),
            directory: directory.and_then(|it| it.as_str()).map(str::to_owned),
            has_links: marks["links"] != "off",
            is_markdown: Format::of_extension(Path::new(origin)) == Some(Format::Markdown),
        })
    }
}

impl Linked {
    fn source(&self) -> Source<'_> {
        Source {
            origin: &self.origin,
            base: &self.base,
            is_in_vault: self.is_in_vault,
        }
    }

    /// The ids of the other documents that its links lead to.
    fn resolve(
        &mut self,
        own: &str,
        targets: &mut Targets,
        summary: &mut Summary,
    ) -> BTreeSet<String> {
        let (mut wanted, mut unresolved) = (BTreeSet::new(), 0);
        for link in &self.links {
            match targets.find(link, self.source()) {
                Some(id) => wanted.extend(Some(id).filter(|id| id != own)),
                None => unresolved += u64::from(names_note(link)),
            }
        }
        self.unresolved = unresolved;
        if wanted.len() > EDGES_PER_REPLACE_MAX {
            summary.warnings.push(format!(
                "{own} links to {} documents, and is associated with only {EDGES_PER_REPLACE_MAX}; split it",
                wanted.len()
            ));
            wanted = wanted.into_iter().take(EDGES_PER_REPLACE_MAX).collect();
        }
        wanted
    }
}

async fn first_chunks(space: &SpaceClient, filter: String) -> Result<Vec<StoredFile>, Error> {
    let marks = format!("property.{PROPERTY}");
    let filter = format!("{marks}.chunk = 0 and {marks}.{SINGLE_HIT} != true and {filter}");
    let (mut pages, mut files) = (space.list_pages(filter, LIST_LIMIT_MAX as u32), Vec::new());
    while let Some(page) = pages.next().await? {
        files.extend(page.iter().filter_map(StoredFile::of));
    }
    Ok(files)
}

/// The notes that stay and link to documents that are about to be removed, once for each link. The removal takes
/// those associations with it.
pub(crate) async fn linking_to(space: &SpaceClient, gone: &[String]) -> Result<Vec<String>, Error> {
    let (mut ids, any) = (Vec::new(), format!("edge({RELATION:?})"));
    let request = v1::CountRequest {
        filter: any.clone(),
        ..Default::default()
    };
    if gone.is_empty() || space.count(request).await?.count == 0 {
        return Ok(ids);
    }
    let leaving = BTreeSet::from_iter(gone);
    for id in gone {
        let files = first_chunks(space, format!("{any} = {}", quoted(id))).await?;
        let linking = files.into_iter().map(|file| file.id);
        ids.extend(linking.filter(|it| !leaving.contains(it)));
    }
    Ok(ids)
}

/// The directory in which a file's links are looked up, and whether that is a vault. It does not depend on the
/// paths of this command, so adding a part of a directory keeps the links to the rest.
fn base_of(origin: &str, directory: Option<&str>) -> (String, bool) {
    match vault_of(Path::new(origin)) {
        Some(vault) => (with_slashes(vault).into_owned(), true),
        None => {
            let base = directory.unwrap_or(parent(origin));
            (base.trim_end_matches('/').to_owned(), false)
        }
    }
}

fn read(file: &StoredFile, base: String, is_in_vault: bool, charset: Charset) -> Option<Linked> {
    let mut links = BTreeSet::new();
    if file.has_links {
        let path = Some(Path::new(&file.origin)).filter(|path| path.is_file())?;
        let text = read_text(path, charset).ok()?;
        let is_named = is_in_vault || is_written_as_title(&name_of(&file.origin));
        links.extend(Marks::of(&text, &Markdown::parse(&text, is_named)).links);
    }
    Some(Linked {
        version: file.version,
        origin: file.origin.clone(),
        base,
        is_in_vault,
        links,
        targets: None,
        unresolved: 0,
    })
}

/// False for an image or another attachment, which nobody expects to be stored.
fn names_note(link: &Link) -> bool {
    let is_extension = |it: &&str| {
        it.chars().all(|it| it.is_ascii_alphanumeric()) && it.contains(char::is_alphabetic)
    };
    let extension = link.target.rsplit_once('.').map(|(_, it)| it);
    (extension.filter(is_extension)).map_or(link.is_wiki, |it| it.eq_ignore_ascii_case("md"))
}

/// Writes only if something differs. Returns how many associations were added and removed.
async fn replace(
    space: &SpaceClient,
    id: &str,
    wanted: &BTreeSet<String>,
    has_any: bool,
) -> Result<(u64, u64), Error> {
    let mut stored = Vec::new();
    if has_any {
        let request = v1::NeighborsRequest {
            id: id.to_owned(),
            relations: vec![RELATION.to_owned()],
            limit: NEIGHBORS_MAX as u32,
            ..Default::default()
        };
        stored = space.neighbors(request).await?.edges;
    }
    let is_own = |edge: &v1::Edge| {
        let source = edge.properties.get("source");
        source.is_some_and(|it| it.to_json() == SOURCE)
    };
    let added = wanted.len() - stored.iter().filter(|it| wanted.contains(&it.to)).count();
    let is_stale = |edge: &v1::Edge| is_own(edge) && !wanted.contains(&edge.to);
    if added == 0 && !stored.iter().any(is_stale) {
        return Ok((0, 0));
    }
    let edge = |to: &String| v1::SourcedEdge {
        to: to.clone(),
        relation: RELATION.to_owned(),
        weight: Some(WEIGHT),
        ..Default::default()
    };
    let request = v1::ReplaceEdgesRequest {
        from: id.to_owned(),
        source: SOURCE.to_owned(),
        edges: wanted.iter().map(edge).collect(),
        ..Default::default()
    };
    Ok((added as u64, space.replace_edges(request).await?.removed))
}
