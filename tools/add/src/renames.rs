//! Finds the documents of files that have been renamed, so that what users set on them follows.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};
use std::path::Path;

use engram_client::{Error, SpaceClient, types as v1};
use engram_types::limits::LIST_LIMIT_MAX;
use engram_types::text::document::PROPERTY;

use super::find::Found;
use super::input::{Format, Input};
use super::stored::{
    DIRECTORY, ORIGIN, Stored, document_of, filter_of_path, is_gone, without_title,
};

/// The beginning of a file by which its earlier place is searched.
const SEARCHED_BYTES: usize = 1_024;
/// As many as the server takes.
const FORMER_IDS_SENT: usize = 64;

/// The documents whose files are gone or have another text, by id.
#[derive(Default)]
pub(super) struct Orphans(BTreeMap<String, Orphan>);

#[derive(Default)]
struct Orphan {
    origin: String,
    /// A file has its name, and [`Orphans::drop_unchanged`] has to look at that.
    has_file: bool,
    /// That file begins like the document, so the same beginning in another file proves nothing.
    is_beginning_kept: bool,
    /// The first chunk without its title.
    beginning: String,
    /// The [`word_sum`] of each chunk, by id. Overlapping roots list a chunk twice.
    sums: BTreeMap<String, u64>,
}

/// The same however a text is cut into chunks, each of which repeats the title.
fn word_sum(text: &str, title: &str) -> u64 {
    let lines = text.lines().filter(|it| it.trim() != title);
    let words = lines.flat_map(|it| it.split(|it: char| !it.is_alphanumeric()));
    let hasher = BuildHasherDefault::<DefaultHasher>::default();
    let hashes = words
        .filter(|it| !it.is_empty())
        .map(|it| hasher.hash_one(it));
    hashes.fold(0, u64::wrapping_add)
}

fn text_of(input: &mut Input) -> Option<v1::Document> {
    if input.origin.is_empty() || input.is_records() {
        return None;
    }
    let (document, line) = input.documents(false).ok()?.next().ok()??;
    line.is_none().then_some(document)
}

/// Whether a renamed file would take over anything from the chunk.
fn has_settings(chunk: &v1::Memory) -> bool {
    let is_set = |key: &String| key != PROPERTY && key != DIRECTORY;
    !chunk.labels.is_empty()
        || chunk.expires_at_millis.is_some()
        || chunk.confidence.is_some_and(|it| it < 1.0)
        || chunk.json_properties().keys().any(is_set)
}

/// The present text of a file that need not be among the inputs.
fn text_at(origin: &str, found: &mut Found) -> Option<v1::Document> {
    if let Some(at) = found.positions.get(origin) {
        return text_of(&mut found.inputs[*at]);
    }
    let path = Some(Path::new(origin)).filter(|it| !found.has(origin) && it.is_file())?;
    text_of(&mut Input {
        path: path.to_owned(),
        origin: origin.to_owned(),
        format: Format::of_extension(path),
        charset: found.inputs.first()?.charset,
        ..Input::default()
    })
}

impl Orphan {
    fn sum(&self) -> u64 {
        self.sums.values().copied().fold(0, u64::wrapping_add)
    }
}

impl Orphans {
    /// Another file may have taken the name of a renamed one. To see that costs a reading, so a chunk whose file exists
    /// counts only if something is set on it.
    pub fn note(&mut self, chunk: &v1::Memory, found: &Found) {
        let Some((id, stored)) = document_of(chunk).filter(|(_, it)| !it.is_record) else {
            return;
        };
        let has_file = found.has(&stored.origin) || !is_gone(&stored.origin);
        if has_file && !has_settings(chunk) {
            return;
        }
        let properties = chunk.json_properties();
        let title = properties[PROPERTY]["title"].as_str().unwrap_or_default();
        let (is_first, orphan) = (chunk.id == id, self.0.entry(id).or_default());
        (orphan.origin, orphan.has_file) = (stored.origin, has_file);
        (orphan.sums).insert(chunk.id.clone(), word_sum(&chunk.content, title));
        if is_first {
            without_title(chunk)
                .trim()
                .clone_into(&mut orphan.beginning);
        }
    }

    /// A root whose files are all new may itself have been renamed. A search for one of its files finds the earlier place.
    pub async fn search(
        &mut self,
        space: &SpaceClient,
        found: &mut Found,
        stored: &Stored,
    ) -> Result<(), Error> {
        let mut places = BTreeSet::new();
        for root in &found.roots {
            let inputs = match found.positions.get(&root.origin) {
                Some(at) => &mut found.inputs[*at..=*at],
                None => &mut found.inputs[..],
            };
            let is_known = |it: &Input| root.has(&it.origin) && stored.has(&it.id, &it.origin);
            if inputs.iter().any(is_known) {
                continue;
            }
            let mut inputs = inputs.iter_mut().filter(|it| root.has(&it.origin));
            let has_words = |it: &v1::Document| word_sum(&it.text, "") != 0;
            let Some(document) = inputs.find_map(|it| text_of(it).filter(has_words)) else {
                continue;
            };
            let text = document.text.trim_start();
            let request = v1::SearchRequest {
                query: text[..text.floor_char_boundary(SEARCHED_BYTES)].to_owned(),
                mode: v1::SearchMode::Keyword.into(),
                filter: format!("exists(property.{PROPERTY}.{ORIGIN})"),
                with_content: true,
                ..Default::default()
            };
            let hits = Box::pin(space.search(request)).await?.hits;
            for chunk in hits.iter().filter_map(|it| it.memory.as_ref()) {
                let is_shared = text.contains(without_title(chunk).trim());
                let hit = document_of(chunk).filter(|(_, it)| is_shared || is_gone(&it.origin));
                let Some((_, hit)) = hit else { continue };
                places.insert(filter_of_path(&hit.origin, false));
                let directory = hit.directory.filter(|_| root.is_directory);
                places.extend(directory.map(|it| filter_of_path(&it, true)));
            }
        }
        for filter in places {
            let mut pages = space.list_pages(filter, LIST_LIMIT_MAX as u32);
            while let Some(page) = pages.next().await? {
                for chunk in &page {
                    self.note(chunk, found);
                }
            }
        }
        Ok(())
    }

    /// A copy of a file that still has its text is no renamed file.
    fn drop_unchanged(&mut self, found: &mut Found) {
        self.0.retain(|_, orphan| {
            if !orphan.has_file {
                return true;
            }
            let Some(now) = text_at(&orphan.origin, found) else {
                return false;
            };
            orphan.is_beginning_kept = now.text.trim_start().starts_with(&orphan.beginning);
            !orphan.is_beginning_kept || word_sum(&now.text, &now.title) != orphan.sum()
        });
    }

    /// Gives each file the ids of the documents with its text. For a new file, a document of the same roots need only
    /// have its beginning. Of several, those with the file's name count, or else all.
    pub fn assign(mut self, found: &mut Found, stored: &Stored) {
        self.drop_unchanged(found);
        let (mut by_sum, mut by_beginning) =
            (BTreeMap::<_, Vec<_>>::new(), BTreeMap::<_, Vec<_>>::new());
        for (id, orphan) in &self.0 {
            let beginning = orphan.beginning.as_str();
            by_sum.entry(orphan.sum()).or_default().push((id, orphan));
            let is_telling = !beginning.is_empty() && !orphan.is_beginning_kept;
            if is_telling && found.roots.iter().any(|it| it.has(&orphan.origin)) {
                by_beginning
                    .entry(beginning)
                    .or_default()
                    .push((id, orphan));
            }
        }
        for input in found.inputs.iter_mut().filter(|_| !self.0.is_empty()) {
            let Some(document) = text_of(input) else {
                continue;
            };
            let text = document.text.trim_start();
            let equal = by_sum.get(&word_sum(text, &document.title));
            let mut former = equal.cloned().unwrap_or_default();
            former.retain(|(_, it)| text.starts_with(&it.beginning));
            if former.is_empty() && !stored.has(&input.id, &input.origin) {
                former = longest_prefix(&by_beginning, text)
                    .cloned()
                    .unwrap_or_default();
            }
            let name = Path::new(&input.origin).file_name();
            let has_name = |it: &(&String, &Orphan)| Path::new(&it.1.origin).file_name() == name;
            if former.iter().any(has_name) {
                former.retain(has_name);
            }
            let ids = former.into_iter().map(|(id, _)| id.clone());
            input.former_ids = ids.take(FORMER_IDS_SENT).collect();
        }
    }
}

/// The value of the longest key with which the text begins.
fn longest_prefix<'a, T>(map: &'a BTreeMap<&'a str, T>, mut text: &'a str) -> Option<&'a T> {
    loop {
        let (key, value) = map.range::<&str, _>(..=text).next_back()?;
        let shared = key
            .bytes()
            .zip(text.bytes())
            .take_while(|(a, b)| a == b)
            .count();
        if shared == key.len() {
            return Some(value);
        }
        text = &text[..text.floor_char_boundary(shared)];
    }
}
