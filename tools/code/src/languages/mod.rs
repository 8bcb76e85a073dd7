//! Extracts the symbols, scopes and references of one file.
//!
//! `syntax` parses, the module of each language walks the tree and reports to a `builder`, and
//! `scopes` links local names. The result is in the language-neutral form of `ir`.

mod builder;
mod component;
mod facts;
mod go;
pub(crate) mod ir;
mod kinds;
pub(crate) mod manifests;
mod markdown;
mod masks;
mod prose;
mod python;
mod recovery;
mod rust;
mod scopes;
mod script;
mod syntax;
mod walker;

use builder::Builder;
pub(crate) use component::pascal_case;
pub(crate) use facts::FileFacts;
pub use facts::Symbol;
use syntax::{Node, Tree};
pub(crate) use syntax::{grammar, syntax_tree};

pub use crate::schema::{Language, SymbolKind};

/// Changes whenever extraction or resolution gives another result for the same files, or the
/// serialised form of [`FileFacts`] changes. Caches of either are valid for one version.
pub const VERSION: u32 = 5;

/// A longer text is not parsed. Its facts are empty and marked as truncated.
pub(crate) const MAX_TEXT_BYTES: usize = 32 << 20;

/// Extracts the facts of a file. They depend on `text` and on [`Language::of_path`] only, so a
/// cache can key them by language and content hash. A path of no known language has no facts.
pub fn extract(path: &str, text: &str) -> FileFacts {
    let Some(language) = Language::of_path(path) else {
        return FileFacts::default();
    };
    if text.len() > MAX_TEXT_BYTES {
        return FileFacts {
            is_truncated: true,
            ..FileFacts::default()
        };
    }
    match language {
        Language::Rust => source(language, text, rust::extract),
        Language::Python => source(language, text, python::extract),
        Language::TypeScript | Language::Tsx | Language::JavaScript => {
            source(language, text, script::extract)
        }
        Language::Go => source(language, text, go::extract),
        Language::Markdown => markdown::extract(text),
        Language::Vue | Language::Svelte => component::extract(language, text),
        Language::CargoManifest
        | Language::GoModule
        | Language::PackageJson
        | Language::TsConfig
        | Language::GoWorkspace
        | Language::PyProject
        | Language::PythonIni
        | Language::Json => manifests::extract(language, text),
    }
}

fn source(
    language: Language,
    text: &str,
    walk: for<'t> fn(&mut Builder<'t>, Node<'t>),
) -> FileFacts {
    let Some(tree) = Tree::parse(language, text) else {
        return FileFacts {
            has_syntax_errors: true,
            is_truncated: true,
            ..FileFacts::default()
        };
    };
    let mut builder = Builder::new(text);
    builder.facts.has_syntax_errors = tree.has_errors;
    builder.facts.is_truncated = tree.is_truncated;
    if let Some(root) = tree.root() {
        walk(&mut builder, root);
        let config = match language {
            Language::Python => manifests::of_setup_script(text),
            _ if language.is_script() => manifests::of_script(text, root),
            _ => None,
        };
        builder.facts.config = config.map(Box::new);
    }
    builder.finish()
}

/// Parses a file and drops the result: the baseline for the cost of indexing.
pub fn parse_only(path: &str, text: &str) {
    match Language::of_path(path) {
        _ if text.len() > MAX_TEXT_BYTES => {}
        Some(Language::Markdown) => pulldown_cmark::Parser::new(text).for_each(drop),
        Some(language) => syntax::parse_only(language, text),
        None => {}
    }
}
