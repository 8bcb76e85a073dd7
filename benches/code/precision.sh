#!/usr/bin/env bash
# Installs jedi into the cache directory, and runs precision.py with it.
set -euo pipefail

venv=${XDG_CACHE_HOME:-$HOME/.cache}/engram/code-precision-venv
[ -x "$venv/bin/pip" ] || python3 -m venv "$venv"
"$venv/bin/pip" install --quiet --disable-pip-version-check 'jedi==0.20.*'

exec "$venv/bin/python" -B "$(dirname "$0")/precision.py" "$@"
