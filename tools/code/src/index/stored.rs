//! What a space holds, as digests.

use std::collections::{BTreeSet, HashMap};

use engram_client::types::{ExportRequest, Memory};
use engram_client::{Error, SpaceClient};
use serde::{Deserialize, Serialize};

use super::record::{self, Digests};
use super::renames::Identity;
use super::source::SourceFile;
use crate::schema::{self, IndexState, label};

/// The digests of a file's memories, by their ids.
pub(super) type StoredFile = HashMap<String, Digests>;

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Stored {
    /// The [`IndexState::run`] that this describes.
    pub run: String,
    /// By the id of the file.
    pub files: HashMap<String, StoredFile>,
    /// The paths of files of which something was refused. Every run tries them again.
    pub refused: BTreeSet<String>,
}

/// A space as it was read.
#[derive(Debug, Default)]
pub(super) struct Exported {
    pub stored: Stored,
    /// The space has a memory that is no live file or symbol, and whose id a record could need.
    pub has_other_memories: bool,
    /// What unfinished runs have added. It may be the new name of something that is still there.
    pub added: Vec<Identity>,
}

impl Stored {
    /// Whether the space has the present content of each of a file's memories.
    pub fn has_texts(&self, path: &str, file: &SourceFile) -> bool {
        let stored = self.files.get(&schema::file_id(path));
        let content = |id: &String| Some(stored?.get(id)?.content);
        let ids = record::ids(path, file);
        ids.iter()
            .zip(&file.texts)
            .all(|(id, text)| content(id) == Some(text.content_digest))
    }

    /// Reads every memory and association of a space.
    pub async fn export(
        space: &SpaceClient,
        unfinished_since: Option<i64>,
    ) -> Result<Exported, Error> {
        let request = ExportRequest {
            memories: true,
            edges: true,
            ..ExportRequest::default()
        };
        let mut batches = space.export_with_dangling_edges(request).await?;
        let mut exported = Exported::default();
        // Whether it is a live memory, and its digests. Associations may come before their source.
        let mut all: HashMap<String, (bool, Digests)> = HashMap::new();
        while let Some(batch) = batches.next().await? {
            for memory in batch.memories {
                if !is_live(&memory) {
                    exported.has_other_memories |= memory.id != IndexState::ID;
                    continue;
                }
                if unfinished_since.is_some_and(|since| memory.created_millis >= since) {
                    exported.added.extend(Identity::of_memory(&memory));
                }
                let (is_live, digests) = all.entry(memory.id.clone()).or_default();
                *is_live = true;
                digests.set_memory(&memory);
            }
            for edge in batch.edges.iter().filter(|edge| schema::is_derived(edge)) {
                all.entry(edge.from.clone()).or_default().1.add_edge(edge);
            }
        }
        for (id, (_, digests)) in all.into_iter().filter(|(_, (is_live, _))| *is_live) {
            let file = schema::file_id_of(&id).to_owned();
            exported
                .stored
                .files
                .entry(file)
                .or_default()
                .insert(id, digests);
        }
        Ok(exported)
    }
}

/// Whether a memory is a file or symbol that the indexer wrote and has not removed.
pub(super) fn is_live(memory: &Memory) -> bool {
    memory
        .labels
        .iter()
        .any(|it| label::LIVE.contains(&it.as_str()))
}
