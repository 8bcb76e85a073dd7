#!/usr/bin/env bash
# Usage: with-source-rocksdb.sh [--zig TARGET] COMMAND...
# Runs a build with a RocksDB that is compiled from source and linked statically: for what is shipped or measured.
set -euo pipefail

options=(--print)
if [[ $1 == --zig ]]; then
  options+=("$1" "$2")
  shift 2
fi
# The environment has precedence over .cargo/rocksdb.toml.
if directory="$(python3 "$(dirname "$0")/build_rocksdb.py" "${options[@]}")" &&
  [[ -f "$directory/librocksdb.a" ]]; then
  exec env ROCKSDB_LIB_DIR="$directory" ROCKSDB_STATIC=1 "$@"
fi
exec env ROCKSDB_COMPILE=1 "$@"
