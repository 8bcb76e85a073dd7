#!/usr/bin/env bash
# Lints and type-checks the Python files, but for those that ruff.toml excludes.
# Then tests the benchmark runner, and that the manual's tables agree with its results.
set -euo pipefail
cd "$(dirname "$0")/.."

cache=${XDG_CACHE_HOME:-$HOME/.cache}/engram
venv=$cache/lint-venv
[ -x "$venv/bin/pip" ] || python3 -m venv "$venv"
"$venv/bin/pip" install --quiet --disable-pip-version-check --no-compile 'ruff==0.17.*' 'mypy==2.5.*' 'numpy==2.4.*'

"$venv/bin/ruff" check --no-cache
mapfile -t files < <("$venv/bin/ruff" check --no-cache --show-files | grep '\.py$' | grep -v "^$(pwd -P)/\(benches/\)\?python/" | grep -v "/\(bolt\|console\|wasm\)/tests/")
# The peers of benchmarks and the tools of long tests are not installed for this.
"$venv/bin/mypy" --strict --ignore-missing-imports --allow-untyped-decorators \
  --cache-dir "$cache/mypy" "${files[@]}"

# The package is checked against its real dependencies. Its tests have no annotations.
MYPYPATH=benches "$(scripts/python-venv.sh)/bin/mypy" --config-file python/pyproject.toml --cache-dir "$cache/mypy-package" \
  python/src/engram_graph python/generate_stubs.py python/server/hatch_build.py benches/python

PYTHONPATH=benches python3 -B -m unittest --quiet --buffer runner.tests
PYTHONPATH=benches python3 -B -m runner check
