//! Full-text search as Neo4j's clients expect it: Lucene's analysers, its query syntax, and BM25 for each property.
//!
//! An [`Evaluator`] scores a [`Corpus`], whose postings the engine holds.

mod analyser;
mod corpus;
mod query;
mod search;
#[cfg(test)]
mod tests;

pub use analyser::Analyser;
pub use query::TextQuery;
pub use {corpus::Corpus, corpus::positions_by_term, search::Evaluator};
