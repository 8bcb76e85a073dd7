#!/usr/bin/env bash
# Usage: with-source-rocksdb.sh COMMAND...
# Runs a build with a RocksDB that is compiled from source and linked statically: for what is shipped or measured.
set -euo pipefail

# The environment has precedence over .cargo/rocksdb.toml.
if directory="$(python3 "$(dirname "$0")/build_rocksdb.py" --print)" &&
  [[ -f "$directory/librocksdb.a" ]]; then
  exec env ROCKSDB_LIB_DIR="$directory" ROCKSDB_STATIC=1 "$@"
fi
exec env ROCKSDB_COMPILE=1 "$@"
