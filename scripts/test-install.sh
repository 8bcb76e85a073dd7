#!/usr/bin/env bash
# Installs the committed state of this checkout as a user would, with `cargo install --git`, and adds and searches a
# text with the result. Called by `make test-install`. Arguments go to cargo.
set -euo pipefail

root="$(cd "$(dirname "$0")/.." && pwd)"
work="$(mktemp -d)"
trap 'rm -rf "$work"' EXIT
# Outside the checkout, whose cargo settings a user does not have. Compiled libraries are kept for the next run.
target="$(realpath -m "${CARGO_TARGET_DIR:-$root/target}")/install"
cd "$work"
"${CARGO:-cargo}" install --locked --git "file://$root" --rev "$(git -C "$root" rev-parse HEAD)" \
  --root "$work" --target-dir "$target" "$@" engram-node

# The linker keeps this function only if RocksDB calls it for its checksums (engram-node/build.rs).
if [[ $(uname -s) == Linux && $(nm bin/engram | grep -c '__wrap_.*crc32c') == 0 ]]; then
  echo "test-install: RocksDB's checksums do not use the processor's CRC instructions" >&2
  exit 1
fi

# The user's settings could point the commands at a real cluster. Those of the model's cache stay.
for name in $(compgen -e); do
  [[ $name != ENGRAM_* || $name == ENGRAM_MODEL_* ]] || unset "$name"
done
echo "The kettle is on the top shelf." >kitchen.txt
echo "The train to Oslo leaves at nine." >travel.txt
bin/engram add notes kitchen.txt travel.txt --local memory
bin/engram search notes "When does the railway depart?" --limit 1 --local memory | tee found
grep -q Oslo found

# Cargo has moved the binary out of the target directory. `make test-all` runs further tests on it.
install bin/engram "$target/engram"
