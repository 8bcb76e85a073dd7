#!/usr/bin/env bash
# Usage: test-clients.sh ENGRAM_BINARY [--short] [SUITE...] [-- PYTEST_ARGUMENT...]
# Runs Neo4j's clients against real nodes. Called by `make test-clients`, and with --short by `make test`.
# Each file crates/node/bolt/tests/DIRECTORY/requirements[-VERSION].txt is a suite, named DIRECTORY[-VERSION]: the tests of that
# directory in an environment of their own. --short runs the tests that are marked `short`, of the suites in `short` below.
# With TEST_LAYOUT=cluster, the shared databases have four partitions on three nodes.
set -euo pipefail

binary="$(realpath "$1")"
shift
root="$(cd "$(dirname "$0")/.." && pwd)"
cd "$root/crates/node/bolt/tests"
short=(driver-6)

suites=() selection=()
if [[ ${1:-} == --short ]]; then
  suites=("${short[@]}") selection=(-m short)
  shift
fi
while (($# > 0)) && [[ $1 != -* ]]; do
  suites+=("$1")
  shift
done
[[ ${1:-} != -- ]] || shift
if ((${#suites[@]} == 0)); then
  for file in */requirements*.txt; do
    file=${file%.txt}
    suites+=("${file/\/requirements/}")
  done
fi

# The user's settings could point a test at a real database.
for name in $(compgen -e); do
  [[ $name != ENGRAM_* && $name != NEO4J_* ]] || unset "$name"
done
export ENGRAM_BINARY="$binary" PYTHONDONTWRITEBYTECODE=1 SE_OFFLINE=true SE_AVOID_STATS=true
imports="$PWD:$PWD/guard:$root/python/tests:$root/tools/console/tests"

failed=()
for suite in "${suites[@]}"; do
  directory=${suite%%-*}
  requirements="$directory/requirements${suite#"$directory"}.txt"
  venv="$("$root/scripts/python-venv.sh" "$requirements" "clients-$suite")"
  echo "==> $suite"
  PYTHONPATH=$imports "$venv/bin/python" -m pytest -q -rfEs -p no:cacheprovider "$directory" "${selection[@]}" "$@" || failed+=("$suite")
done
((${#failed[@]} == 0)) || { echo "FAILED: ${failed[*]}"; exit 1; }
