//! Markdown files as the notes of a vault: their names, fields and tags, and the links between them.

mod links;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use engram_documents::notes::fields::{self, ALIASES, Field, TAGS};
use engram_documents::notes::markdown::{FRONT_MATTER, Markdown};
use engram_documents::notes::scan::Marks;
use engram_types::text::document::{PROPERTY, is_blank};
use serde_json::Value;
use unicode_normalization::UnicodeNormalization as _;

pub use self::links::LinkCounts;
pub(super) use self::links::{Linker, linking_to};

/// The directory with Obsidian's settings, which marks the root of a vault.
const SETTINGS: &str = ".obsidian";
const TRASH: &str = ".trash";
/// Fields of a Markdown file that become properties. A file with more gets none of them.
const NOTE_FIELDS_MAX: usize = 128;
/// Bytes of a Markdown file's fields and tags as properties. A file with more gets none of them.
const NOTE_PROPERTIES_BYTES_MAX: usize = 64 << 10;
/// The same bytes, times the file's KiB of text, since each chunk gets a copy.
const NOTE_COPIES_BYTES_MAX: usize = 2 << 20;
/// Fields that say only how a note looks.
const UNSEARCHED: [&str; 2] = ["cssclass", "cssclasses"];

/// A Markdown file as it is stored.
pub(super) struct Note {
    pub markdown: Markdown,
    pub properties: BTreeMap<String, Value>,
    /// Why it has no properties.
    pub warning: Option<&'static str>,
}

impl Note {
    /// `origin` is the file's absolute path, or empty.
    pub fn read(text: &str, origin: &str) -> Self {
        let name = name_of(origin);
        let is_in_vault = vault_of(Path::new(origin)).is_some();
        let is_named = is_in_vault || is_written_as_title(&name);
        let mut markdown = Markdown::parse(text, is_named);
        let (fields, marks) = (
            fields::read(&markdown.front_matter),
            Marks::of(text, &markdown),
        );
        let is_note = is_named
            || marks.links.iter().any(|link| link.is_wiki)
            || fields.iter().any(|field| field.key == ALIASES);
        // Obsidian makes an empty file for each link that is followed before its note is written.
        if is_note && (is_in_vault || !is_blank(text)) {
            markdown.title = title(&name, &markdown.title);
            let searched = fields.iter().filter(|it| !UNSEARCHED.contains(&&*it.key));
            markdown.begin_with(&Vec::from_iter(searched.map(Field::line)));
        }
        let mut properties = properties(fields, marks.tags);
        let bytes = properties
            .iter()
            .map(|(key, it)| key.len() + it.to_string().len());
        let bytes: usize = bytes.sum();
        let is_too_much = properties.len() > NOTE_FIELDS_MAX
            || bytes > NOTE_PROPERTIES_BYTES_MAX
            || bytes * (text.len() >> 10) > NOTE_COPIES_BYTES_MAX;
        if is_too_much {
            properties.clear();
        }
        Self {
            markdown,
            properties,
            warning: is_too_much.then_some(
                "it has too many fields and tags for its length, so filters do not see them; split it",
            ),
        }
    }
}

/// Whether a directory has Obsidian's own files. They are hidden, but an ignore file can bring them back.
pub(super) fn is_obsidian_data(path: &Path) -> bool {
    path.ends_with(SETTINGS) || path.ends_with(TRASH)
}

/// The root of the vault that an absolute path lies in.
fn vault_of(path: &Path) -> Option<&Path> {
    let mut directories = path.ancestors().take_while(|it| it.is_absolute());
    directories.find(|it| it.join(SETTINGS).is_dir())
}

/// The file's name without its extension. macOS may give it with separate accents.
fn name_of(origin: &str) -> String {
    let stem = Path::new(origin.strip_suffix(".gz").unwrap_or(origin)).file_stem();
    let stem = stem.unwrap_or_default().to_string_lossy();
    Vec::from_iter(String::from_iter(stem.nfc()).split_whitespace()).join(" ")
}

/// `Marta Quill`, `Harbour` and `港`, but not `index`, `README` or `getting-started`.
fn is_written_as_title(name: &str) -> bool {
    let is_capitalised = name.starts_with(char::is_uppercase) && name.contains(char::is_lowercase);
    is_capitalised || name.contains(' ') || !name.is_ascii()
}

/// A node links a title such as "Mercury (planet)" to the name before the brackets too.
fn title(name: &str, own: &str) -> String {
    let words = |text: &str| {
        let text = text.to_lowercase();
        let words = text.split(|it: char| !it.is_alphanumeric());
        let words = Vec::from_iter(words.filter(|word| !word.is_empty()));
        format!(" {} ", words.join(" "))
    };
    if name.is_empty() || (!own.is_empty() && words(own).contains(&words(name))) {
        own.to_owned()
    } else if own.is_empty() || words(name).contains(&words(own)) {
        name.to_owned()
    } else {
        format!("{name} ({own})")
    }
}

/// Tags are kept in lower case, because Obsidian ignores their case and filters do not.
fn properties(fields: Vec<Field>, inline_tags: Vec<&str>) -> BTreeMap<String, Value> {
    let listed = fields.iter().filter(|field| field.key == TAGS);
    let listed = listed.flat_map(|field| field.texts.iter().map(String::as_str));
    let tags = listed.chain(inline_tags);
    let tags = BTreeSet::from_iter(tags.map(|tag| String::from_iter(tag.to_lowercase().nfc())));
    let is_free = |key: &str| !key.starts_with(PROPERTY) && key != FRONT_MATTER;
    let fields = fields.into_iter().filter(|field| is_free(&field.key));
    let mut properties = BTreeMap::from_iter(fields.filter_map(|it| Some((it.key, it.value?))));
    if !tags.is_empty() {
        properties.insert(TAGS.to_owned(), Value::from_iter(tags));
    }
    properties
}
