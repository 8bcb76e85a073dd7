"""What a process uses, and a limit on its memory. Linux only."""

import os
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

MEBIBYTE = 1 << 20


def anonymous_mebibytes(pid: int) -> float:
    lines = Path(f"/proc/{pid}/status").read_text().splitlines()
    return next(int(it.split()[1]) for it in lines if it.startswith("RssAnon:")) / 1_024


def files_in(directory: Path) -> list[Path]:
    return [path for path in directory.rglob("*") if path.is_file()]


def disk_mebibytes(directory: Path) -> float:
    return sum(path.stat().st_blocks for path in files_in(directory)) * 512 / MEBIBYTE


def evict(directory: Path) -> None:
    """Drops the files from the page cache, so that a limit counts them when they are read again."""
    for path in files_in(directory):
        with path.open("rb") as file:
            os.fsync(file.fileno())
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


@contextmanager
def memory_limit(name: str, limit_bytes: int) -> Iterator[list[str]]:
    """Words to put before a command, so that it runs in a new cgroup below this process's own."""
    lines = Path("/proc/self/cgroup").read_text().splitlines()
    own = {controllers: path for _, controllers, path in (it.split(":", 2) for it in lines)}
    if "memory" in own:
        parent, setting = Path("/sys/fs/cgroup/memory" + own["memory"]), "memory.limit_in_bytes"
    else:
        parent, setting = Path("/sys/fs/cgroup" + own[""]), "memory.max"
    group = parent / f"engram-bench-{os.getpid()}-{name}"
    group.mkdir()
    try:
        (group / setting).write_text(str(limit_bytes))
        yield ["sh", "-c", 'echo $$ > "$0" && exec "$@"', str(group / "cgroup.procs")]
    finally:
        group.rmdir()
