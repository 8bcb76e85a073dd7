#!/usr/bin/env bash
# Installs the peers of benches/filter into the cache directory, and runs it.
#
#   scripts/bench-filter.sh BINARIES [OPTION...]
#
# ENGRAM_DATA: directory that holds wordnet/. POSTGRES_BIN: see postgres-bin.sh.
set -euo pipefail
cd "$(dirname "$0")/.."
: "${ENGRAM_DATA:?set it to the directory that holds wordnet/}"

cache=${XDG_CACHE_HOME:-$HOME/.cache}/engram
venv=$cache/bench-filter-venv
[ -d "$venv" ] || python3 -m venv "$venv"
"$venv/bin/pip" install --quiet --disable-pip-version-check -r benches/filter/requirements.txt

postgres=$(scripts/postgres-bin.sh)

binaries=$1
shift
exec "$venv/bin/python" -B benches/filter/main.py "$binaries" "$postgres" "$@"
