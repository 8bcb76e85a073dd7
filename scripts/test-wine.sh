#!/usr/bin/env bash
# Usage: test-wine.sh
# On x86-64: builds the tests of crates/base/platform and of the model's download for Windows, with MinGW, and runs them
# under Wine. Called by `make test-wine`.
set -euo pipefail
cd "$(dirname "$0")/.."

target=x86_64-pc-windows-gnu
scripts/apt-install.sh wine wine64 gcc-mingw-w64-x86-64-win32
toolchain="$(scripts/rust-for.sh "$target")"
work="$(mktemp -d)"
export PATH="$toolchain:$PATH" WINEPREFIX="$work/prefix" WINEPATH="$work" WINEDEBUG=-all WINEDLLOVERRIDES="mscoree,mshtml="
trap 'wineserver --kill || true; rm -rf "$work"' EXIT

# Rust's standard library takes its random numbers from a library that Wine 8 lacks.
x86_64-w64-mingw32-gcc -shared -o "$work/bcryptprimitives.dll" -x c - -ladvapi32 <<'C'
#include <windows.h>
#include <ntsecapi.h>
__declspec(dllexport) BOOL WINAPI ProcessPrng(PBYTE bytes, SIZE_T count) { return RtlGenRandom(bytes, count); }
C

# These tests run no model, so nothing is worth optimising.
unoptimised=()
while read -r package; do
  unoptimised+=(--config "profile.dev.package.$package.opt-level=0")
done < <(sed -n '/^\[profile.dev.package\]/,/^$/s/^\([a-z0-9_-]*\)\.opt-level.*/\1/p' Cargo.toml)

export CARGO_TARGET_X86_64_PC_WINDOWS_GNU_RUNNER=wine CARGO_PROFILE_DEV_DEBUG=false
tests=(cargo test --locked --target "$target" "${unoptimised[@]}" --lib)
# Wine 8 creates neither symbolic links nor Unix sockets.
"${tests[@]}" -p engram-platform --features async -- --skip a_folder_follows_no_link --skip a_socket_serves_any_path
"${tests[@]}" -p engram-embed -- tests::download::
echo "test-wine: NOT tested: symbolic links and the local socket"
echo "test-wine: unlike Windows, Wine truncates and locks a file that is opened to append; an architecture test covers that"
