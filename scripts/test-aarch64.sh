#!/usr/bin/env bash
# Usage: test-aarch64.sh DIST_DIRECTORY
# On x86-64: the binaries of both Linux archives take turns on one directory, that of aarch64 under qemu-user, and must
# report the same digests. QEMU_LD_PREFIX names another root with aarch64's glibc. Called by `make test-aarch64`.
set -euo pipefail

root="$(cd "$(dirname "$0")/.." && pwd)"
dist="$(cd "$1" && pwd)"
version="$(sed -n 's/^version = "\(.*\)"/\1/p' "$root/Cargo.toml")"
"$root/scripts/apt-install.sh" qemu-user libc6-arm64-cross jq
work="$(mktemp -d)"
trap 'rm -rf "$work"' EXIT
cd "$work"

# The user's settings could point the commands at a real cluster. Those of the model's cache stay.
for name in $(compgen -e); do
  [[ $name != ENGRAM_* || $name == ENGRAM_MODEL_* ]] || unset "$name"
done
for machine in x86_64 aarch64; do
  tar -xzf "$dist/engram-$version-$machine-linux.tar.gz"
done
export QEMU_LD_PREFIX="${QEMU_LD_PREFIX:-/usr/aarch64-linux-gnu}"
x86_64() { "engram-$version-x86_64-linux/engram" "$@" --local memory; }
# The oldest kind of processor is also the quickest to emulate. The path keeps the loader to its own glibc.
aarch64() {
  qemu-aarch64 -cpu cortex-a53 -E "LD_LIBRARY_PATH=$QEMU_LD_PREFIX/lib" \
    "engram-$version-aarch64-linux/engram" "$@" --local memory --deadline 10m
}

compare() {
  for machine in x86_64 aarch64; do
    "$machine" verify notes --deep --output json |
      jq -ce '.partitions[].replicas[] | {memory_digest, edge_digest, topology_digest}' >"$machine.json"
  done
  diff x86_64.json aarch64.json
  echo "Equal after $1: $(cat aarch64.json)"
}

finds() {
  "$1" search notes "$2" --limit 1 | tee found
  grep -q "$3" found
}

echo "The kettle is on the top shelf." >kitchen.txt
echo "The train to Oslo leaves at nine." >travel.txt
x86_64 add notes kitchen.txt "$root/docs/tutorials"
compare "x86-64 wrote"
finds aarch64 "Where is the teapot?" kettle
aarch64 add notes travel.txt
compare "aarch64 wrote"
finds x86_64 "When does the railway depart?" Oslo
