//! Gives RocksDB fast checksums without flags, makes development builds start faster, and warns when a release build
//! would need the RocksDB that `scripts/prebuilt-rocksdb.sh` keeps for them.

use std::env::var;

/// `uint32_t rocksdb::crc32c::Extend(uint32_t, const char*, size_t)`
const CRC_SYMBOL: &str = "_ZN7rocksdb6crc32c6ExtendEjPKcm";

/// RocksDB uses the processor's CRC instructions only if Rust's flags enable them, and `cargo install --git` ignores
/// the flags in `.cargo/config.toml`. The linker then redirects RocksDB's calls to a function in `main.rs`.
fn replace_slow_checksums() {
    println!("cargo:rustc-check-cfg=cfg(replace_rocksdb_crc)");
    let features = var("CARGO_CFG_TARGET_FEATURE").unwrap_or_default();
    let has = |feature| features.split(',').any(|it| it == feature);
    let is_fast = has("sse4.2") || has("crc") && has("aes");
    if !is_fast && var("CARGO_CFG_TARGET_OS").is_ok_and(|it| it == "linux") {
        println!("cargo:rustc-cfg=replace_rocksdb_crc");
        println!("cargo:rustc-link-arg-bins=-Wl,--wrap={CRC_SYMBOL}");
    }
}

fn main() {
    replace_slow_checksums();
    // The tests start thousands of processes, and each would relocate the whole unoptimised program.
    let is = |name: &str, value: &str| var(name).is_ok_and(|it| it == value);
    if is("PROFILE", "debug") && is("TARGET", "x86_64-unknown-linux-gnu") {
        println!("cargo:rustc-link-arg=-no-pie");
    }
    println!("cargo:rerun-if-env-changed=ROCKSDB_LIB_DIR");
    let is_prebuilt = var("ROCKSDB_LIB_DIR").is_ok_and(|it| it.ends_with("-prebuilt/link"));
    if is_prebuilt && is("PROFILE", "release") {
        println!(
            "cargo:warning=this binary loads RocksDB from the cache of development builds; `make release` builds one that stands alone"
        );
    }
}
