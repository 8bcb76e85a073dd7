#!/usr/bin/env bash
# Installs Node, npm and the TypeScript compiler from Debian, if this machine lacks them.
set -euo pipefail

install="$(dirname "$0")/apt-install.sh"
command -v node >/dev/null || "$install" nodejs
command -v npm >/dev/null || "$install" npm
command -v tsc >/dev/null || "$install" node-typescript
