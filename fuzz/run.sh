#!/usr/bin/env bash
# Runs fuzz targets one after another and stops at the first finding.
# Usage: run.sh BINARY DIRECTORY SECONDS TARGET...
set -euo pipefail

binary=$1 directory=$2 seconds=$3
shift 3
for target in "$@"; do
  corpus="$directory/corpus/$target"
  mkdir -p "$corpus"
  ENGRAM_FUZZ_TARGET=$target ENGRAM_FUZZ_CORPUS=$corpus "$binary" "$corpus" \
    -max_total_time="$seconds" -max_len=8192 -timeout=20 -rss_limit_mb=1024 \
    -artifact_prefix="$directory/$target-" -print_final_stats=1
done
