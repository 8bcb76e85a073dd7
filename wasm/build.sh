#!/usr/bin/env bash
# Usage: build.sh TARGET_DIRECTORY
# Builds the module, and puts it with its JavaScript and the examples into TARGET_DIRECTORY/engram-pack.
set -euo pipefail
target="$(realpath -m "$1")"
cd "$(dirname "$0")"

compressed_bytes_max=2000000
memory_bytes_max=$((120 << 20))

toolchain="$(../scripts/rust-for.sh wasm32-unknown-unknown)"
PATH="$toolchain:$PATH" cargo rustc --locked --lib --crate-type cdylib --profile wasm --target wasm32-unknown-unknown \
  --target-dir "$target" -- -C "link-arg=--max-memory=$memory_bytes_max"

package="$target/engram-pack"
mkdir -p "$package"
cp js/* examples/page/* examples/worker/* ../LICENSE "$package/"
cp "$target/wasm32-unknown-unknown/wasm/engram_wasm.wasm" "$package/engram.wasm"
compressed="$(gzip -9 <"$package/engram.wasm" | wc -c)"
echo "$package: engram.wasm has $compressed bytes with gzip"
((compressed < compressed_bytes_max)) || { echo "that is more than $compressed_bytes_max" >&2 && exit 1; }
