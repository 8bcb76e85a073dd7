#!/usr/bin/env bash
# Builds each release, unless it is cached, and runs a command with these variables:
#   ENGRAM_RELEASES      a directory that holds, for each VERSION:
#     VERSION/engram            the release's binary
#     VERSION/released_program  engram-node/tests/it/contract/program, linked with the release's crates
#     VERSION/source            the release's source
#   ENGRAM_RELEASED_BIN  the binary of the latest release
# Called by `make test-compat`. The first run needs the repository's history.
set -euo pipefail
cd "$(dirname "$0")/.."

# Oldest first.
releases=(
  0.1.0:61d9403a8a34a70f76cc041bd1baa1a914a84da4
  0.2.0:c578cc981155f78b9a4c62443c8a3de9632246f8
  0.3.0:260fbb3076025a56ac2d09c539b4038bc1eb07c1
)
cache="${XDG_CACHE_HOME:-$HOME/.cache}/engram/releases"
shared="$(realpath -m "${CARGO_BUILD_BUILD_DIR:-${CARGO_TARGET_DIR:-target}}")"
program=engram-node/tests/it/contract/program

extract() {
  if ! git cat-file -e "$commit^{commit}" 2>/dev/null; then
    echo "release $version (commit $commit) is not in this checkout; in a shallow clone, run: git fetch --unshallow" >&2
    exit 1
  fi
  rm -rf "$home/source.partial"
  mkdir -p "$home/source.partial"
  git archive "$commit" | tar -x -C "$home/source.partial"
  mv "$home/source.partial" "$home/source"
}

# With the current flags, profiles and build directory, cargo reuses the compiled dependencies.
# The target directory is separate, so a released binary never replaces the current one.
build() {
  local copy="$home/build"
  rm -rf "$copy"
  cp -a "$home/source" "$copy"
  rm -rf "$copy/.cargo"
  cp -a .cargo "$copy/"
  mkdir -p "$copy/engram-node/examples"
  cp -r "$program" "$copy/engram-node/examples/released_program"
  # The profiles are the last tables of a manifest.
  { sed '/^\[profile/,$d' "$home/source/Cargo.toml" && sed -n '/^\[profile/,$p' Cargo.toml; } >"$copy/Cargo.toml"
  (
    cd "$copy"
    CARGO_BUILD_BUILD_DIR="$shared" CARGO_TARGET_DIR="$copy/target" \
      "${CARGO:-cargo}" build --workspace --locked --bin engram --example released_program
  )
  mv "$copy/target/debug/engram" "$copy/target/debug/examples/released_program" "$home/"
  rm -rf "$copy"
}

checksum="$(cat "$program"/*.rs | cksum)"
for release in "${releases[@]}"; do
  version="${release%:*}" commit="${release#*:}"
  home="$cache/$commit"
  [[ -d $home/source ]] || extract
  if [[ ! -x $home/engram || ! -x $home/released_program || "$(cat "$home/program.cksum" 2>/dev/null)" != "$checksum" ]]; then
    build
    echo "$checksum" >"$home/program.cksum"
  fi
  ln -sfn "$commit" "$cache/$version"
done

export ENGRAM_RELEASES="$cache" ENGRAM_RELEASED_BIN="$home/engram"
exec "$@"
