#!/usr/bin/env bash
# Usage: run-checks.sh COMMAND...
# Runs every command, also after one has failed, and ends with a summary: the time of each, and every check that
# could not run on this machine. Such a check prints a line that begins with "SKIPPED ".
set -uo pipefail

work="$(mktemp -d)"
trap 'rm -rf "$work"' EXIT
TIMEFORMAT='%0R %0U %0S'
failed=()
for command in "$@"; do
  printf '\n==> %s (%d s)\n' "$command" "$SECONDS"
  result=ok
  if ! { time bash -c "$command" 2>&1 | tee -a "$work/output"; } 2>"$work/time"; then
    result=FAILED
    failed+=("$command")
  fi
  read -r elapsed user system <"$work/time"
  printf '%-7s %5d s %6d s  %s\n' "$result" "$elapsed" "$((user + system))" "$command" >>"$work/summary"
done

printf '\n==> Summary (%d s)\n%-7s %7s %8s\n' "$SECONDS" "" time CPU
cat "$work/summary"
mapfile -t skipped < <(grep -a '^SKIPPED ' "$work/output" | sort -u)
((${#skipped[@]} == 0)) || printf '%s\n' "${skipped[@]}"
if ((${#failed[@]} > 0)); then
  printf 'FAILED: %s\n' "${failed[@]}"
  exit 1
fi
if ((${#skipped[@]} > 0)); then
  echo "Passed, but ${#skipped[@]} check(s) could not run on this machine; they are named above."
else
  echo "Passed, with nothing skipped."
fi
