//! Extracts the symbols, scopes and references of one file.

mod facts;
mod language;

pub use facts::{FileFacts, Symbol, SymbolKind};
pub use language::Language;

/// Changes whenever extraction or resolution gives another result for the same files, or the
/// serialised form of [`FileFacts`] changes. Caches of either are valid for one version.
pub const VERSION: u32 = 1;

/// Extracts the facts of a file. They depend on `text` and on [`Language::of_path`] only, so a
/// cache can key them by language and content hash. A path of no known language has no facts.
pub fn extract(path: &str, text: &str) -> FileFacts {
    let _ = (path, text);
    FileFacts::default()
}

/// Parses a file and drops the result: the baseline for the cost of indexing.
pub fn parse_only(path: &str, text: &str) {
    let _ = (path, text);
}
