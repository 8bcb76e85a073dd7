#!/usr/bin/env bash
# Installs onnxruntime into the cache directory, and runs a script of this directory with it.
#
#   benches/embed/run.sh SCRIPT [ARGUMENT...]
set -euo pipefail
here=$(dirname "$0")

venv=${XDG_CACHE_HOME:-$HOME/.cache}/engram/bench-embed-venv
[ -x "$venv/bin/pip" ] || python3 -m venv "$venv"
"$venv/bin/pip" install --quiet --disable-pip-version-check -r "$here/requirements.txt"

script=$1
shift
exec "$venv/bin/python" -B "$here/$script" "$@"
