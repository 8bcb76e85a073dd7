#!/usr/bin/env bash
# Installs the baseline of the sync benchmark into the cache directory, and runs the benchmark.
#
#   scripts/bench-sync.sh BINARIES [PART...] [OPTION...]
#
# POSTGRES_BIN: see postgres-bin.sh.
set -euo pipefail
cd "$(dirname "$0")/.."

venv=${XDG_CACHE_HOME:-$HOME/.cache}/engram/bench-sync-venv
[ -d "$venv" ] || python3 -m venv "$venv"
"$venv/bin/pip" install --quiet --disable-pip-version-check -r benches/sync/requirements.txt
POSTGRES_BIN=$(scripts/postgres-bin.sh)

binaries=$1
shift
export POSTGRES_BIN PYTHONPATH=benches/filter
exec "$binaries/device_sync" --binary "$binaries/engram" --python "$venv/bin/python" "$@"
