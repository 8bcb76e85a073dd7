//! Makes the associations between the stored notes agree with the links in their files.
//!
//! It runs after the documents are stored, and on whole vaults, because a note that comes or goes changes where
//! the links of others lead. It compares with what is stored, so any repetition finishes the work.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use engram_client::{Error, SpaceClient, types as v1};
use engram_platform::files::with_slashes;
use engram_types::limits::{EDGES_PER_REPLACE_MAX, LIST_LIMIT_MAX, NEIGHBORS_MAX};
use engram_types::text::document::{PROPERTY, SCOPED, SINGLE_HIT};
use futures::{StreamExt as _, stream};
use serde::Serialize;

use super::resolve::{Source, Targets, parent, paths};
use super::scan::{Link, Marks};
use super::{is_written_as_title, name_of, vault_of};
use crate::commands::add::find::Found;
use crate::commands::add::input::{Format, read_text};
use crate::commands::add::markdown::Markdown;
use crate::commands::add::stored::{DIRECTORY, ORIGIN, filter_of_path};
use crate::commands::add::summary::Summary;

const RELATION: &str = "links_to";
/// The `source` of these associations. Those of other sources are never changed.
const SOURCE: &str = "engram.notes";
/// Twice that of a name that a text only mentions.
const WEIGHT: f64 = 0.25;
const CONCURRENT_CALLS: usize = 32;

#[derive(Default, Serialize)]
pub(in crate::commands::add) struct LinkCounts {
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
    links: BTreeSet<Link>,
    /// What it is known to be associated with.
    targets: Option<BTreeSet<String>>,
}

/// A watch keeps it, and so reads each note once for each change.
#[derive(Default)]
pub(in crate::commands::add) struct Linker {
    /// The vaults, and the directories with Markdown files outside of vaults.
    bases: BTreeSet<String>,
    notes: BTreeMap<String, Linked>,
}

impl Linker {
    /// Includes the notes that these files may link to, or be linked from.
    pub fn cover(&mut self, found: &Found) {
        let vaults = found.roots.iter().map(|root| Path::new(&root.origin));
        let vaults = vaults.filter_map(vault_of).map(with_slashes);
        self.bases.extend(vaults.map(String::from));
        for input in &found.inputs {
            if input.format == Some(Format::Markdown) && !input.origin.is_empty() {
                let (base, _) = base_of(&input.origin, input.stored_directory.as_deref());
                self.bases.insert(base);
            }
        }
    }

    /// `removed` has the documents that this run has removed.
    pub async fn update(
        &mut self,
        space: &SpaceClient,
        removed: &[String],
        summary: &mut Summary,
    ) -> Result<(), Error> {
        let (files, associated) = self.list(space).await?;
        let removed = if associated.is_empty() { &[] } else { removed };
        let dangling = linking_to(space, removed).await?;
        let mut earlier = std::mem::take(&mut self.notes);
        let mut sources = Vec::new();
        for file in files.iter().filter(|file| file.is_markdown) {
            let (base, is_in_vault) = base_of(&file.origin, file.directory.as_deref());
            let known = earlier.remove(&file.id);
            let known = known.filter(|note| note.version == file.version);
            // A note keeps its associations if its file cannot be read, or its targets were not listed.
            if self.covers(&base)
                && let Some(note) = known.or_else(|| read(file, is_in_vault))
            {
                sources.push((file, base, is_in_vault, note));
            }
        }
        let (mut targets, mut outside) = (Targets::default(), BTreeSet::new());
        for (file, base, is_in_vault, note) in &sources {
            let source = file.source(base, *is_in_vault);
            let paths = note.links.iter().flat_map(|link| paths(link, source));
            outside.extend(paths.filter(|path| !self.covers(path)));
        }
        for path in outside.iter().filter(|path| Path::new(path).is_file()) {
            for file in first_chunks(space, filter_of_path(path, false)).await? {
                targets.insert(&file.origin, &file.id);
            }
        }
        (files.iter()).for_each(|file| targets.insert(&file.origin, &file.id));

        let mut changes = Vec::new();
        for (file, base, is_in_vault, mut note) in sources {
            let source = file.source(&base, is_in_vault);
            let wanted = resolve(file, (&note.links, source), &mut targets, summary);
            let has_any = associated.contains(&file.id);
            let is_settled = match has_any {
                true => note.targets.as_ref() == Some(&wanted),
                false => wanted.is_empty(),
            };
            let is_dangling = dangling.contains(&file.id);
            if is_dangling || !is_settled {
                note.targets = None;
                changes.push((file.id.clone(), wanted, (has_any, is_dangling)));
            }
            self.notes.insert(file.id.clone(), note);
        }
        let calls = stream::iter(changes).map(|(id, wanted, state)| async move {
            let (added, removed) = Box::pin(replace(space, &id, &wanted, state)).await?;
            Ok::<_, Error>((id, wanted, added, removed))
        });
        let mut calls = calls.buffer_unordered(CONCURRENT_CALLS);
        while let Some(ended) = calls.next().await {
            let (id, wanted, added, removed) = ended?;
            summary.links.links_added += added;
            summary.links.links_removed += removed;
            (self.notes.entry(id)).and_modify(|note| note.targets = Some(wanted));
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

    fn source<'a>(&'a self, base: &'a str, is_in_vault: bool) -> Source<'a> {
        Source {
            origin: &self.origin,
            base,
            is_in_vault,
        }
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

/// The notes that link to removed documents. A filter still sees such associations, and `neighbors` does not.
async fn linking_to(space: &SpaceClient, removed: &[String]) -> Result<BTreeSet<String>, Error> {
    let mut ids = BTreeSet::new();
    for id in removed {
        let filter = format!("edge({RELATION:?}) = {}", quoted(id));
        ids.extend(
            first_chunks(space, filter)
                .await?
                .into_iter()
                .map(|file| file.id),
        );
    }
    Ok(ids)
}

/// A text of a filter, in which only these two characters need an escape.
fn quoted(text: &str) -> String {
    format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\""))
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

fn read(file: &StoredFile, is_in_vault: bool) -> Option<Linked> {
    let mut links = BTreeSet::new();
    if file.has_links {
        let path = Some(Path::new(&file.origin)).filter(|path| path.is_file())?;
        let text = read_text(path).ok()?;
        let is_named = is_in_vault || is_written_as_title(&name_of(&file.origin));
        links.extend(Marks::of(&text, &Markdown::parse(&text, is_named)).links);
    }
    Some(Linked {
        version: file.version,
        links,
        targets: None,
    })
}

/// The ids of the other documents that the links lead to.
fn resolve(
    file: &StoredFile,
    (links, source): (&BTreeSet<Link>, Source<'_>),
    targets: &mut Targets,
    summary: &mut Summary,
) -> BTreeSet<String> {
    let mut wanted = BTreeSet::new();
    for link in links {
        match targets.find(link, source) {
            Some(id) => wanted.extend(Some(id).filter(|id| *id != file.id)),
            None => summary.links.links_unresolved += u64::from(names_note(link)),
        }
    }
    if wanted.len() > EDGES_PER_REPLACE_MAX {
        summary.warnings.push(format!(
            "{} links to {} documents, and is associated with only {EDGES_PER_REPLACE_MAX}; split it",
            file.id,
            wanted.len()
        ));
        wanted = wanted.into_iter().take(EDGES_PER_REPLACE_MAX).collect();
    }
    summary.links.links += wanted.len() as u64;
    wanted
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
    (has_any, is_dangling): (bool, bool),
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
    if added == 0 && !is_dangling && !stored.iter().any(is_stale) {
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
