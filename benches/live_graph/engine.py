"""What the measurements need of a database that holds a graph."""

import time
from collections.abc import Callable
from contextlib import AbstractContextManager, suppress
from dataclasses import dataclass
from pathlib import Path

from query.workloads import Rows
from runner.timing import Clock, children_seconds

from .graph import Statement

ENGRAM, LADYBUG, FALKORDB = "Engram", "Ladybug", "FalkorDB"

# A server is idle once it has used less than this share of a core for this long.
# Engram writes a large checkpoint only once writes have paused for five seconds.
IDLE_SHARE, IDLE_SECONDS = 0.05, 8
BUSY_SECONDS_MAX = 1800
POLL_SECONDS = 0.25
# Lets a server finish what follows its answer, so that this counts for the right statement.
PAUSE_SECONDS = 0.002

# Ends a load, so that what a server builds at its first statement counts as load.
FIRST_STATEMENT = Statement("MATCH (n) RETURN 1 LIMIT 1")

# Takes a limit in seconds. Raises TimeoutError, or RuntimeError for any other refusal.
Ask = Callable[[Statement, float], Rows]
Connect = Callable[[], AbstractContextManager[Ask]]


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
    ask: Ask
    clock: Clock
    load: Cost
    disk_bytes: int


@dataclass(frozen=True)
class Server(Engine):
    # Can be pickled, for a client in another process.
    connect: Connect
    # May send a request to the server, so it does not suit a single statement.
    clock_with_children: Clock


def paused(clock: Clock) -> Clock:
    def read() -> float:
        time.sleep(PAUSE_SECONDS)
        return clock()

    return read


def poll(clock: Clock) -> float:
    """Waits a moment. Returns the processor time used meanwhile, or 0 if the server was idle."""
    before = clock()
    time.sleep(POLL_SECONDS)
    used = clock() - before
    return used if used > IDLE_SHARE * POLL_SECONDS else 0


def await_idle(clock: Clock, seconds: float = IDLE_SECONDS) -> tuple[float, float]:
    """Returns the monotonic time at which background work ended, and the clock's reading then."""
    began = busy = time.monotonic()
    used = clock()
    while time.monotonic() < busy + seconds:
        if poll(clock):
            busy, used = time.monotonic(), clock()
        if busy > began + BUSY_SECONDS_MAX:
            raise RuntimeError(f"a server is still busy after {BUSY_SECONDS_MAX} s")
    return busy, used


def late_work(clock: Clock, seconds: float) -> Cost:
    """Counts the work that an idle server begins within `seconds`, without the wait for it."""
    deadline, wall, processor = time.monotonic() + seconds, 0.0, 0.0
    while (began := time.monotonic()) < deadline:
        before = clock()
        if poll(clock):
            ended, used = await_idle(clock)
            wall, processor = wall + ended - began, processor + used - before
    return Cost(wall, processor)


def cost_of_load(load: Callable[[], object], server: Clock) -> Cost:
    """Counts the loader's process, and the server until its last work."""
    began, before = time.monotonic(), server() + children_seconds()
    load()
    ended, used = await_idle(server)
    return Cost(ended - began, used + children_seconds() - before)


def disk_bytes(directory: Path) -> int:
    """Counts neither holes, nor space reserved past a file's end, nor a hard link twice."""
    sizes = {}
    for path in directory.rglob("*"):
        with suppress(FileNotFoundError):
            status = path.stat()
            sizes[status.st_ino] = min(status.st_size, status.st_blocks * 512)
    return sum(sizes.values())
