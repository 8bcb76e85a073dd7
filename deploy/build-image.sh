#!/usr/bin/env bash
# Builds the container image engram:TAG from a binary.
#
#   deploy/build-image.sh --binary target/release/engram [--tag latest]
#
# BASE chooses the base image. When it is not set and Debian's slim image cannot be had, an
# equivalent one is made from Debian's packages (deploy/make-base.sh).
set -euo pipefail
here="$(cd "$(dirname "$0")" && pwd)"

binary="" tag=latest
while [[ $# -gt 0 ]]; do
  case "$1" in
    --binary) binary="$2" ;;
    --tag) tag="$2" ;;
    *) echo "build-image: unknown option $1" >&2; exit 2 ;;
  esac
  shift 2
done
[[ -x "$binary" ]] || { echo "build-image: --binary is not an executable file: '$binary'" >&2; exit 2; }
docker version >/dev/null 2>&1 || { echo "build-image: cannot reach the Docker engine" >&2; exit 1; }

base="${BASE:-debian:bookworm-slim}"
if ! docker image inspect "$base" >/dev/null 2>&1 && ! timeout 120s docker pull -q "$base" 2>/dev/null; then
  [[ -z "${BASE:-}" ]] || { echo "build-image: cannot pull the base image $base" >&2; exit 1; }
  echo "build-image: $base cannot be pulled here: making an equivalent base"
  base=engram-base:bookworm
  "$here/make-base.sh" "$base"
fi

context="$(mktemp -d)"
trap 'rm -rf "$context"' EXIT
install -m 0755 "$here/healthcheck.sh" "$context/healthcheck.sh"
"$here/../scripts/copy-licences.sh" "$context/licences"
# Line tables of a development build would be most of the image.
strip --strip-debug -o "$context/engram" "$binary"
chmod 0755 "$context/engram"
image="$(docker build -q --build-arg "BASE=$base" -f "$here/Dockerfile" "$context")"
# Tagged only once it runs, so that a working image keeps its name.
if ! docker run --rm --network none "$image" --version >/dev/null; then
  docker rmi "$image" >/dev/null || true
  echo "build-image: the binary does not start on $base. Name a base that is as new as the system" \
    "that built it, such as BASE=debian:trixie-slim or BASE=ubuntu:24.04" >&2
  exit 1
fi
docker tag "$image" "engram:$tag"
echo "build-image: made engram:$tag on $base"
