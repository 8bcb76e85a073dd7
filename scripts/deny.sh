#!/usr/bin/env bash
# Checks the licences, versions and sources of all dependencies against deny.toml, and their
# security advisories where the advisory database can be reached. What is skipped is said.
set -euo pipefail
cd "$(dirname "$0")/.."

prefix="${XDG_CACHE_HOME:-$HOME/.cache}/engram/cargo-deny"
PATH="$PATH:$prefix/bin"
if ! cargo deny --version >/dev/null 2>&1; then
  echo "cargo-deny is missing: installing it into $prefix"
  # Compiled outside the checkout, so that the flags of this repository do not mix with it.
  micromamba create --yes --quiet --prefix "$prefix" --override-channels -c conda-forge cargo-deny 2>/dev/null ||
    (cd / && env -u CARGO_TARGET_DIR cargo install cargo-deny --locked --debug --quiet --root "$prefix")
fi

checks=(bans licenses sources)
if timeout 60s cargo deny --log-level off fetch db >/dev/null 2>&1; then
  checks+=(advisories)
else
  echo "SKIPPED advisories: their database cannot be reached from this machine"
fi
cargo deny --workspace --all-features check --hide-inclusion-graph "${checks[@]}"
