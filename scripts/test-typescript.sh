#!/usr/bin/env bash
# Usage: test-typescript.sh ENGRAM_BINARY [SUITE...]
# Installs the client's tarball into an empty project, and runs typescript/tests there, under Node and in Chromium.
# A suite is the name of a file, such as `faults`. Called by `make test-typescript`.
set -euo pipefail

binary="$(realpath "$1")"
shift
root="$(cd "$(dirname "$0")/.." && pwd)"
command -v chromium >/dev/null || "$root/scripts/apt-install.sh" chromium

work="$(mktemp -d)"
trap 'rm -rf "$work"' EXIT
tarball="$("$root/scripts/pack-typescript.sh" "$work")"
cp -r "$root/typescript/tests/." "$work"
cd "$work"
echo '{"private": true, "type": "module"}' >package.json
npm install --offline --no-audit --no-fund --no-update-notifier --loglevel=error --cache "$work/cache" "$tarball"
node guide.mjs "$root/docs/guides/typescript.md"
tsc

# The user's settings could point a test at a real cluster, or send its calls to a proxy.
for name in $(compgen -e); do
  [[ $name != ENGRAM_* && $name != OTEL_* && ${name,,} != *_proxy ]] || unset "$name"
done
export ENGRAM_BINARY="$binary" ENGRAM_ROOT="$root"
(($# > 0)) || set -- *.test.mjs
status=0
for suite in "$@"; do
  # One at a time: elections beside a busy machine measure the machine. `timeout` also ends a suite's nodes.
  timeout 300 node --test-reporter=spec "${suite%.test.mjs}.test.mjs" || status=1
done
exit $status
