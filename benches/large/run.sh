#!/usr/bin/env bash
# Usage: run.sh large|spaces ENGRAM_BINARY [OPTION...]
# Called by `make bench-large` and `make bench-spaces`. ENGRAM_DATA: directory that holds wordnet/.
set -euo pipefail
: "${ENGRAM_DATA:?set it to the directory that holds wordnet/}"

root="$(cd "$(dirname "$0")/../.." && pwd)"
venv=${XDG_CACHE_HOME:-$HOME/.cache}/engram/bench-filter-venv
[ -d "$venv" ] || python3 -m venv "$venv"
"$venv/bin/pip" install --quiet --disable-pip-version-check -r "$root/benches/filter/requirements.txt"
PYTHONPATH="$root/python/src:$root/benches/filter" exec "$venv/bin/python" -B "$root/benches/large/$1.py" "${@:2}"
