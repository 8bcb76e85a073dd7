//! What an `add` did, for people and for programs.

use std::path::Path;
use std::time::Duration;

use engram_client::types as v1;
use serde::Serialize;
use serde_json::json;

use super::input::{Problem, place};
use super::notes::LinkCounts;
use crate::terminal::failure::Failure;
use crate::terminal::output::Output;
use crate::terminal::progress::{counted, thousands};
use crate::terminal::text::escape;

/// Skipped inputs that the summary names. The JSON has all.
const SKIPS_SHOWN: usize = 10;

#[derive(Serialize)]
struct Skip {
    path: String,
    reason: String,
}

#[derive(Default, Serialize)]
pub(super) struct Summary {
    /// Whether the space was created.
    pub created: bool,
    /// Documents that are new or have changed.
    added: u64,
    unchanged: u64,
    pub removed: u64,
    skipped: u64,
    /// Chunks of the added and the unchanged documents.
    chunks: u64,
    chunks_written: u64,
    chunks_removed: u64,
    embedded: u64,
    cache_hits: u64,
    #[serde(flatten)]
    pub links: LinkCounts,
    skips: Vec<Skip>,
    pub warnings: Vec<String>,
    /// The id of the document, if there was exactly one.
    pub id: Option<String>,
}

impl Summary {
    pub fn skip(&mut self, path: &Path, problem: &Problem) {
        self.skipped += 1;
        self.skips.push(Skip {
            path: place(path, problem.line),
            reason: problem.reason.clone(),
        });
    }

    pub fn take(&mut self, answer: v1::AddResponse) {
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

    pub fn documents(&self) -> u64 {
        self.added + self.unchanged
    }

    /// Adds to a failure what was done before it.
    pub fn interrupted(&self, mut failure: Failure) -> Failure {
        if self.added + self.removed > 0 {
            let (added, removed) = (counted(self.added, "document", "documents"), self.removed);
            failure.message += &format!(
                "; before that, {added} had been added and {removed} removed, and the same command continues from there"
            );
            failure.outcome = failure
                .outcome
                .filter(|it| *it == engram_client::Outcome::Unknown);
        }
        failure
    }

    /// Whether a run of a watch has anything to say.
    pub fn has_news(&self) -> bool {
        let links = self.links.links_added + self.links.links_removed;
        self.added + self.removed + self.skipped + links > 0
    }

    pub fn print(&self, space: &str, time: Duration, output: Output) -> Result<(), Failure> {
        self.warn(output);
        output.print(&self.json(space, time), || self.text(space, time))
    }

    /// Prints a run of a watch. False once nothing reads the output.
    pub fn stream(&self, space: &str, time: Duration, output: Output) -> Result<bool, Failure> {
        self.warn(output);
        output.stream(&match output {
            Output::Json => vec![self.json(space, time).to_string()],
            _ => self.text(space, time).lines().map(str::to_owned).collect(),
        })
    }

    fn warn(&self, output: Output) {
        self.warnings.iter().for_each(|it| output.warn(it));
    }

    fn json(&self, space: &str, time: Duration) -> serde_json::Value {
        let mut value = json!(self);
        value["space"] = space.into();
        value["seconds"] = time.as_secs_f64().into();
        value
    }

    fn text(&self, space: &str, time: Duration) -> String {
        let mut lines = Vec::from_iter(self.created.then(|| format!("created space {space}")));
        for Skip { path, reason } in self.skips.iter().take(SKIPS_SHOWN) {
            lines.push(format!("skipped {}: {}", escape(path), escape(reason)));
        }
        if let Some(more @ 1..) = self.skips.len().checked_sub(SKIPS_SHOWN) {
            lines.push(format!("skipped {more} more; --output json lists all"));
        }
        lines.extend(self.id.iter().map(|id| format!("id: {}", escape(id))));
        let [added, unchanged, removed, skipped] =
            [self.added, self.unchanged, self.removed, self.skipped].map(thousands);
        lines.push(format!(
            "documents: {added} added, {unchanged} unchanged, {removed} removed, {skipped} skipped, in {:.1} s",
            time.as_secs_f64()
        ));
        let [chunks, written, embedded, hits] = [
            self.chunks,
            self.chunks_written,
            self.embedded,
            self.cache_hits,
        ]
        .map(thousands);
        lines.push(format!(
            "chunks: {chunks} in all, {written} written, {embedded} embedded, {hits} cache hits"
        ));
        let it = &self.links;
        let links = [
            it.links,
            it.links_added,
            it.links_removed,
            it.links_unresolved,
        ];
        if links != [0; 4] {
            let [all, added, removed, unresolved] = links.map(thousands);
            lines.push(format!(
                "links: {all} in all, {added} added, {removed} removed, {unresolved} to missing notes"
            ));
        }
        lines.join("\n")
    }
}
