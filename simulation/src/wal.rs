//! A write-ahead log at a power cut.
//!
//! The in-memory store has no files, so this module writes records in RocksDB's format for its batches, loses
//! pages that were not synced in any order, and has production's recovery decide which batches survive.

use std::ops::Range;

use engram_core::storage::wal::{BLOCK_BYTES, RecordHeader, Scan, Side, Verdict, append_record};
use rand::RngExt as _;
use rand::rngs::StdRng;

/// A disk writes this much atomically.
const SECTOR_BYTES: usize = 512;
/// Synced records before those at risk.
const SYNCED_RECORDS: Range<usize> = 2..5;
/// Records of writes that had not returned yet.
const IN_FLIGHT_RECORDS: Range<usize> = 0..4;
/// Chance that a record starts a new file.
const SWITCH: f64 = 0.15;
/// Chance that a record spans blocks.
const LARGE: f64 = 0.03;
/// Chance that the disk wrote its pages out of order.
const OUT_OF_ORDER: f64 = 0.6;

/// A record's place. Each record has one operation, so its sequence number is its index plus one.
struct Placed {
    file: usize,
    bytes: Range<usize>,
}

struct Wal {
    files: Vec<Vec<u8>>,
    records: Vec<Placed>,
    synced: usize,
}

impl Wal {
    fn write(unsynced: usize, rng: &mut StdRng) -> Self {
        let synced = rng.random_range(SYNCED_RECORDS);
        let (mut files, mut records) = (vec![Vec::new()], Vec::new());
        for index in 0..synced + unsynced {
            if index > 0 && rng.random_bool(SWITCH) {
                files.push(Vec::new());
            }
            let header = RecordHeader {
                previous: index as u64,
                operations: 1,
                synced: Some(index.min(synced) as u64),
            };
            let payload = match rng.random_bool(LARGE) {
                true => rng.random_range(BLOCK_BYTES..2 * BLOCK_BYTES),
                false => rng.random_range(1..2 * SECTOR_BYTES),
            };
            let file = files.len() - 1;
            let start = files[file].len();
            append_record(
                &mut files[file],
                &[header.encode(), vec![0xab; payload]].concat(),
            );
            let bytes = start..files[file].len();
            records.push(Placed { file, bytes });
        }
        Self {
            files,
            records,
            synced,
        }
    }

    /// Leaves the records before `first` whole, and `first` incomplete.
    fn tear(&mut self, first: usize, rng: &mut StdRng) {
        let Some(Placed { file, bytes }) = self.records.get(first) else {
            return;
        };
        let out_of_order = rng.random_bool(OUT_OF_ORDER);
        let torn = &mut self.files[*file];
        let from = match rng.random_bool(0.3) {
            true => bytes.start,
            false => rng.random_range(bytes.clone()),
        };
        if out_of_order && rng.random_bool(0.7) {
            zero_sector(torn, from);
            torn[bytes.end - 1] = 0;
            for _ in 0..rng.random_range(0..3) {
                let at = rng.random_range(from..torn.len());
                zero_sector(torn, at);
            }
        } else {
            torn.truncate(from);
        }
        for later in &mut self.files[file + 1..] {
            if !out_of_order {
                later.clear();
            } else if rng.random_bool(0.5) {
                let at = rng.random_range(0..later.len());
                zero_sector(later, at);
            }
        }
    }

    /// Production's verdict, and the indexes of the records that it replays.
    fn recover(&self, watermark: usize) -> Result<(Verdict, Vec<u64>), String> {
        let (mut scan, mut replayed) = (Scan::new(0, watermark as u64), Vec::new());
        for (number, file) in (1..).zip(&self.files) {
            let read = scan.read_file(number, &mut file.as_slice(), &mut |side, record| {
                if side == Side::Prefix {
                    let first = record.first_chunk().map(|it| u64::from_le_bytes(*it));
                    replayed.extend(first.map(|sequence| sequence - 1));
                }
            });
            read.map_err(|error| error.to_string())?;
        }
        Ok((scan.verdict(), replayed))
    }
}

fn zero_sector(file: &mut [u8], from: usize) {
    let end = (from + 1).next_multiple_of(SECTOR_BYTES).min(file.len());
    file[from..end].fill(0);
}

/// The power fails while `unsynced` batches wait for a sync. Returns how many of them recovery keeps.
///
/// # Errors
/// When recovery refuses the store, or replays anything but a prefix that holds all synced batches.
pub(crate) fn power_cut(unsynced: usize, rng: &mut StdRng) -> Result<usize, String> {
    let whole = rng.random_range(0..=unsynced);
    let mut wal = Wal::write(unsynced + rng.random_range(IN_FLIGHT_RECORDS), rng);
    wal.tear(wal.synced + whole, rng);
    let (verdict, replayed) = wal.recover(rng.random_range(0..=wal.synced))?;
    if verdict.loses_writes() {
        return Err(format!("a torn write is taken for damage: {verdict:?}"));
    }
    let intact = wal.synced + whole;
    if !replayed.iter().copied().eq(0..intact as u64) {
        return Err(format!(
            "the first {intact} records are intact, but recovery replays {replayed:?}"
        ));
    }
    Ok(replayed.len() - wal.synced)
}

/// A bit of a synced record flips. The watermark may be stale, but a later record shows the sync.
///
/// # Errors
/// When recovery opens the store.
pub(crate) fn damage(rng: &mut StdRng) -> Result<(), String> {
    let mut wal = Wal::write(rng.random_range(1..4), rng);
    let index = rng.random_range(0..wal.synced);
    let Placed { file, bytes } = &wal.records[index];
    // A record can start with padding, which holds no data.
    let room = BLOCK_BYTES - bytes.start % BLOCK_BYTES;
    let start = bytes.start + if room < 7 { room } else { 0 };
    wal.files[*file][rng.random_range(start..bytes.end)] ^= 1 << rng.random_range(0..8_u8);
    let (verdict, _) = wal.recover(rng.random_range(0..=wal.synced))?;
    match verdict.loses_writes() {
        true => Ok(()),
        false => Err(format!(
            "damage to synced record {index} is dropped: {verdict:?}"
        )),
    }
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng as _;

    use super::*;

    #[test]
    fn recovery_tells_tears_from_damage() {
        for seed in 0..500 {
            let mut rng = StdRng::seed_from_u64(seed);
            let outcome = power_cut(6, &mut rng).and_then(|_| damage(&mut rng));
            assert_eq!(outcome, Ok(()), "seed {seed}");
        }
    }
}
