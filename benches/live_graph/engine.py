"""What the measurements need of a database that holds a graph."""

import time
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from query.workloads import Rows
from runner.timing import Clock, children_seconds

from .graph import Statement

ENGRAM, LADYBUG, FALKORDB = "Engram", "Ladybug", "FalkorDB"

# A server is idle once it has used less than this share of a core for this long.
# Engram writes its checkpoint only once writes have paused for five seconds.
IDLE_SHARE, IDLE_SECONDS = 0.05, 8
BUSY_SECONDS_MAX = 1800
POLL_SECONDS = 0.25


@dataclass(frozen=True)
class Cost:
    """Times in seconds."""

    wall: float
    processor: float
    # The times are then those until the engine gave up.
    timed_out: bool = False


@dataclass(frozen=True)
class Engine:
    name: str
    # Takes a limit in seconds. Raises TimeoutError, or RuntimeError for any other refusal.
    ask: Callable[[Statement, float], Rows]
    clock: Clock
    load: Cost
    disk_bytes: int


def await_idle(clock: Clock) -> float:
    """Returns the monotonic time at which background work ended."""
    began = busy = time.monotonic()
    while time.monotonic() < busy + IDLE_SECONDS:
        used = clock()
        time.sleep(POLL_SECONDS)
        if clock() - used > IDLE_SHARE * POLL_SECONDS:
            busy = time.monotonic()
        if busy > began + BUSY_SECONDS_MAX:
            raise RuntimeError(f"a server is still busy after {BUSY_SECONDS_MAX} s")
    return busy


def cost_of_load(load: Callable[[], object], server: Clock) -> Cost:
    """Counts the loader's process, and the server until it is idle."""
    began, used = time.monotonic(), server() + children_seconds()
    load()
    return Cost(await_idle(server) - began, server() + children_seconds() - used)


def disk_bytes(directory: Path) -> int:
    """Counts neither holes, nor space reserved past a file's end, nor a hard link twice."""
    sizes = {}
    for path in directory.rglob("*"):
        with suppress(FileNotFoundError):
            status = path.stat()
            sizes[status.st_ino] = min(status.st_size, status.st_blocks * 512)
    return sum(sizes.values())
