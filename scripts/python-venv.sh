#!/usr/bin/env bash
# Usage: python-venv.sh [REQUIREMENTS NAME]
# Prints the directory of a cached virtual environment that has those requirements, by default python/requirements-dev.txt.
set -euo pipefail

requirements="${1:-$(cd "$(dirname "$0")/.." && pwd)/python/requirements-dev.txt}"
venv="${XDG_CACHE_HOME:-$HOME/.cache}/engram/${2:-python}-venv"
if ! cmp -s "$requirements" "$venv/requirements.txt"; then
  echo "Installing Python packages into $venv" >&2
  python3 -m venv "$venv" >&2
  programs=bin
  [[ ! -d $venv/Scripts ]] || programs=Scripts
  "$venv/$programs/pip" install --quiet --disable-pip-version-check --no-compile -r "$requirements" >&2
  cp "$requirements" "$venv/requirements.txt"
fi
echo "$venv"
