//! The binary `engram`.

use engram_platform::process;

/// Small pieces that come and go with each call are what a node allocates most.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// A mapped checkpoint file is checked before each part of it is first used. If the disk fails or somebody truncates
/// the file after that, the process stops as for any other failure of its disk.
const MAPPING_FAULT: &str = "error: a mapped file can no longer be read, probably an index in the data directory's \
    cache/. No data is lost. Check the disk and start again. If this repeats, delete cache/: it is rebuilt.\n";

fn main() -> std::process::ExitCode {
    #[cfg(debug_assertions)]
    if let Ok(name) = std::env::var("ENGRAM_PLANTED_BUG") {
        if let Err(error) = engram_core::planted::activate_in_process(&name) {
            eprintln!("{error}; crates/base/types/src/planted/registry.rs lists the names");
            return std::process::ExitCode::from(2);
        }
        engram_core::planted::enable();
        // The fault harness looks for this line (jepsen/README.md).
        eprintln!("planted bug: {name}");
    }
    process::explain_mapping_faults(MAPPING_FAULT);
    let status = engram_node::cli::exit_status();
    drop(std::io::Write::flush(&mut std::io::stdout()));
    // A thread may still be inside RocksDB, for example when a signal has interrupted a slow start, and would crash
    // once the C++ statics are gone.
    process::exit_at_once(status)
}

/// Takes the place of `rocksdb::crc32c::Extend`, and chooses its instructions at run time (see `build.rs`).
#[cfg(replace_rocksdb_crc)]
#[allow(unsafe_code, reason = "C++ calls it")]
#[unsafe(export_name = "__wrap__ZN7rocksdb6crc32c6ExtendEjPKcm")]
unsafe extern "C" fn extend_crc(crc: u32, start: *const u8, length: usize) -> u32 {
    if length == 0 {
        return crc;
    }
    // SAFETY: RocksDB passes `length` readable bytes.
    crc32c::crc32c_append(crc, unsafe { std::slice::from_raw_parts(start, length) })
}
