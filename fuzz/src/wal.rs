//! The store's write-ahead log, as crash recovery and `engram repair` read it.
//!
//! An input is scanned as a file. It is also cut at separators into records, which are framed with
//! correct checksums just before the end of a block, so that some are fragmented.

use engram_core::storage::wal::{
    BLOCK_BYTES, Condition, RecordHeader, Scan, Side, Verdict, append_record, decode_batch,
};

const SEPARATOR: u8 = 0xfe;

fn record(previous: u64, synced: Option<u64>, operation: &[u8]) -> Vec<u8> {
    let header = RecordHeader {
        previous,
        operations: 1,
        synced,
    };
    [&header.encode()[..], operation].concat()
}

pub fn seeds() -> Vec<Vec<u8>> {
    // A put, a deletion and a range deletion.
    let records = [
        record(1, None, b"\x05\x01\x03key\x05value"),
        record(2, Some(1), b"\x04\x02\x03key"),
        record(3, Some(3), b"\x0e\x03\x01a\x01z"),
    ];
    assert!(records.iter().all(|it| decode_batch(it).is_some()));
    let mut file = Vec::new();
    for record in &records {
        append_record(&mut file, record);
    }
    vec![file, records.join(&SEPARATOR)]
}

pub fn check(input: &[u8]) -> bool {
    let mut first = record(0, None, &[]);
    first.resize(BLOCK_BYTES - 20 - input.len() % 50, 0);
    let mut records = vec![first];
    records.extend(input.split(|byte| *byte == SEPARATOR).map(<[u8]>::to_vec));
    let mut file = Vec::new();
    for record in &records {
        append_record(&mut file, record);
    }
    let (framed, replayed) = scan(&file);
    assert!(records.starts_with(&replayed), "not a prefix of the log");
    if framed.condition == Condition::Intact {
        assert_eq!(replayed.len(), records.len());
    }
    let (plain, _) = scan(input);
    [framed.condition, plain.condition].contains(&Condition::Intact)
}

/// Returns the verdict and the records that would be replayed.
fn scan(mut file: &[u8]) -> (Verdict, Vec<Vec<u8>>) {
    let mut scan = Scan::new(1, 0);
    let mut replayed = Vec::new();
    let mut visit = |side: Side, record: &[u8]| {
        let _batch = decode_batch(record);
        if side == Side::Prefix {
            replayed.push(record.to_vec());
        }
    };
    scan.read_file(1, &mut file, &mut visit)
        .expect("a slice is readable");
    (scan.verdict(), replayed)
}
