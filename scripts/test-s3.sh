#!/usr/bin/env bash
# Runs a command beside a server that speaks S3's protocol, with the environment that leads there:
# moto, installed from PyPI into a directory of its own. Called by `make test-s3`.
set -euo pipefail

home="${XDG_CACHE_HOME:-$HOME/.cache}/engram/moto"
if [[ ! -x "$home/bin/moto_server" ]]; then
  python3 -m venv "$home"
  "$home/bin/pip" install --quiet 'moto[server,s3]==5.*'
fi

work="$(mktemp -d)"
trap 'kill "$server" 2>/dev/null || true; wait 2>/dev/null || true; rm -rf "$work"' EXIT
port="$(python3 -c 'import socket; s = socket.socket(); s.bind(("127.0.0.1", 0)); print(s.getsockname()[1])')"
"$home/bin/moto_server" --host 127.0.0.1 --port "$port" >"$work/log" 2>&1 &
server=$!

export AWS_ENDPOINT_URL="http://127.0.0.1:$port" AWS_ALLOW_HTTP=true AWS_REGION=us-east-1
# The user's own AWS settings must not redirect the tests.
unset AWS_PROFILE AWS_DEFAULT_PROFILE AWS_SESSION_TOKEN AWS_ENDPOINT_URL_S3
export AWS_CONFIG_FILE=/dev/null AWS_SHARED_CREDENTIALS_FILE=/dev/null AWS_EC2_METADATA_DISABLED=true
export AWS_ACCESS_KEY_ID=test AWS_SECRET_ACCESS_KEY=test ENGRAM_TEST_BUCKET=s3://engram-tests

# Ready when it has made the bucket.
for _ in $(seq 100); do
  if python3 - "$AWS_ENDPOINT_URL/engram-tests" 2>/dev/null <<'PYTHON'; then
import sys, urllib.request
urllib.request.urlopen(urllib.request.Request(sys.argv[1], method="PUT"), timeout=5)
PYTHON
    "$@"
    exit
  fi
  kill -0 "$server" 2>/dev/null || { cat "$work/log" >&2; exit 1; }
  sleep 0.2
done
echo "moto did not answer" >&2
cat "$work/log" >&2
exit 1
