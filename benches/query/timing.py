"""Wall and processor time of two ways to do the same calls, in turns."""

import statistics
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field

ROUNDS_MIN = 3


@dataclass
class Side:
    # One turn makes each call once.
    calls: Sequence[Callable[[], object]]
    processor_clock: Callable[[], float]
    walls: list[float] = field(default_factory=list)
    # The mean of each turn: a node may still work after it has answered.
    processors: list[float] = field(default_factory=list)

    def take_turn(self) -> None:
        used = self.processor_clock()
        for call in self.calls:
            began = time.perf_counter()
            call()
            self.walls.append(time.perf_counter() - began)
        self.processors.append((self.processor_clock() - used) / len(self.calls))

    @property
    def wall(self) -> float:
        return statistics.median(self.walls)

    @property
    def processor(self) -> float:
        return statistics.median(self.processors)


def in_turns(sides: Sequence[Side], seconds: float) -> None:
    """The first place alternates, so that all meet the same conditions."""
    deadline, rounds = time.monotonic() + seconds, 0
    while rounds < ROUNDS_MIN or time.monotonic() < deadline:
        for side in reversed(sides) if rounds % 2 else sides:
            side.take_turn()
        rounds += 1


def columns(ours: str, theirs: str) -> list[str]:
    walls = [f"{ours}, ms", f"{theirs}, ms", "Ratio"]
    return [*walls, f"{ours}, processor ms", f"{theirs}, processor ms", "Processor ratio"]


def cells(ours: Side, theirs: Side) -> list[str]:
    pairs = (ours.wall, theirs.wall), (ours.processor, theirs.processor)
    return [f"{it:.2f}" for our, their in pairs for it in (our * 1e3, their * 1e3, our / their)]
