#!/usr/bin/env bash
# Usage: run-checks.sh COMMAND... [--beside COMMAND...]
# Runs every command, also after one has failed, and ends with a summary: the time of each, and every check that
# could not run on this machine. Such a check prints a line that begins with "SKIPPED ".
# The commands after --beside run during the last one before it, and get only the processor time that it leaves.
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

count=$# main=() priority=(env)
while (($# > 0)) && [[ $1 != --beside ]]; do
  main+=("$1")
  shift
done
if (($# == 0)); then
  run main "${main[@]}"
else
  shift
  count=$((count - 1)) last=$((${#main[@]} - 1))
  run main "${main[@]:0:last}"
  (
    priority=(nice -n 19)
    ! chrt --idle 0 true 2>/dev/null || priority=(chrt --idle 0)
    run beside "$@"
  ) >"$work/beside.log" &
  run main "${main[last]}"
  wait
  cat "$work/beside.log"
fi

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
