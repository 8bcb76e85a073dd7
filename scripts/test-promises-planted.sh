#!/usr/bin/env bash
# Plants bugs in the nodes of the model test, one per run; each must break the named promise.
# Called by `make test-promises-planted`.
#   test-promises-planted.sh PLANTED_BINARY TEST_COMMAND...
set -euo pipefail
binary=$(realpath "$1")
shift
test_command=("$@")
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
missed=0

# catch BUG PROMISE
catch() {
  local bug=$1 promise=$2 printed
  # The harness starts nodes without the variables of its own environment.
  printf '#!/usr/bin/env bash\nENGRAM_PLANTED_BUG=%q exec %q "$@"\n' "$bug" "$binary" >"$scratch/engram"
  chmod +x "$scratch/engram"
  # The test ends with the first batch that fails.
  printed="$(ENGRAM_PROMISES_BINARY="$scratch/engram" ENGRAM_PROMISES_SEQUENCES=160 "${test_command[@]}" 2>&1)" || true
  if grep -m1 -E "seed [0-9]+ failed: ($promise):" <<<"$printed" | sed "s/^/caught $bug: /"; then return; fi
  printf 'MISSED %s:\n%s\n' "$bug" "$printed"
  missed=$((missed + 1))
}

# Without a bug the same binary must pass, or the failures below would prove nothing.
ENGRAM_PROMISES_BINARY="$binary" ENGRAM_PROMISES_SEQUENCES=32 "${test_command[@]}"

catch purge-leaves-files files
catch received-purge-keeps-chunks purge
catch replacement-restores-associations removal
catch sync-trusts-restored-hub 'memory|evidence|sync|purge'

((missed == 0))
