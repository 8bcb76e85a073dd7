#!/usr/bin/env bash
# Usage: run.sh ENGRAM_BINARY [OPTION...]
# The Python client beside a bare generated stub and the command line. Called by `make bench-python`.
set -euo pipefail

root="$(cd "$(dirname "$0")/../.." && pwd)"
PYTHONPATH="$root/python/src" exec "$("$root/scripts/python-venv.sh")/bin/python" "$root/benches/python/overhead.py" "$@"
