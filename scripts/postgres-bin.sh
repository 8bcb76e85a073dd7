#!/usr/bin/env bash
# Prints the directory with initdb and pg_ctl of a PostgreSQL that has pgvector 0.8 or later.
# POSTGRES_BIN names it; without that, micromamba installs one from conda-forge into the cache directory.
set -euo pipefail

cache=${XDG_CACHE_HOME:-$HOME/.cache}/engram
postgres=${POSTGRES_BIN:-$cache/bench-filter-postgres/bin}
if [ ! -x "$postgres/initdb" ]; then
  if [ -n "${POSTGRES_BIN:-}" ] || ! command -v micromamba >/dev/null; then
    echo "PostgreSQL with pgvector is missing: set POSTGRES_BIN, or install micromamba" >&2
    exit 1
  fi
  micromamba create --yes --quiet --prefix "$(dirname "$postgres")" -c conda-forge postgresql pgvector >&2
fi

echo "$postgres"
