#!/usr/bin/env bash
# Usage: run-checks.sh COMMAND [--beside COMMAND]... [COMMAND [--beside COMMAND]...]...
# Runs every command, also after one has failed, and ends with a summary: the time of each, and every check that
# could not run on this machine. Such a check prints a line that begins with "SKIPPED ".
# Commands with --beside run in turn during the plain one before them, and get only the processor time that it leaves.
set -uo pipefail

work="$(mktemp -d)"
trap 'rm -rf "$work"' EXIT
TIMEFORMAT='%0R %0U %0S'

# run LANE COMMAND...
run() {
  local lane=$1 command result elapsed user system
  shift
  for command in "$@"; do
    printf '\n==> %s (%d s)\n' "$command" "$SECONDS"
    result=ok
    { time "${priority[@]}" bash -c "$command" 2>&1 | tee -a "$work/$lane.output"; } 2>"$work/$lane.time" || result=FAILED
    read -r elapsed user system <"$work/$lane.time"
    printf '%-7s %5d s %6d s  %s\n' "$result" "$elapsed" "$((user + system))" "$command" >>"$work/summary"
  done
}

count=0 priority=(env)
while (($# > 0)); do
  main=$1 beside=()
  shift
  while [[ ${1:-} == --beside ]]; do
    beside+=("$2")
    shift 2
  done
  count=$((count + 1 + ${#beside[@]}))
  (
    ((${#beside[@]} > 0)) || exit 0
    priority=(nice -n 19)
    ! chrt --idle 0 true 2>/dev/null || priority=(chrt --idle 0)
    run beside "${beside[@]}"
  ) >"$work/beside.log" &
  # In a subshell, or its processor time would include that of the other lane.
  (run main "$main")
  wait
  cat "$work/beside.log"
done

printf '\n==> Summary (%d s)\n%-7s %7s %8s\n' "$SECONDS" "" time CPU
cat "$work/summary"
mapfile -t skipped < <(cat "$work"/*.output | grep -a '^SKIPPED ' | sort -u)
((${#skipped[@]} == 0)) || printf '%s\n' "${skipped[@]}"
passed=$(grep -c '^ok ' "$work/summary")
if ((passed != count)); then
  echo "FAILED: $((count - passed)) of $count checks."
  exit 1
fi
if ((${#skipped[@]} > 0)); then
  echo "Passed, but ${#skipped[@]} check(s) could not run on this machine; they are named above."
else
  echo "Passed, with nothing skipped."
fi
