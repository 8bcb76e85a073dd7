#!/usr/bin/env bash
# Checks the JSDoc types of the web console and of the JavaScript module.
set -euo pipefail
cd "$(dirname "$0")/.."

command -v node >/dev/null || scripts/apt-install.sh nodejs node-typescript
command -v tsc >/dev/null || scripts/apt-install.sh node-typescript
tsc --project tools/console
tsc --project wasm
echo "tools/console, wasm: the types are consistent"
