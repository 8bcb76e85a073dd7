#!/usr/bin/env bash
# Usage: test-python.sh ENGRAM_BINARY [PYTEST_ARGUMENT...]
# Runs python/tests against that binary. Test paths are relative to python/. Called by `make test-python`.
set -euo pipefail

binary="$(realpath "$1")"
shift
cd "$(dirname "$0")/../python"
venv="$(../scripts/python-venv.sh)"

# The user's settings could point a test at a real cluster. Those of the model's cache stay.
for name in $(compgen -e); do
  [[ $name != ENGRAM_* || $name == ENGRAM_MODEL_* ]] || unset "$name"
done
export ENGRAM_BINARY="$binary" PYTHONPATH="$PWD/src"
# The tests start many interpreters, and pip has not compiled their packages.
export PYTHONPYCACHEPREFIX="$venv/bytecode" PYTHONDONTWRITEBYTECODE=
export LANGSMITH_TRACING=false LANGCHAIN_TRACING_V2=false OPENAI_AGENTS_DISABLE_TRACING=1 OTEL_SDK_DISABLED=true
exec "$venv/bin/python" -m pytest "$@"
