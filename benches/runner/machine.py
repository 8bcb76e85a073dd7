"""What a process uses, and limits on its memory and processor time. Linux only."""

import os
from collections.abc import Iterable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path

MEBIBYTE = 1 << 20
# As in benches/src/bin/scale/shares.rs.
SHARE_PERIOD_MICROS = 25_000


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


def own_cgroup(controller: str) -> tuple[Path, int]:
    """Returns the directory of this process's cgroup, and the version of its hierarchy."""
    lines = (it.split(":", 2) for it in Path("/proc/self/cgroup").read_text().splitlines())
    own = {name: path for _, names, path in lines for name in names.split(",")}
    if controller in own:
        return Path(f"/sys/fs/cgroup/{controller}{own[controller]}"), 1
    return Path(f"/sys/fs/cgroup{own['']}"), 2


@contextmanager
def memory_limit(name: str, limit_bytes: int) -> Iterator[list[str]]:
    """Words to put before a command, so that it runs in a new cgroup below this process's own."""
    parent, version = own_cgroup("memory")
    setting = "memory.limit_in_bytes" if version == 1 else "memory.max"
    group = parent / f"engram-bench-{os.getpid()}-{name}"
    group.mkdir()
    try:
        (group / setting).write_text(str(limit_bytes))
        yield ["sh", "-c", 'echo $$ > "$0" && exec "$@"', str(group / "cgroup.procs")]
    finally:
        group.rmdir()


@contextmanager
def core_shares(pids: Iterable[int], share: float) -> Iterator[None]:
    """Caps each running process at this share of a core, in a new cgroup below this process's own."""
    parent, version = own_cgroup("cpu")
    period, quota = SHARE_PERIOD_MICROS, round(share * SHARE_PERIOD_MICROS)
    settings = {"cpu.max": f"{quota} {period}"}
    if version == 1:
        settings = {"cpu.cfs_period_us": str(period), "cpu.cfs_quota_us": str(quota)}

    def release(pid: int) -> None:
        with suppress(ProcessLookupError):
            (parent / "cgroup.procs").write_text(str(pid))

    with ExitStack() as stack:
        for pid in pids:
            group = parent / f"engram-bench-{pid}"
            group.mkdir()
            stack.callback(group.rmdir)
            for name, value in settings.items():
                (group / name).write_text(value)
            stack.callback(release, pid)
            (group / "cgroup.procs").write_text(str(pid))
        yield
