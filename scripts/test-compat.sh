#!/usr/bin/env bash
# Builds release 0.1 and runs a command with its programs named in the environment:
#   ENGRAM_RELEASED_BIN      the `engram` binary of 0.1
#   ENGRAM_RELEASED_PROGRAM  engram-node/tests/it/contract/program, linked with the crates of 0.1
# Called by `make test-compat`. The first run needs the repository's history; later runs use the cache.
set -euo pipefail
cd "$(dirname "$0")/.."

commit=61d9403a8a34a70f76cc041bd1baa1a914a84da4
home="${XDG_CACHE_HOME:-$HOME/.cache}/engram/releases/$commit"
source="$home/source"
shared="$(realpath -m "${CARGO_TARGET_DIR:-target}")"

if [[ ! -d "$source" ]]; then
  if ! git cat-file -e "$commit^{commit}" 2>/dev/null; then
    echo "release 0.1 (commit $commit) is not in this checkout; in a shallow clone, run: git fetch --unshallow" >&2
    exit 1
  fi
  rm -rf "$source.partial"
  mkdir -p "$source.partial"
  git archive "$commit" | tar -x -C "$source.partial"
  mv "$source.partial" "$source"
fi

# Cargo goes by modification times, so an unchanged file is left alone.
update() { cmp -s "$1" "$2" || install -D -m 644 "$1" "$2"; }
for file in engram-node/tests/it/contract/program/*.rs; do
  update "$file" "$source/engram-node/examples/released_program/$(basename "$file")"
done
if [[ -f .cargo/rocksdb.toml ]]; then
  update .cargo/rocksdb.toml "$source/.cargo/rocksdb.toml"
else
  rm -f "$source/.cargo/rocksdb.toml"
fi

# The build directory is shared, so compiled dependencies are reused. The target directory is not,
# so the binary of 0.1 never replaces the current one.
(
  cd "$source"
  CARGO_BUILD_BUILD_DIR="$shared" CARGO_TARGET_DIR="$home/target" \
    "${CARGO:-cargo}" build --workspace --locked --keep-going --bin engram --example released_program
)

export ENGRAM_RELEASED_BIN="$home/target/debug/engram"
export ENGRAM_RELEASED_PROGRAM="$home/target/debug/examples/released_program"
exec "$@"
