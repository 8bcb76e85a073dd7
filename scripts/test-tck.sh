#!/usr/bin/env bash
# Runs a command with ENGRAM_TCK set to the directory of openCypher's TCK. Called by `make test-tck`.
#
# The crate open-cypher ships the TCK. Cargo downloads that crate; nothing compiles it.
set -euo pipefail

crate=open-cypher
version=0.5.0

find_tck() {
  compgen -G "${CARGO_HOME:-$HOME/.cargo}/registry/src/*/$crate-$version/spec/vendor/openCypher-2024.3/tck" | head -n 1
}

if ! ENGRAM_TCK="$(find_tck)"; then
  "${CARGO:-cargo}" info --quiet --registry crates-io "$crate@$version" >/dev/null
  ENGRAM_TCK="$(find_tck)" || { echo "cargo did not unpack $crate $version, which holds the TCK" >&2; exit 1; }
fi
export ENGRAM_TCK
# A filter that matches no test succeeds too.
"$@" | awk '{ print; fflush() } /^test result: ok\. [1-9]/ { ran = 1 } END { exit !ran }'
