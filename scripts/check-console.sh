#!/usr/bin/env bash
# Checks the JSDoc types of the web console.
set -euo pipefail
cd "$(dirname "$0")/.."

command -v node >/dev/null || scripts/apt-install.sh nodejs node-typescript
command -v tsc >/dev/null || scripts/apt-install.sh node-typescript
tsc --project tools/console
echo "tools/console: the types are consistent"
