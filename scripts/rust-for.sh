#!/usr/bin/env bash
# Usage: rust-for.sh TARGET
# Prints the bin directory of a Rust toolchain that can compile for TARGET; put it first in PATH. That is the current
# toolchain if it has the target or rustup can add it, else one from conda-forge.
set -euo pipefail

target="${1:?usage: rust-for.sh TARGET}"
root="$(cd "$(dirname "$0")/.." && pwd)"
oldest="$(sed -n 's/^rust-version = "\(.*\)"/\1/p' "$root/Cargo.toml")"
# Through `cd`, because a drive letter cannot be in PATH.
current="$(cd "$(rustc --print sysroot)" && pwd)"
cached="${XDG_CACHE_HOME:-$HOME/.cache}/engram/rust-$oldest-$target"

# Ends the script if the toolchain under the prefix $1 has the target.
offer() {
  if [[ -x $1/bin/rustc && -d $1/lib/rustlib/$target/lib ]]; then
    echo "$1/bin"
    exit
  fi
}

offer "$current"
offer "$cached"
rustup target add "$target" >/dev/null 2>&1 && offer "$current"

if command -v micromamba >/dev/null; then
  echo "rust-for: looking for Rust with $target on conda-forge" >&2
  micromamba create --yes --quiet --prefix "$cached" --override-channels -c conda-forge \
    "rust>=$oldest" "rust-std-$target>=$oldest" >&2 && offer "$cached"
fi

echo "rust-for: found no Rust $oldest or newer for $target. Install rustup, then run: rustup target add $target" >&2
exit 1
