#!/usr/bin/env bash
# Usage: dist.sh ENGRAM_BINARY OUTPUT_DIRECTORY
# Builds the Python client's wheel, the server's wheel, and an archive of the stripped binary.
# The binary must have been built on this machine's system. Called by `make dist`.
set -euo pipefail

root="$(cd "$(dirname "$0")/.." && pwd)"
venv="$("$root/scripts/python-venv.sh")"
version="$("$1" --version)"
version="${version#engram }"
if ! grep -qxF "version = \"$version\"" "$root/python/server/pyproject.toml"; then
  echo "$1 has version $version, and python/server/pyproject.toml has another" >&2
  exit 1
fi

work="$(mktemp -d)"
trap 'rm -rf "$work"' EXIT
name="engram-$version-$(uname -m)-$(uname -s | tr '[:upper:]' '[:lower:]')"
mkdir -p "$2" "$work/$name" "$work/out"
strip -o "$work/$name/engram" "$1"
"$root/scripts/copy-licences.sh" "$work/$name"
tar -C "$work" -czf "$work/out/$name.tar.gz" "$name"

for project in python python/server; do
  ENGRAM_BINARY="$work/$name/engram" "$venv/bin/python" -m build --quiet --wheel --no-isolation \
    --outdir "$work/out" "$root/$project"
done
for file in "$work/out"/*; do
  mv "$file" "$2/"
  echo "$2/${file##*/}"
done
