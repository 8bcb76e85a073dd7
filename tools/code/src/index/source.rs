//! Reads one file, and cuts it into the texts of its memories.

use std::io::Read as _;
use std::ops::Range;
use std::panic::catch_unwind;
use std::path::Path;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::outline::Outline;
use super::scan::Stamp;
use super::scip::Compiled;
use crate::encoding::decode;
use crate::languages::{FileFacts, Language, Symbol, extract};
use crate::resolve::Key;
use crate::schema::hash_text;

pub(crate) const FILE_BYTES_MAX: u64 = 2 << 20;
const USUAL_FILE_BYTES: usize = 32 << 10;
/// Code of at least [`MINIFIED_BYTES_MIN`] whose mean line is longer than this is minified or data.
const MEAN_LINE_BYTES_MAX: usize = 500;
const MINIFIED_BYTES_MIN: usize = 16 << 10;
/// The built-in model reads about half of this.
const CODE_CONTENT_BYTES_MAX: usize = 2 << 10;
const DOCUMENT_CONTENT_BYTES_MAX: usize = 32 << 10;

/// A file that was parsed.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct SourceFile {
    /// `None`: read the file again, however it looks.
    pub stamp: Option<Stamp>,
    pub hash: String,
    pub lines: u32,
    #[serde(with = "shared")]
    pub facts: Arc<FileFacts>,
    /// That of the file, then one for each symbol.
    pub texts: Vec<Text>,
    /// What its references depended on when it was last resolved. Sorted.
    pub keys: Vec<Key>,
    pub compiled: Option<Compiled>,
}

/// The text of one memory.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Text {
    pub body_hash: String,
    pub content_digest: u64,
    pub is_clipped: bool,
    pub outline: Outline,
    /// Kept only from parsing to the end of that run.
    #[serde(skip)]
    pub content: Option<String>,
}

/// Reads and decodes a file, or decodes its `blob` from git. The error is the reason to skip it.
pub(super) fn read(path: &Path, stamp: Stamp, blob: Option<&[u8]>) -> Result<String, String> {
    match blob {
        _ if stamp.bytes > FILE_BYTES_MAX => Err(too_large()),
        Some(blob) => decode(blob).map_err(|error| error.to_string()),
        None => read_file(path),
    }
}

fn too_large() -> String {
    format!("it is larger than {} MiB", FILE_BYTES_MAX >> 20)
}

pub(crate) fn read_file(path: &Path) -> Result<String, String> {
    let mut bytes = Vec::with_capacity(USUAL_FILE_BYTES);
    std::fs::File::open(path)
        .and_then(|file| file.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes))
        .map_err(|error| format!("it cannot be read: {error}"))?;
    if bytes.len() as u64 > FILE_BYTES_MAX {
        return Err(too_large());
    }
    decode(&bytes).map_err(|error| error.to_string())
}

impl SourceFile {
    /// The error is the reason to skip the file.
    pub fn parse(path: &str, text: &str, hash: String) -> Result<Self, String> {
        let language = Language::of_path(path);
        let is_code = language.is_some_and(Language::is_code);
        let lines = memchr::memchr_iter(b'\n', text.as_bytes()).count()
            + usize::from(!text.ends_with('\n'));
        if is_code && text.len() >= MINIFIED_BYTES_MIN && text.len() / lines > MEAN_LINE_BYTES_MAX {
            return Err(format!(
                "it looks generated: its lines average over {MEAN_LINE_BYTES_MAX} bytes"
            ));
        }
        let facts = catch_unwind(|| extract(path, text));
        let facts = facts.map_err(|_| "the parser failed on it".to_owned())?;
        let limit = if is_code {
            CODE_CONTENT_BYTES_MAX
        } else {
            DOCUMENT_CONTENT_BYTES_MAX
        };
        Ok(Self {
            stamp: None,
            hash,
            lines: lines as u32,
            texts: texts(language, text, &facts.symbols, limit),
            facts: Arc::new(facts),
            keys: Vec::new(),
            compiled: None,
        })
    }
}

/// No content names the path, so a renamed file finds its embeddings in the cache.
fn texts(language: Option<Language>, text: &str, symbols: &[Symbol], limit: usize) -> Vec<Text> {
    let ranges: Vec<Range<usize>> = std::iter::once(0..text.len())
        .chain(
            symbols
                .iter()
                .map(|it| it.bytes.start as usize..it.bytes.end as usize),
        )
        .collect();
    let owners = std::iter::once(None).chain(symbols.iter().map(Some));
    let text_of = |(body, symbol): (String, Option<&Symbol>)| {
        let body_hash = hash_text(&body);
        let mut content = match symbol {
            Some(symbol) => with_heading(symbol, &body),
            None => body.clone(),
        };
        let is_clipped = content.len() > limit;
        content.truncate(content.floor_char_boundary(limit));
        content.shrink_to_fit();
        let content_digest = seahash::hash(content.as_bytes());
        Text {
            body_hash,
            content_digest,
            is_clipped,
            outline: Outline::of((language, text), symbol, &body, &content),
            content: Some(content),
        }
    };
    own_texts(text, &ranges)
        .into_iter()
        .zip(owners)
        .map(text_of)
        .collect()
}

/// Puts the qualified name of a member, and a doc comment that precedes the definition, before it.
fn with_heading(symbol: &Symbol, body: &str) -> String {
    let name = Some(symbol.qualified.as_str()).filter(|name| *name != symbol.name);
    let first_line = symbol.doc.lines().next().unwrap_or_default();
    let doc = (!body.contains(first_line)).then_some(symbol.doc.as_str());
    Vec::from_iter(name.into_iter().chain(doc).chain([body])).join("\n")
}

/// The text of each range without that of the ranges inside it. Nesting goes by position, because
/// a method of Rust or Go lies outside its type.
fn own_texts(text: &str, ranges: &[Range<usize>]) -> Vec<String> {
    let mut order: Vec<usize> = (0..ranges.len()).collect();
    order.sort_by_key(|&at| (ranges[at].start, std::cmp::Reverse(ranges[at].end)));
    let mut own = vec![String::new(); ranges.len()];
    let (mut open, mut position) = (Vec::<usize>::new(), 0);
    let mut give = |owner: usize, end: usize| {
        let piece = text.get(position..end).unwrap_or_default().trim();
        if !piece.is_empty() {
            let separator = if own[owner].is_empty() { "" } else { "\n" };
            own[owner].extend([separator, piece]);
        }
        position = position.max(end);
    };
    // `a, b = 1, 2` defines two symbols with one range.
    let mut twins = Vec::new();
    for next in order {
        while let Some(ended) =
            open.pop_if(|last| *last != 0 && ranges[*last].end <= ranges[next].start)
        {
            give(ended, ranges[ended].end);
        }
        match open.last() {
            Some(&outer) if outer != 0 && ranges[outer] == ranges[next] => {
                twins.push((next, outer));
                continue;
            }
            Some(&outer) => give(outer, ranges[next].start),
            None => {}
        }
        open.push(next);
    }
    for ended in open.into_iter().rev() {
        give(ended, ranges[ended].end);
    }
    for (twin, first) in twins {
        let shared = own[first].floor_char_boundary(CODE_CONTENT_BYTES_MAX + 1);
        own[twin] = own[first][..shared].to_owned();
    }
    own
}

/// Serde for an `Arc` that nothing else in the cache shares.
mod shared {
    use std::sync::Arc;

    use serde::{Deserialize, Deserializer, Serialize, Serializer};

    pub fn serialize<T: Serialize, S: Serializer>(
        value: &Arc<T>,
        serializer: S,
    ) -> Result<S::Ok, S::Error> {
        T::serialize(value, serializer)
    }

    pub fn deserialize<'de, T: Deserialize<'de>, D: Deserializer<'de>>(
        deserializer: D,
    ) -> Result<Arc<T>, D::Error> {
        T::deserialize(deserializer).map(Arc::new)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_part_of_a_file_belongs_to_the_innermost_definition() {
        let text = "top class A: one two end tail";
        let ranges = [0..29, 4..24, 13..16, 17..20, 17..20];
        assert_eq!(
            own_texts(text, &ranges),
            ["top\ntail", "class A:\nend", "one", "two", "two"]
        );
        assert_eq!(own_texts("def", &[0..3, 0..3]), ["", "def"]);
    }
}
