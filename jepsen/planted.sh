#!/usr/bin/env bash
# Plants bugs in real nodes, one per run; the named checker must catch each. Called by `make jepsen-planted`.
#   planted.sh HARNESS PLANTED_BINARY OUTPUT_DIRECTORY
set -euo pipefail
harness=$1 binary=$2 output=$3
mkdir -p "$output"
missed=0

# catch BUG WORKLOAD NEMESIS [SECONDS [CHECKER]]
catch() {
  local bug=$1 workload=$2 nemesis=$3 seconds=${4:-25} checker=${5:-$2} printed
  printed="$("$harness" run --binary "$binary" --plant "$bug" --workload "$workload" --nemesis "$nemesis" \
    --time "$seconds" --output "$output/$bug")" || true
  if grep -E "^$checker +failed" <<<"$printed" | sed "s/^/caught $bug: /"; then return; fi
  printf 'MISSED %s:\n%s\n' "$bug" "$printed"
  missed=$((missed + 1))
}

# Without a bug the same binary must pass, or the failures below would prove nothing.
"$harness" run --binary "$binary" --nemesis lost-writes+partition-one --time 25 --output "$output/control" | tail -2

# Short, because after several power cuts this bug can leave the cluster unable to serve the final read.
catch ack-before-fsync set lost-writes 5
catch read-without-barrier register partition-one
catch expected-version-too-lax register none
catch session-token-ignored session partition-one
catch local-edge-not-synced edges lost-writes
catch split-seal-ignored set split 15
catch recall-without-filter recall none
catch watch-page-skips-a-command watch kill 10
catch merge-forgets-its-marks merge kill 10
catch commit-ignores-versions transactions none 10
catch commit-ignores-lookups transactions none 10
catch check-skipped transactions none 10
catch reader-unchecked bank none 10
catch cut-unconfirmed bank none 15
# Long, because only the death of a coordinator between two pieces shows it.
catch piece-aborted-after-commit large kill 300
catch scrub-result-ignored set corrupt 10 replicas

((missed == 0))
