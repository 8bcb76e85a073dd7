#!/usr/bin/env bash
# Usage: test-console.sh ENGRAM_BINARY [PYTEST_ARGUMENT...]
# Runs the web console in Debian's Chromium against real nodes. Called by `make test-console` and `make bench-console`.
set -euo pipefail

binary="$(realpath "$1")"
shift
root="$(cd "$(dirname "$0")/.." && pwd)"
"$root/scripts/apt-install.sh" chromium chromium-driver python3-selenium python3-pytest fonts-inter fonts-dejavu-core

# The user's settings could point a test at a real cluster, or send its calls to a proxy.
for name in $(compgen -e); do
  [[ $name != ENGRAM_* && ${name,,} != *_proxy ]] || unset "$name"
done
export ENGRAM_BINARY="$binary" PYTHONPATH="$root/python/tests" PYTHONDONTWRITEBYTECODE=1
export SE_OFFLINE=true SE_AVOID_STATS=true PYTEST_DISABLE_PLUGIN_AUTOLOAD=1
cd "$root/tools/console/tests"
exec /usr/bin/python3 -m pytest -q -p no:cacheprovider "$@"
