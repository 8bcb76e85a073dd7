#!/usr/bin/env bash
# Usage: run.sh ENGRAM_BINARY [OPTION...]
# A short read over Bolt beside the same over gRPC. Called by `make bench-bolt`.
set -euo pipefail

root="$(cd "$(dirname "$0")/../.." && pwd)"
venv="$("$root/scripts/python-venv.sh" "$root/benches/bolt/requirements.txt" bench-bolt)"
PYTHONPATH="$root/python/src" exec "$venv/bin/python" -B "$root/benches/bolt/short_reads.py" "$@"
