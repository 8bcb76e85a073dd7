//! What an `add` did. The names of the fields are the keys of its JSON.

use std::path::Path;

use engram_client::types as v1;
use serde::Serialize;

use super::input::{Problem, place};
use super::notes::LinkCounts;

#[derive(Serialize)]
pub struct Skip {
    pub path: String,
    pub reason: String,
}

#[derive(Default, Serialize)]
pub struct Summary {
    /// Whether the space was created.
    pub created: bool,
    /// Documents that are new or have changed.
    pub added: u64,
    pub unchanged: u64,
    pub removed: u64,
    pub skipped: u64,
    /// Chunks of the added and the unchanged documents.
    pub chunks: u64,
    pub chunks_written: u64,
    pub chunks_removed: u64,
    pub embedded: u64,
    pub cache_hits: u64,
    #[serde(flatten)]
    pub links: LinkCounts,
    pub skips: Vec<Skip>,
    pub warnings: Vec<String>,
    /// The id of the document, if there was exactly one.
    pub id: Option<String>,
}

impl Summary {
    pub(crate) fn skip(&mut self, path: &Path, problem: &Problem) {
        self.skipped += 1;
        self.skips.push(Skip {
            path: place(path, problem.line),
            reason: problem.reason.clone(),
        });
    }

    pub(crate) fn take(&mut self, answer: v1::AddResponse) {
        for document in answer.documents {
            self.id = (self.documents() == 0).then_some(document.id);
            self.added += u64::from(!document.unchanged);
            self.unchanged += u64::from(document.unchanged);
            self.chunks += u64::from(document.chunks);
        }
        self.chunks_written += answer.chunks_written;
        self.chunks_removed += answer.chunks_removed;
        self.embedded += answer.embedded;
        self.cache_hits += answer.cache_hits;
    }

    pub(crate) fn documents(&self) -> u64 {
        self.added + self.unchanged
    }

    /// Whether a run of a watch has anything to say.
    pub fn has_news(&self) -> bool {
        let links = self.links.links_added + self.links.links_removed;
        self.added + self.removed + self.skipped + links > 0
    }
}
