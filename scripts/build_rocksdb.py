#!/usr/bin/env python3
"""Compiles RocksDB once for all profiles and checkouts of this machine.

Its crate compiles 340 files one by one, and again for every profile and target directory. Nearly all
of that time goes into the same headers. Here neighbouring files are compiled together (a "unity
build", which RocksDB supports), from the sources of the very crate that Cargo.lock names, with the
flags that the crate's own build uses on Linux. The library goes into a cache directory, and
`.cargo/rocksdb.toml`, which `.cargo/config.toml` includes when it is there, tells the crate where.
With `--print` the directory is printed instead. With `--zig TARGET` the compiler is Zig's, for that
target (scripts/build-portable.sh). CXXFLAGS are added to the flags.

Without it everything works, too: cargo compiles RocksDB itself. So whatever fails here is said, and
is no error.
"""

import hashlib
import json
import os
import platform
import shutil
import subprocess
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
SETTINGS = ROOT / ".cargo" / "rocksdb.toml"
# Files compiled together are so many that each part has the same share of the code.
PARTS = 16
# Memory that compiling one part may take.
PART_BYTES = 3 << 30

FLAGS = """
-O3 -fPIC -w -std=c++20 -ffunction-sections -fdata-sections -include cstdint
-DNDEBUG=1 -DLZ4=1 -DZSTD=1 -DHAVE_ALIGNED_NEW -DHAVE_UINT128_EXTENSION
-DOS_LINUX -DROCKSDB_PLATFORM_POSIX -DROCKSDB_LIB_IO_POSIX -DROCKSDB_SCHED_GETCPU_PRESENT
-DROCKSDB_AUXV_GETAUXVAL_PRESENT -DROCKSDB_FALLOCATE_PRESENT -DROCKSDB_RANGESYNC_PRESENT
""".split() + os.environ.get("CXXFLAGS", "").split()
# With the instructions for checksums. On aarch64, RocksDB checks at run time that they exist.
ZIG_PROCESSORS = {"x86_64": "x86_64_v2+pclmul", "aarch64": "generic+crc+crypto"}


class Unable(Exception):
    """Why cargo has to do it."""


def crates():
    """Source directories of the crates that the build is made of, by name."""
    command = ["cargo", "metadata", "--locked", "--format-version", "1"]
    # The settings of an earlier build must not matter.
    found = subprocess.run(command, cwd=ROOT, capture_output=True, text=True)
    if found.returncode != 0:
        raise Unable(found.stderr.strip().splitlines()[-1])
    names = {"librocksdb-sys", "lz4-sys", "zstd-sys"}
    packages = json.loads(found.stdout)["packages"]
    return {p["name"]: Path(p["manifest_path"]).parent for p in packages if p["name"] in names}


def parts(sources, directory):
    """Neighbours share headers; each part has about as much code as any other."""
    sizes = [(source, (directory / source).stat().st_size) for source in sources]
    share = sum(size for _, size in sizes) / PARTS
    part, bytes_of_part = [], 0
    for source, size in sizes:
        part.append(source)
        bytes_of_part += size
        if bytes_of_part >= share:
            yield part
            part, bytes_of_part = [], 0
    if part:
        yield part


def compile_part(compiler, includes, directory, sources, target):
    """Objects of the sources: one, or more where some of them do not go together."""
    unit = target.with_suffix(".cc")
    unit.write_text("".join(f'#include "{directory / source}"\n' for source in sources))
    command = [*compiler, *FLAGS, *includes, "-c", str(unit), "-o", str(target)]
    done = subprocess.run(command, capture_output=True, text=True)
    if done.returncode == 0:
        return [target]
    if len(sources) == 1:
        raise Unable(f"{sources[0]}: {done.stderr[:500]}")
    half = len(sources) // 2
    objects = []
    for name, some in (("a", sources[:half]), ("b", sources[half:])):
        half_target = target.with_name(f"{target.stem}{name}.o")
        objects += compile_part(compiler, includes, directory, some, half_target)
    return objects


def build(compiler, found, library):
    crate = found["librocksdb-sys"]
    listed = (crate / "rocksdb_lib_sources.txt").read_text().split()
    # The crate has this one with its version filled in.
    version = "util/build_version.cc"
    sources = [source for source in listed if source != version]
    include = [
        crate / "rocksdb/include",
        crate / "rocksdb",
        crate / "rocksdb/third-party/gtest-1.8.1/fused-src",
        found["lz4-sys"] / "liblz4/lib",
        found["zstd-sys"] / "zstd/lib",
        crate,
    ]
    includes = [f"-I{directory}" for directory in include]
    memory = os.sysconf("SC_PAGE_SIZE") * os.sysconf("SC_PHYS_PAGES")
    jobs = max(1, min(len(os.sched_getaffinity(0)), memory // PART_BYTES))
    library.parent.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(dir=library.parent) as scratch:
        work = [(crate / "rocksdb", part) for part in parts(sources, crate / "rocksdb")]
        work.append((crate, ["build_version.cc"]))
        print(f"bootstrap: compiling RocksDB once for all builds, in {len(work)} parts", file=sys.stderr)

        def run(item):
            number, (directory, part) = item
            objects = compile_part(
                compiler, includes, directory, part, Path(scratch) / f"part{number}.o"
            )
            print(f"  part {number + 1} of {len(work)} is done", file=sys.stderr)
            return objects

        with ThreadPoolExecutor(jobs) as pool:
            objects = [str(it) for some in pool.map(run, enumerate(work)) for it in some]
        archive = Path(scratch) / library.name
        subprocess.run(["ar", "crs", str(archive), *objects], check=True)
        archive.rename(library)


def compiler_command():
    if "--zig" in sys.argv:
        target = sys.argv[sys.argv.index("--zig") + 1]
        processor = ZIG_PROCESSORS[target.split("-")[0]]
        # Zig adds debug information and sanitizers unless it is told not to.
        return ["python-zig", "c++", "-target", target, f"-mcpu={processor}", "-g0", "-fno-sanitize=all"]
    if platform.system() != "Linux" or platform.machine() != "x86_64":
        raise Unable("only known for Linux on x86-64")
    compiler = shutil.which(os.environ.get("CXX", "c++"))
    if compiler is None:
        raise Unable("there is no C++ compiler")
    return [compiler, "-m64", "-march=x86-64-v2", "-mpclmul"]


def main():
    compiler = compiler_command()
    found = crates()
    about = subprocess.run([*compiler, "--version"], capture_output=True, text=True).stdout
    crate = found["librocksdb-sys"].name
    what = json.dumps([crate, about.splitlines()[0], compiler[1:], FLAGS, PARTS])
    key = hashlib.sha256(what.encode()).hexdigest()[:16]
    cache = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache")
    library = cache / "engram" / f"{crate}-{key}" / "librocksdb.a"
    if not library.exists():
        build(compiler, found, library)
    if "--print" in sys.argv:
        print(library.parent)
        return
    settings = (
        "# Written by scripts/build_rocksdb.py; delete it to have cargo compile RocksDB itself.\n"
        f'[env]\nROCKSDB_LIB_DIR = "{library.parent}"\nROCKSDB_STATIC = "1"\n'
    )
    if not SETTINGS.exists() or SETTINGS.read_text() != settings:
        SETTINGS.write_text(settings)


if __name__ == "__main__":
    try:
        main()
    except (Unable, OSError, subprocess.CalledProcessError) as reason:
        if "--print" not in sys.argv:
            SETTINGS.unlink(missing_ok=True)
        print(f"bootstrap: cargo compiles RocksDB itself: {reason}", file=sys.stderr)
