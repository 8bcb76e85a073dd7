#!/usr/bin/env bash
# Usage: [BINARY=prebuilt] dist.sh [TARGET...]
# Builds the Python client's wheel, and for each target the server's wheel and an archive, into dist/ of the target
# directory. A target is Rust's name of it, or `host`; the default on Linux is both of its architectures.
# BINARY with a target must come from build-portable.sh. Without one, its wheel asks for a system as new as this one.
set -euo pipefail
cd "$(dirname "$0")/.."

die() {
  echo "dist: $*" >&2
  exit 1
}

prebuilt="${BINARY:-}"
targets=("$@")
host="$(rustc --print host-tuple)"
if (($# == 0)); then
  targets=(host)
  [[ -n $prebuilt || $host != *-linux-gnu ]] || targets=({x86_64,aarch64}-unknown-linux-gnu)
fi
[[ -z $prebuilt || $# -le 1 ]] || die "BINARY is for one target"

built="${CARGO_TARGET_DIR:-target}"
version="$(sed -n 's/^version = "\(.*\)"/\1/p' python/server/pyproject.toml)"
venv="$(scripts/python-venv.sh scripts/requirements-dist.txt dist)"
export PATH="$venv/bin:$venv/Scripts:$PATH"
work="$(mktemp -d)"
trap 'rm -rf "$work"' EXIT
mkdir -p "$built/dist" "$work/out"

wheel() { python -m build --quiet --wheel --no-isolation --outdir "$work/out" "$1"; }

for target in "${targets[@]}"; do
  [[ $target != host ]] || target="$host"
  machine="${target%%-*}" program=engram
  case "$target" in
    x86_64-unknown-linux-gnu | aarch64-unknown-linux-gnu) system=linux tag="manylinux_2_28_$machine" ;;
    x86_64-apple-darwin | aarch64-apple-darwin) system=darwin tag="macosx_11_0_${machine/aarch64/arm64}" ;;
    x86_64-pc-windows-msvc) system=windows tag=win_amd64 program=engram.exe ;;
    *) die "unknown target $target; docs/guides/install.md lists them" ;;
  esac
  [[ $host == *-$system* ]] || die "$target cannot be built on $host; build it on its own system"
  if [[ -z $prebuilt ]]; then
    scripts/build-portable.sh "$target" --bin engram
  elif (($# == 0)); then
    tag=
  fi

  name="engram-$version-$machine-$system"
  binary="$work/$name/$program"
  scripts/copy-licences.sh "$work/$name"
  cp "${prebuilt:-$built/$target/release/$program}" "$binary"
  if [[ $target == "$host" ]]; then
    # Zig strips the binary of the other architecture itself, and Windows keeps symbols in another file.
    [[ $system == windows ]] || strip "$binary"
    found="$("$binary" --version)"
    [[ $found == "engram $version" ]] || die "the binary is $found, and python/server/pyproject.toml has $version"
  fi
  if [[ $system == windows ]]; then
    python -m zipfile -c "$work/out/$name.zip" "$work/$name"
  else
    tar -C "$work" -czf "$work/out/$name.tar.gz" "$name"
  fi
  ENGRAM_BINARY="$binary" ENGRAM_WHEEL_PLATFORM="$tag" wheel python/server
  if [[ $tag == manylinux* ]]; then
    audit="$(auditwheel show "$work/out/"*"$tag.whl")"
    [[ ${audit//$'\n'/ } == *"following platform tag: \"$tag\""* ]] || die "auditwheel does not confirm $tag: $audit"
    echo "auditwheel confirms $tag"
  fi
done

wheel python
for file in "$work/out"/*; do
  mv "$file" "$built/dist/"
  echo "$built/dist/${file##*/}"
done
