//! Warns when a release build would need the RocksDB that `scripts/prebuilt-rocksdb.sh` keeps for development.

use std::env::var;

fn main() {
    println!("cargo:rerun-if-env-changed=ROCKSDB_LIB_DIR");
    let is_prebuilt = var("ROCKSDB_LIB_DIR").is_ok_and(|it| it.ends_with("-prebuilt/link"));
    if is_prebuilt && var("PROFILE").is_ok_and(|it| it == "release") {
        println!(
            "cargo:warning=this binary loads RocksDB from the cache of development builds; `make release` builds one that stands alone"
        );
    }
}
