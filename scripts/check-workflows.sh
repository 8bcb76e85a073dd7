#!/usr/bin/env bash
# Checks the workflows of GitHub Actions, and the shell commands in them.
set -euo pipefail
cd "$(dirname "$0")/.."

prefix="${XDG_CACHE_HOME:-$HOME/.cache}/engram/actionlint"
export PATH="$PATH:$prefix/bin"
if ! command -v actionlint >/dev/null; then
  if ! command -v micromamba >/dev/null; then
    echo "SKIPPED check-workflows: it needs actionlint or micromamba"
    exit 0
  fi
  micromamba create --yes --quiet --prefix "$prefix" --override-channels -c conda-forge actionlint shellcheck
fi
actionlint .github/workflows/*.yml
