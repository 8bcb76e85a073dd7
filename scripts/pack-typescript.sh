#!/usr/bin/env bash
# Usage: pack-typescript.sh DIRECTORY
# Builds the tarball of the TypeScript client in that directory, and prints its path. Called by `make typescript`.
set -euo pipefail

mkdir -p "$1"
output="$(realpath "$1")"
cd "$(dirname "$0")/.."
scripts/typescript-tools.sh

# Built in a copy, so that the checkout stays as it is.
work="$(mktemp -d)"
trap 'rm -rf "$work"' EXIT
cp -r LICENSE typescript "$work"
cd "$work/typescript"
npm pack --offline --no-update-notifier --loglevel=error --pack-destination "$output" >"$work/log" || {
  cat "$work/log" >&2
  exit 1
}
echo "$output/$(tail -n 1 "$work/log")"
