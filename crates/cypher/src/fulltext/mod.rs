//! Full-text search as Neo4j's clients expect it: Lucene's analysers, its query syntax, and BM25 for each property.
//!
//! The caller numbers the documents, and keeps a [`TextIndex`] up to date with them.

mod analyser;
mod corpus;
mod postings;
mod query;
mod search;
#[cfg(test)]
mod tests;

pub use analyser::Analyser;
pub use corpus::{Document, Searcher};
pub use postings::TextIndex;
pub use query::TextQuery;
#[doc(hidden)]
pub use {corpus::Corpus, postings::positions_by_term, search::Evaluator};
