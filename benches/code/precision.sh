#!/usr/bin/env bash
# Installs jedi, the TypeScript compiler and rust-analyzer into the cache directory, and runs precision.py with them.
set -euo pipefail

cache=${XDG_CACHE_HOME:-$HOME/.cache}/engram/code-precision
# jedi follows fixtures only if it finds pytest.
[ -x "$cache/venv/bin/pip" ] || python3 -m venv "$cache/venv"
"$cache/venv/bin/pip" install --quiet --disable-pip-version-check 'jedi==0.20.*' 'pytest==8.*'

if [ ! -d "$cache/tools" ]; then
  for program in micromamba node; do
    command -v "$program" >/dev/null || { echo "this check needs $program: install it, and run the check again" >&2; exit 2; }
  done
  micromamba create --quiet --yes --prefix "$cache/tools" --channel conda-forge --no-deps \
    typescript=5.9.3 rust=1.95.0 rust-src=1.95.0
fi

exec "$cache/venv/bin/python" -B "$(dirname "$0")/precision.py" --cache "$cache" --tools "$cache/tools" "$@"
