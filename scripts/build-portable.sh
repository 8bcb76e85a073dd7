#!/usr/bin/env bash
# Usage: build-portable.sh TARGET CARGO_ARGUMENT...
# A release build, in TARGET/release of the target directory, that runs on other machines of that target.
# Any Linux builds both Linux targets. macOS and Windows build their own.
set -euo pipefail
cd "$(dirname "$0")/.."

target="$1"
shift
toolchain="$(scripts/rust-for.sh "$target")"
export PATH="$toolchain:$PATH"
options=(--workspace --locked --release "$@")

# dist.sh names the same oldest systems in the wheels' tags.
case "$target" in
  *-linux-gnu)
    # Zig links against the symbols of an old glibc, and links the C++ library statically.
    glibc=2.28
    venv="$(scripts/python-venv.sh scripts/requirements-dist.txt dist)"
    export PATH="$venv/bin:$PATH" TARGET_CFLAGS=-g0
    exec scripts/with-source-rocksdb.sh --zig "${target%%-*}-linux-gnu.$glibc" \
      cargo-zigbuild zigbuild --target "$target.$glibc" "${options[@]}"
    ;;
  *-apple-darwin) export MACOSX_DEPLOYMENT_TARGET=11.0 ;;
  # Without Visual C++'s redistributable libraries.
  *-windows-msvc) options+=(--config "target.$target.rustflags=['-Ctarget-feature=+crt-static']") ;;
esac
ROCKSDB_COMPILE=1 exec cargo build --target "$target" "${options[@]}"
