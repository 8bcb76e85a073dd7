//! Makes development builds start faster, and warns when a release build would need the RocksDB that
//! `scripts/prebuilt-rocksdb.sh` keeps for them.

use std::env::var;

fn main() {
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
