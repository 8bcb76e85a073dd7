#!/usr/bin/env bash
# Usage: run.sh ENGRAM_BINARY PACKAGE_DIRECTORY
# The module under Node, its worker, and its page in Chromium, against nginx. Called by `make test-wasm`.
set -euo pipefail
binary="$(realpath "$1")"
files="$(mktemp -d)"
trap 'rm -rf "$files"' EXIT
cp "$2"/* "$files/"
cd "$(dirname "$0")"
../../scripts/apt-install.sh chromium chromium-driver python3-selenium python3-pytest

engram() { XDG_CACHE_HOME="$files/cache" "$binary" "$@" --local "$files/database" --deadline 5m >/dev/null; }
sample=../../tools/demo/assets/wordnet
engram space create words --dimension 384 --keywords
engram import words --memories $sample/memories.jsonl --embeddings $sample/embeddings.f16.npy --edges $sample/edges.jsonl
engram remember words --id '<b>markup</b>' '<img src=x> zzmarkup'
engram pack words "$files/words.pack"
cp -r ../../crates/node/pack "$files/source"
engram code index "$files/source" --space code --embedder none
engram pack code "$files/code.pack"

export ENGRAM_BINARY="$binary" SE_OFFLINE=true SE_AVOID_STATS=true PYTHONDONTWRITEBYTECODE=1 PYTEST_DISABLE_PLUGIN_AUTOLOAD=1
./serve.sh "$files" node --test module.test.mjs
PYTHONPATH=../../tools/console/tests:../../python/tests ./serve.sh "$files" /usr/bin/python3 -m pytest -q -p no:cacheprovider test_page.py
