#!/usr/bin/env bash
# Usage: test-monitoring.sh ENGRAM_BINARY [PYTEST_OPTION...]
# Tests metrics, alerts, the dashboard and traces with a real Prometheus. Called by `make test-monitoring`.
set -euo pipefail

engram="$(realpath "$1")"
shift
cache="${XDG_CACHE_HOME:-$HOME/.cache}/engram/monitoring"
PATH="$PATH:$cache/usr/bin"
if ! command -v prometheus >/dev/null || ! command -v promtool >/dev/null; then
  # Unpacked, because installing the package would start a service.
  mkdir -p "$cache"
  (cd "$cache" && apt-get download -qq prometheus && dpkg -x prometheus_*.deb . && rm prometheus_*.deb) || {
    echo "Prometheus is missing: run apt-get update, or put prometheus and promtool on the PATH" >&2
    exit 1
  }
fi
if [[ ! -x "$cache/venv/bin/pytest" ]]; then
  python3 -m venv "$cache/venv"
  "$cache/venv/bin/pip" install --quiet --disable-pip-version-check 'pytest==9.*' 'grpcio==1.*' 'opentelemetry-proto==1.*'
fi

export ENGRAM_BINARY="$engram" NO_PROXY='*' no_proxy='*' PYTHONDONTWRITEBYTECODE=1
exec "$cache/venv/bin/pytest" -p no:cacheprovider "$(dirname "$0")/monitoring" "$@"
