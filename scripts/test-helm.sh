#!/usr/bin/env bash
# Usage: test-helm.sh ENGRAM_BINARY [PYTEST_ARGUMENT...]
# Runs deploy/helm/tests in namespaces of their own, which needs root or sudo. Called by `make test-helm`.
set -euo pipefail

binary="$(realpath "$1")"
shift
cd "$(dirname "$0")/../deploy/helm/tests"
cache="${XDG_CACHE_HOME:-$HOME/.cache}/engram"

# need PROGRAM PACKAGE: takes the program from conda-forge if this machine lacks it.
need() {
  PATH="$PATH:$cache/$2/bin"
  command -v "$1" >/dev/null && return
  command -v micromamba >/dev/null || { echo "test-helm: install $1, or micromamba" >&2; exit 1; }
  micromamba create --yes --quiet --prefix "$cache/$2" -c conda-forge "$2"
}
need helm kubernetes-helm
need bwrap bubblewrap
PATH="$PATH:/usr/sbin:/sbin"
command -v ip >/dev/null || { echo "test-helm: install iproute2" >&2; exit 1; }

venv="$cache/helm-venv"
[[ -x "$venv/bin/pip" ]] || python3 -m venv "$venv"
"$venv/bin/pip" install --quiet --disable-pip-version-check 'kubernetes-validate==1.37.*' 'pytest==9.*'

as_root=()
[[ "$(id -u)" -eq 0 ]] || as_root=(sudo)
# The network has no way out, and every process ends with the test.
exec "${as_root[@]}" unshare --mount --net --pid --fork --kill-child --mount-proc \
  env -i PATH="$PATH" ENGRAM_BINARY="$binary" KUBECONFIG=/dev/null PYTHONDONTWRITEBYTECODE=1 \
  bash -c 'mount -t tmpfs tmpfs /run && "$@"; exit' - "$venv/bin/python" -m pytest -p no:cacheprovider "$@"
