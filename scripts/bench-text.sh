#!/usr/bin/env bash
# Installs the packages of benches/quality into the cache directory, and runs one of its programs.
#
#   scripts/bench-text.sh quality|speed BINARIES [OPTION...]
#
# ENGRAM_DATA: directory that holds retrieval/, conversations/ and wordnet/.
set -euo pipefail
cd "$(dirname "$0")/.."
: "${ENGRAM_DATA:?set it to the directory that holds retrieval/, conversations/ and wordnet/}"

venv=${XDG_CACHE_HOME:-$HOME/.cache}/engram/bench-text-venv
[ -d "$venv" ] || python3 -m venv "$venv"
"$venv/bin/pip" install --quiet --disable-pip-version-check -r benches/quality/requirements.txt

program=$1
shift
exec "$venv/bin/python" -B "benches/quality/$program.py" "$@"
