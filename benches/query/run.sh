#!/usr/bin/env bash
# Usage: run.sh ENGRAM_BINARY [answers|reads|writes|indexes|algorithms]... [OPTION...]
# Called by `make bench-query` and `make test-query`. ENGRAM_DATA: directory that holds cypher/ and graphs/.
set -euo pipefail

root="$(cd "$(dirname "$0")/../.." && pwd)"
venv=${XDG_CACHE_HOME:-$HOME/.cache}/engram/bench-query-venv
[ -d "$venv" ] || python3 -m venv "$venv"
"$venv/bin/pip" install --quiet --disable-pip-version-check -r "$root/benches/query/requirements.txt"

# Engram's algorithms use one thread, and idle OpenMP threads would add to igraph's processor time.
export OMP_NUM_THREADS=1 OPENBLAS_NUM_THREADS=1
PYTHONPATH="$root/python/src:$root/benches" exec "$venv/bin/python" -B -m query "$@"
