#!/usr/bin/env bash
# A RUSTC_WORKSPACE_WRAPPER that adds libFuzzer's coverage counters to the workspace's crates.
# Dependencies stay as `make test` built them. Build scripts are not linked with libFuzzer.
set -euo pipefail

if [[ "${CARGO_CRATE_NAME:-build_script}" == build_script* ]]; then
  exec "$@"
fi
exec "$@" \
  -Cpasses=sancov-module \
  -Cllvm-args=-sanitizer-coverage-level=4 \
  -Cllvm-args=-sanitizer-coverage-inline-8bit-counters \
  -Cllvm-args=-sanitizer-coverage-pc-table \
  -Cllvm-args=-sanitizer-coverage-trace-compares
