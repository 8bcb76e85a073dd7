#!/usr/bin/env bash
# Usage: run.sh RELEASE_DIRECTORY PACKAGE_DIRECTORY PACK
set -euo pipefail
pack="$(realpath "${3:?name a file that engram pack wrote: make bench-pack PACK=FILE}")"
here="$(dirname "$0")"
exec "$here/../../wasm/tests/serve.sh" "$(dirname "$pack")" node "$here/measure.mjs" "$1" "$2" "$pack"
