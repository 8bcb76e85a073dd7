#!/usr/bin/env bash
# Checks the JSDoc types of the web console.
set -euo pipefail
cd "$(dirname "$0")/.."

if ! command -v tsc >/dev/null; then
  # Debian's nodejs conflicts with that of other sources.
  if command -v node >/dev/null; then
    scripts/apt-install.sh node-typescript
  else
    scripts/apt-install.sh node-typescript nodejs
  fi
fi
tsc --project engram-node/console
echo "engram-node/console: the types are consistent"
