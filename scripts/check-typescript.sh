#!/usr/bin/env bash
# Usage: check-typescript.sh [--write]
# Checks the TypeScript client: its generated types, tsc, and Biome's lints and formatting. --write applies Biome's fixes.
set -euo pipefail
cd "$(dirname "$0")/../typescript"
../scripts/typescript-tools.sh

version=2.4.10
prefix="${XDG_CACHE_HOME:-$HOME/.cache}/engram/biome-$version"
biome="$prefix/bin/biome"
if [ ! -x "$biome" ]; then
  micromamba create --yes --quiet --prefix "$prefix" --override-channels -c conda-forge "biome=$version" 2>/dev/null ||
    npm install --global --prefix "$prefix" --no-fund --fetch-retries=0 --loglevel=error "@biomejs/biome@$version" || true
fi
if [ -x "$biome" ]; then
  "$biome" check --error-on-warnings --colors=off "$@" .
else
  echo "SKIPPED the lints of the TypeScript client: neither micromamba nor npm could install Biome"
fi
tsc --noEmit
node generate.mjs --check
echo "typescript: the types are consistent and current"
