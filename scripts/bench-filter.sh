#!/usr/bin/env bash
# Installs the peers of benches/filter into the cache directory, and runs it.
#
#   scripts/bench-filter.sh BINARIES [OPTION...]
#
# ENGRAM_DATA: directory that holds wordnet/. POSTGRES_BIN: directory with initdb and pg_ctl of a
# PostgreSQL that has pgvector 0.8 or later; without it, micromamba installs one from conda-forge.
set -euo pipefail
cd "$(dirname "$0")/.."
: "${ENGRAM_DATA:?set it to the directory that holds wordnet/}"

cache=${XDG_CACHE_HOME:-$HOME/.cache}/engram
venv=$cache/bench-filter-venv
[ -d "$venv" ] || python3 -m venv "$venv"
"$venv/bin/pip" install --quiet --disable-pip-version-check -r benches/filter/requirements.txt

postgres=${POSTGRES_BIN:-$cache/bench-filter-postgres/bin}
if [ ! -x "$postgres/initdb" ]; then
  if [ -n "${POSTGRES_BIN:-}" ] || ! command -v micromamba >/dev/null; then
    echo "PostgreSQL with pgvector is missing: set POSTGRES_BIN, or install micromamba" >&2
    exit 1
  fi
  micromamba create --yes --quiet --prefix "$(dirname "$postgres")" -c conda-forge postgresql pgvector
fi

binaries=$1
shift
exec "$venv/bin/python" -B benches/filter/main.py "$binaries" "$postgres" "$@"
