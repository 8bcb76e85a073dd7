//! What the indexes of a replica say, and what can happen to their files.

use std::collections::BTreeMap;

use engram_core::filter::Filter;
use engram_core::partition::{Partition, ReadError, RecallQuery};
use engram_core::text::{KeywordQuery, Terms};
use rand::RngExt as _;
use rand::rngs::StdRng;

use super::workload::DIMENSION;

/// A count by each label, an exact recall and a keyword search, as one line.
pub fn answers(partition: &Partition) -> Result<String, ReadError> {
    let count = |label| {
        let filter = Filter::parse(&format!("label = '{label}'")).ok();
        Ok::<_, ReadError>(partition.select(filter).count()?.matches)
    };
    let counts = [count("a")?, count("b")?];
    let nearest = partition.nearest(&RecallQuery::new(&[1.0; DIMENSION as usize], 100))?;
    let terms = Terms::of("word1 word2 word3");
    let statistics = partition.keyword_statistics(&Vec::from_iter(terms.iter().map(|it| it.0)));
    let best = partition.keyword_hits(&KeywordQuery::weighted(&terms, &statistics), 10, None)?;
    let hits = blake3::hash(format!("{nearest:?} {best:?}").as_bytes());
    Ok(format!(
        "{counts:?} {statistics:?} {}",
        &hits.to_hex()[..12]
    ))
}

/// Loses all files or one, tears one, or flips a bit in one.
pub fn damage(files: &mut BTreeMap<String, Vec<u8>>, rng: &mut StdRng) {
    let chosen = rng.random_range(0..files.len().max(1));
    let Some((name, bytes)) = files.iter_mut().nth(chosen).filter(|it| !it.1.is_empty()) else {
        return;
    };
    let (name, at) = (name.clone(), rng.random_range(0..bytes.len()));
    match rng.random_range(0..8) {
        0 => files.clear(),
        1 => drop(files.remove(&name)),
        2 => bytes.truncate(at),
        3 => bytes[at..].fill(0),
        _ => bytes[at] ^= 1 << rng.random_range(0..8),
    }
}
