#!/usr/bin/env bash
# Usage: check-targets.sh [TARGET...]
# Type-checks the workspace's Rust for Windows and macOS, on a machine without their compilers and SDKs.
set -euo pipefail
cd "$(dirname "$0")/.."

(($# > 0)) || set -- x86_64-pc-windows-msvc aarch64-apple-darwin x86_64-apple-darwin

# Nothing is linked, so build scripts need not compile their C and C++. RocksDB's bindings are still generated.
export TARGET_CC="$PWD/scripts/no-compiler.sh" ROCKSDB_LIB_DIR=unused
export TARGET_CXX="$TARGET_CC" TARGET_AR="$TARGET_CC" TARGET_CC_MASM_ASM="$TARGET_CC" CRATE_CC_NO_DEFAULTS=1
headers="$(cc -print-file-name=include)"
export BINDGEN_EXTRA_CLANG_ARGS="-ffreestanding -isystem $headers"

for target in "$@"; do
  if ! toolchain="$(scripts/rust-for.sh "$target")"; then
    echo "SKIPPED check-targets for $target: this machine has no standard library for it"
    continue
  fi
  # The release profile shares macros and build scripts with `make dist`.
  PATH="$toolchain:$PATH" cargo check --locked --release --keep-going --target "$target" \
    --workspace --exclude engram-simulation --exclude engram-jepsen --exclude engram-query-tester
  echo "check-targets: the libraries and programs type-check for $target"
done

"$(scripts/python-venv.sh)/bin/mypy" --config-file python/pyproject.toml --platform win32 \
  --cache-dir "${XDG_CACHE_HOME:-$HOME/.cache}/engram/mypy-windows" python/src/engram_graph
echo "check-targets: the Python client type-checks for Windows"
echo "check-targets: NOT checked: C and C++ (RocksDB among them), linking, and what needs Linux: tests, simulation, jepsen, query-tester"
