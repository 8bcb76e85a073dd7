//! The sample of WordNet 3.0 that is part of the program, so that the demo runs anywhere.

use engram_import_export::bulk::input::{Input, Rows};
use engram_import_export::formats::error::LoadError;
use engram_import_export::formats::source::Source;

const MEMORIES: &[u8] = include_bytes!("../assets/wordnet/memories.jsonl");
const EMBEDDINGS: &[u8] = include_bytes!("../assets/wordnet/embeddings.f16.npy");
const EDGES: &[u8] = include_bytes!("../assets/wordnet/edges.jsonl");
const LICENCE: &str = include_str!("../assets/wordnet/LICENSE");

/// The word sense that the demo starts from: `music`, the art.
pub const START: &str = "music.n.07020895";

/// # Errors
/// When the sample is damaged, which the tests rule out.
pub fn input() -> Result<Vec<Input>, LoadError> {
    let rows = Rows::new(Source::embedded("sample/embeddings.f16.npy", EMBEDDINGS))?;
    Ok(vec![
        Input::memories(
            Source::embedded("sample/memories.jsonl", MEMORIES),
            Some(rows),
        ),
        Input::edges(Source::embedded("sample/edges.jsonl", EDGES)),
    ])
}

/// Whose data it is: the licence's copyright line.
#[must_use]
pub fn credit() -> &'static str {
    let line = LICENCE
        .lines()
        .map(str::trim)
        .find(|line| line.contains("Copyright"));
    let owner = line.and_then(|line| line.split_once(". All rights"));
    owner.map_or("WordNet 3.0", |(owner, _)| owner)
}

#[cfg(test)]
mod tests {
    use super::*;
    use engram_import_export::formats::npy::NpyReader;
    use engram_types::model::{Embedding, Metric};
    use engram_types::rows::PackedRow;

    #[test]
    fn the_sample_is_whole() {
        let mut rows = NpyReader::new(EMBEDDINGS).expect("a .npy");
        let mut ids = std::collections::BTreeSet::new();
        for input in input().expect("readable") {
            let mut records = input.source.records().expect("in memory");
            while let Some(record) = records.next_record().expect("in memory") {
                match record.row.expect("an acceptable record") {
                    PackedRow::Memory(memory) => {
                        let row = rows.next_row().expect("readable").expect("a row per line");
                        let dimension = rows.dimension() as u32;
                        Embedding::new(row, dimension, Metric::Cosine).expect("acceptable");
                        ids.insert(memory.id.to_owned());
                    }
                    PackedRow::Edge(edge) => {
                        assert!(ids.contains(edge.from) && ids.contains(edge.to), "{edge:?}");
                    }
                }
            }
        }
        assert!(rows.next_row().expect("the end").is_none());
        assert!(ids.contains(START));
        assert_eq!(
            credit(),
            "WordNet 3.0 Copyright 2006 by Princeton University"
        );
    }
}
