//! Backup manifests and chunks. The first byte of an input selects the format.

use engram_backup::{BackupId, ChunkHash, Manifest, SpaceEntry, Stored};
use engram_core::limits::OPS_PER_COMMAND_MAX;
use engram_proto::convert::{ChunkBuilder, decode_chunk};

use crate::{samples, tagged};

const MANIFEST: u8 = 0;
const CHUNK: u8 = 1;

pub fn seeds() -> Vec<Vec<u8>> {
    let hash = ChunkHash::of(b"chunk");
    let partition = |count: u64| {
        format!(
            r#"{{"partition":1,"sequence":9,"local_changes":0,"memories":{count},"edges":2,
            "edges_without_source":0,"chunks":[{{"hash":"{hash}","bytes":{count},"memories":{count},"edges":2}}]}}"#
        )
    };
    let manifest = |decay: &str, count| {
        let partition = partition(count);
        let body = format!(
            r#"{{"id":"a","cluster":"00","version":"0.1.0","started_millis":1,"finished_millis":2,
            "spaces":[{{"name":"notes","dimension":4,"metric":"l2","replicas":3,"m":16,"ef_construction":200,
            "quantization":"none","embedding_model":"","decay":{decay},"refuses_local_fallback":true,
            "partitions":[{partition},{partition}]}}]}}"#
        );
        tagged(MANIFEST, &with_header(body.as_bytes()))
    };
    let mut chunk = ChunkBuilder::default();
    for op in samples::restorations() {
        chunk.push(&op);
    }
    vec![
        manifest("null", 3),
        manifest(r#"{"exponential":{"half_life_millis":5}}"#, 0),
        manifest(
            r#"{"power-law":{"scale_millis":5,"exponent":0.5}}"#,
            8_000_000,
        ),
        tagged(CHUNK, &chunk.finish()),
    ]
}

pub fn check(input: &[u8]) -> bool {
    match input.split_first() {
        Some((&MANIFEST, bytes)) => {
            let body = bytes.splitn(2, |byte| *byte == b'\n').nth(1);
            check_manifest(bytes) || check_manifest(&with_header(body.unwrap_or_default()))
        }
        Some((&CHUNK, bytes)) => check_chunk(bytes),
        _ => false,
    }
}

fn with_header(body: &[u8]) -> Vec<u8> {
    let header = format!("engram-backup 1 {}\n", ChunkHash::of(body));
    [header.as_bytes(), body].concat()
}

fn check_manifest(bytes: &[u8]) -> bool {
    let id = BackupId::new("a").expect("a valid id");
    let stored = Stored::decode(&id, bytes);
    let Ok(manifest) = Manifest::decode(&id, bytes) else {
        return false;
    };
    assert_eq!(stored.as_ref().map(Stored::manifest), Ok(Some(&manifest)));
    // Listing and restoring a backup add these up.
    let records = |space: &SpaceEntry| u128::from(space.memories()) + u128::from(space.edges());
    let records: u128 = manifest.spaces.iter().map(records).sum();
    let size: u128 = manifest.chunks().map(|chunk| u128::from(chunk.bytes)).sum();
    assert!(records.max(size) <= u128::from(u64::MAX), "totals overflow");
    assert_eq!(Manifest::decode(&id, &manifest.encode()), Ok(manifest));
    true
}

fn check_chunk(bytes: &[u8]) -> bool {
    let rewrite = |bytes: &[u8]| {
        let mut chunk = ChunkBuilder::default();
        for op in decode_chunk(bytes, OPS_PER_COMMAND_MAX).ok()? {
            chunk.push(&op);
        }
        Some(chunk.finish())
    };
    let Some(written) = rewrite(bytes) else {
        return false;
    };
    assert_eq!(rewrite(&written), Some(written));
    true
}
