"""Wall and processor time of several ways to do the same work, in turns."""

import itertools
import math
import random
import resource
import statistics
import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager
from typing import TypeVar

ROUNDS_MIN = 3

T = TypeVar("T")
# Returns the processor seconds used so far.
Clock = Callable[[], float]


def processor_seconds(pid: int) -> float:
    """Reads the clock of all threads of a process. `/proc` counts in steps that are too coarse."""
    # What `clock_getcpuclockid` returns on Linux.
    return time.clock_gettime(~pid << 3 | 2)


def children_seconds() -> float:
    """Returns the processor time of the descendants that have ended and were waited for."""
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


def with_servers(*pids: int) -> Clock:
    """Returns a clock of this process, the commands that it has run, and these running servers."""
    return lambda: time.process_time() + children_seconds() + sum(map(processor_seconds, pids))


def turns(
    sides: Iterable[T], rounds: int = ROUNDS_MIN, seconds: float = 0
) -> Iterator[tuple[int, T]]:
    """Yields (round, side) until both `rounds` and `seconds` have passed. Every round is complete.

    Each order is followed by its reverse and then shuffled, so no side keeps a place or a neighbour.
    """
    order, chance, deadline = list(sides), random.Random(1), time.monotonic() + seconds
    for number in itertools.count():
        if number >= rounds and time.monotonic() >= deadline:
            return
        for side in order:
            yield number, side
        order = chance.sample(order, len(order)) if number % 2 else order[::-1]


class Timer:
    """Collects the times of one side, in seconds per call."""

    def __init__(self, clock: Clock = time.process_time) -> None:
        self.clock = clock
        self.walls: list[float] = []
        # The mean of each turn: a server may still work after it has answered.
        self.processors: list[float] = []

    @contextmanager
    def turn(self) -> Iterator[list[float]]:
        """Yields a list for the wall times of one turn, for a worker that times its own calls."""
        walls: list[float] = []
        used = self.clock()
        yield walls
        self.processors.append((self.clock() - used) / len(walls))
        self.walls += walls

    def run(self, calls: Iterable[Callable[[], T]]) -> list[T]:
        """Times the calls as one turn, and returns their results."""
        results = []
        with self.turn() as walls:
            for call in calls:
                began = time.perf_counter()
                results.append(call())
                walls.append(time.perf_counter() - began)
        return results

    def call(self, call: Callable[[], T]) -> T:
        return self.run([call])[0]

    def reset(self) -> None:
        """Discards the times of a warm-up."""
        self.walls, self.processors = [], []

    @property
    def wall(self) -> float:
        return statistics.median(self.walls)

    @property
    def p99(self) -> float:
        return sorted(self.walls)[len(self.walls) * 99 // 100]

    @property
    def processor(self) -> float:
        return statistics.median(self.processors)


class Side(Timer):
    """A timer whose every turn makes the same calls."""

    def __init__(self, calls: Sequence[Callable[[], object]], clock: Clock) -> None:
        super().__init__(clock)
        self.calls = calls


def in_turns(sides: Sequence[Side], seconds: float) -> None:
    for _, side in turns(sides, seconds=seconds):
        side.run(side.calls)


def paired_ratio(ours: Sequence[float], theirs: Sequence[float]) -> tuple[float, float, float]:
    """Returns the median of the rounds' ratios, and the ends of its 95 % interval by the sign test.

    Fewer than six rounds bound nothing.
    """
    ratios = sorted(our / their for our, their in zip(ours, theirs, strict=True))
    tails = itertools.accumulate(math.comb(len(ratios), it) for it in range(len(ratios)))
    rank = sum(it / 2 ** len(ratios) <= 0.025 for it in tails)
    low, high = (ratios[rank - 1], ratios[-rank]) if rank else (0, math.inf)
    return statistics.median(ratios), low, high


def milliseconds(*seconds: float) -> list[str]:
    return [f"{it * 1e3:.2f}" for it in seconds]


def columns(ours: str, theirs: str) -> list[str]:
    walls = [f"{ours}, ms", f"{theirs}, ms", "Ratio"]
    return [*walls, f"{ours}, processor ms", f"{theirs}, processor ms", "Processor ratio"]


def cells(ours: Timer, theirs: Timer) -> list[str]:
    pairs = (ours.wall, theirs.wall), (ours.processor, theirs.processor)
    return [f"{it:.2f}" for our, their in pairs for it in (our * 1e3, their * 1e3, our / their)]
