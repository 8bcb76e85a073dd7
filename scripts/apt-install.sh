#!/usr/bin/env bash
# Usage: apt-install.sh PACKAGE...
# Installs those of the Debian packages that are missing, as root or with sudo.
set -euo pipefail

if ! command -v apt-get >/dev/null; then
  echo "There is no apt-get here. Install these with your package manager: $*" >&2
  exit 1
fi
missing=()
for package in "$@"; do
  [[ "$(dpkg-query -W -f '${db:Status-Status}' "$package" 2>/dev/null)" == installed ]] || missing+=("$package")
done
((${#missing[@]} > 0)) || exit 0

echo "Installing through apt: ${missing[*]}" >&2
as_root=()
[[ "$(id -u)" -eq 0 ]] || as_root=(sudo)
apt() { "${as_root[@]}" env DEBIAN_FRONTEND=noninteractive apt-get -qq -o Dpkg::Use-Pty=0 "$@" >/dev/null; }
apt update
apt install -y --no-install-recommends "${missing[@]}"
