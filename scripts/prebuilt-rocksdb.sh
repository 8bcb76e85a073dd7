#!/usr/bin/env bash
# Points development builds to conda-forge's RocksDB, which saves compiling it. Called by bootstrap.sh, which
# compiles RocksDB where this fails. ENGRAM_ROCKSDB=source chooses that.
#
# A program built so loads the library from the cache directory, and the library's checksums do not use SSE 4.2.
# So what is shipped or measured is built through with-source-rocksdb.sh.
set -euo pipefail
cd "$(dirname "$0")/.."

[[ "${ENGRAM_ROCKSDB:-}" != source && "$(uname -s)" == Linux ]] || exit 1

# The bindings are generated from the crate's headers, so the library must have exactly their version.
version="$(sed -n '/^name = "librocksdb-sys"$/{n;s/.*+\(.*\)"/\1/p}' Cargo.lock)"
prefix="${XDG_CACHE_HOME:-$HOME/.cache}/engram/rocksdb-$version-prebuilt"
library="$prefix/link/librocksdb.so"

if [[ ! -f "$library" ]]; then
  command -v micromamba >/dev/null || exit 1
  echo "bootstrap: taking RocksDB $version from conda-forge"
  micromamba create --yes --quiet --prefix "$prefix" --override-channels -c conda-forge \
    "rocksdb=$version=*default" patchelf
  mkdir -p "$prefix/link"
  # The linker records a library's own name. With its path as that name, programs find it without any flag.
  "$prefix/bin/patchelf" --set-soname "$library" --force-rpath --set-rpath "$prefix/lib" \
    --output "$library.partial" "$prefix/lib/librocksdb.so"
  mv "$library.partial" "$library"
fi

settings="# Written by scripts/prebuilt-rocksdb.sh; delete it to have cargo compile RocksDB itself.
[env]
ROCKSDB_LIB_DIR = \"$prefix/link\""
[[ "$(cat .cargo/rocksdb.toml 2>/dev/null)" == "$settings" ]] || echo "$settings" >.cargo/rocksdb.toml
