#!/usr/bin/env bash
# Usage: test-http.sh ENGRAM_BINARY [SCHEMATHESIS_OPTION...]
# Starts a node on loopback and tests it against its own OpenAPI document with schemathesis, which is
# installed from PyPI into a directory of its own. Called by `make test-http`.
set -euo pipefail

engram="$(realpath "$1")"
shift
scripts="$(cd "$(dirname "$0")" && pwd)"
home="${XDG_CACHE_HOME:-$HOME/.cache}/engram/schemathesis"
if [[ ! -x "$home/bin/schemathesis" ]]; then
  python3 -m venv "$home"
  "$home/bin/pip" install --quiet 'schemathesis==4.32.*'
fi

work="$(mktemp -d)"
trap 'kill "${node:-}" 2>/dev/null || true; wait 2>/dev/null || true; rm -rf "$work"' EXIT
cd "$work"
# Without the user's ENGRAM_* variables, which could make the node join a real cluster.
env -i "$engram" start --data-dir data \
  --listen 127.0.0.1:0 --peer-listen 127.0.0.1:0 --http-listen 127.0.0.1:0 2>log &
node=$!
for _ in $(seq 300); do
  [[ ! -s data/addresses.json ]] || break
  kill -0 "$node" 2>/dev/null || { cat log >&2; exit 1; }
  sleep 0.1
done
address="$(python3 -c 'import json; print(json.load(open("data/addresses.json"))["client"])')"
env -i "$engram" space create fuzz --dimension 2 --partitions 2 --replicas 1 --endpoint "$address" >/dev/null

export NO_PROXY='*' no_proxy='*' SCHEMATHESIS_TELEMETRY=false PYTHONDONTWRITEBYTECODE=1
export PYTHONPATH="$scripts" SCHEMATHESIS_HOOKS=schemathesis_hooks
"$home/bin/schemathesis" --config-file "$scripts/schemathesis.toml" run "http://$address/openapi.json" "$@"
kill -0 "$node" 2>/dev/null || { cat log >&2; exit 1; }
