#!/usr/bin/env bash
# Prints the names of the tests that need something of the machine, and that this machine can run.
#
# Rust's test harness cannot skip a test while it runs, so these tests are marked #[ignore] and fail
# without what they need. `make test` runs the ones printed here; the others stay reported as skipped.
set -euo pipefail

may_mount() {
  local directory status=0
  directory="$(mktemp -d)"
  mount -t tmpfs -o size=1m tmpfs "$directory" 2>/dev/null && umount "$directory" || status=1
  rmdir "$directory"
  return "$status"
}

installed() { command -v "$1" >/dev/null; }

# offer TEST NEED CHECK...
offer() {
  local name=$1 need=$2
  shift 2
  if "$@"; then echo "$name"; else echo "SKIPPED $name: it needs $need" >&2; fi
}

offer a_full_disk_of_one_node_loses_nothing "the right to mount a file system" may_mount
offer a_node_whose_disk_stays_full_is_replaced "the right to mount a file system" may_mount
offer a_disk_that_another_program_fills_is_survived "the right to mount a file system" may_mount
offer a_disk_that_the_node_fills_is_freed_by_a_drop "the right to mount a file system" may_mount
offer forgets_into_history_leave_room_for_a_drop "the right to mount a file system" may_mount
offer a_compaction_that_cannot_fit_is_not_begun "the right to mount a file system" may_mount
offer every_node_knows_whose_disk_is_full "the right to mount a file system" may_mount
offer a_browser_shows_the_report_of_a_violation "chromium" installed chromium
offer text2cypher_queries_parse_and_pass_the_checks "ENGRAM_DATA" test -d "${ENGRAM_DATA:-}/cypher/text2cypher"
offer snb_cases_have_their_expected_rows "ENGRAM_DATA" test -d "${ENGRAM_DATA:-}/cypher/snb"
offer lsqb_queries_have_their_expected_counts "ENGRAM_DATA" test -d "${ENGRAM_DATA:-}/cypher/lsqb"
