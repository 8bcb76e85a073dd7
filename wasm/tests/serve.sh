#!/usr/bin/env bash
# Usage: serve.sh DIRECTORY COMMAND...
# Runs a command while nginx serves a directory on loopback, at the URL in ENGRAM_FILES_URL. Below /single/ it takes one range
# for each request, as object stores do, and below /whole/ none.
set -euo pipefail
root="$(realpath "$1")"
shift

prefix="${XDG_CACHE_HOME:-$HOME/.cache}/engram/nginx"
if [[ ! -x $prefix/usr/sbin/nginx ]]; then
  # Unpacked and not installed, because the package would start a service on port 80.
  mkdir -p "$prefix"
  (cd "$prefix" && apt-get download -qq nginx && dpkg-deb --extract nginx_*.deb .)
fi

scratch="$(mktemp -d)"
trap '[[ ! -s $scratch/pid ]] || kill "$(cat "$scratch/pid")"; rm -rf "$scratch"' EXIT
port="$(python3 -c 'import socket; print(socket.create_server(("127.0.0.1", 0)).getsockname()[1])')"
cat >"$scratch/nginx.conf" <<END
master_process off;
pid pid;
events {}
http {
  access_log off;
  $(printf '%s_temp_path .; ' client_body proxy fastcgi uwsgi scgi)
  types { text/html html; text/javascript js; application/wasm wasm; }
  server {
    listen 127.0.0.1:$port;
    root "$root";
    location /single/ { alias "$root/"; max_ranges 1; }
    location /whole/ { alias "$root/"; max_ranges 0; }
  }
}
END
"$prefix/usr/sbin/nginx" -p "$scratch" -c nginx.conf -e error.log
ENGRAM_FILES="$root" ENGRAM_FILES_URL="http://127.0.0.1:$port" no_proxy=127.0.0.1 "$@"
