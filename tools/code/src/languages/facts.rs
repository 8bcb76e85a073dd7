//! What is known about one file without looking at any other.

use std::ops::Range;

use serde::{Deserialize, Serialize};

use super::SymbolKind;
use super::ir::Program;
use super::manifests::Config;

/// The facts of one file. The serialised form is valid for one [`VERSION`](super::VERSION).
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct FileFacts {
    /// The parser had to skip or assume text. The facts cover the rest.
    pub has_syntax_errors: bool,
    /// The file exceeds a limit of extraction, and the facts cover only a part of it.
    pub is_truncated: bool,
    /// Markdown: `title` of the front matter, or else the first heading.
    pub title: Option<String>,
    /// Markdown: `tags` of the front matter.
    pub tags: Vec<String>,
    /// Markdown: `relates_to` of the front matter, as written.
    pub relates_to: Vec<String>,
    /// The documentation of the file as a whole, without comment markers. May be empty.
    pub doc: String,
    /// In source order. A parent comes before its children.
    pub symbols: Vec<Symbol>,
    pub(crate) program: Program,
    pub(crate) config: Option<Box<Config>>,
}

/// A named definition.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Symbol {
    pub name: String,
    /// Unique within the file, and stable under unrelated edits: `AuthService.login`. The second
    /// and later definitions of one name end in `#2`, `#3` and so on. Rust methods of one name
    /// that implement different traits end in the trait: `Id.fmt@Display`.
    pub qualified: String,
    pub kind: SymbolKind,
    /// The index in [`FileFacts::symbols`] of the symbol that contains this one. The byte range of
    /// a Rust or Go method lies outside that of its type.
    pub parent: Option<u32>,
    /// The whole definition in the text that was given to [`extract`](super::extract).
    pub bytes: Range<u32>,
    /// The first line, counted from 1.
    pub start_line: u32,
    /// The last line, inclusive.
    pub end_line: u32,
    /// The definition up to its body, with normalised whitespace.
    pub signature: String,
    /// The doc comment or docstring, without comment markers. May be empty.
    pub doc: String,
}
