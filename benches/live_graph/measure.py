"""Runs statements on the engines in turns, times them and compares their rows."""

import itertools
import time
from dataclasses import dataclass, field
from functools import partial
from typing import Any

from query.peer import plain
from query.workloads import Case, Rows
from runner.report import Report
from runner.timing import Timer, turns

from . import writes
from .engine import ENGRAM, LADYBUG, Cost, Engine, await_idle, paused
from .graph import Graph, Statement

UNWRITTEN = "Engram without writes"
# A write gets longer than a read, because the graphs may differ once one has timed out.
WRITE_SECONDS_MAX = 600
# No target uses Ladybug's writes, and one takes it over a minute on a large graph.
LADYBUG_WRITE_SECONDS_MAX = 10

# By the name of an engine, or UNWRITTEN. An engine that failed is absent.
Costs = dict[str, Cost]


class Diverged(Exception):
    """A write did not finish, so the engines may no longer hold the same graph."""


class Reader:
    """Repeats one read on one engine, until it times out or fails."""

    def __init__(self, engine: Engine, statement: Statement, limit_seconds: float) -> None:
        self.engine, self.timer = engine, Timer(paused(engine.clock))
        self.call = partial(engine.ask, statement, limit_seconds)
        self.timeout: Cost | None = None
        self.error: RuntimeError | None = None

    def read(self) -> Rows | None:
        if self.timeout or self.error:
            return None
        began, used = time.monotonic(), self.engine.clock()
        try:
            return self.timer.call(self.call)
        except TimeoutError:
            # A peer that answered earlier keeps its best time, or the timeout would favour Engram.
            wall = min([time.monotonic() - began, *self.timer.walls])
            processor = min([self.engine.clock() - used, *self.timer.processors])
            self.timeout = Cost(wall, processor, timed_out=True)
            await_idle(self.engine.clock)
        except RuntimeError as error:
            self.error = error
        return None


def discard_first(timer: Timer) -> None:
    """In the first round the engines plan the statement."""
    del timer.walls[0], timer.processors[0]


def warm_cost(timer: Timer) -> Cost:
    discard_first(timer)
    return Cost(timer.wall, timer.processor)


def comparable(rows: Rows) -> Rows:
    """FalkorDB sums integers to floats."""

    def cell(value: Any) -> Any:
        return int(value) if isinstance(value, float) and value.is_integer() else value

    return [[cell(it) for it in row] for row in plain(rows)]


@dataclass
class Trial:
    graph: Graph
    engines: list[Engine]
    rounds: int
    limit_seconds: float
    report: Report
    # The rounds of reads so far, which number the writes before them.
    rounds_done: int = 0
    uncompared: set[str] = field(default_factory=set)
    # Why an engine takes part no longer.
    retired: dict[str, str] = field(default_factory=dict)

    def fail(self, name: str, reason: str) -> None:
        self.report.fail(f"{self.graph.workload.name}, {name}: {reason}")

    def agree(self, name: str, statement: Statement, answers: dict[str, Rows | None]) -> bool:
        self.uncompared |= {f"{name} ({side})" for side, it in answers.items() if it is None}
        given = {side: comparable(it) for side, it in sorted(answers.items()) if it is not None}
        case = Case({}, None, ordered="ORDER BY" in statement.text)
        reasons = [
            f"{one} differs from {other}: {reason}"
            for one, other in itertools.combinations(given, 2)
            if (reason := case.difference(given[one], given[other]))
        ]
        if reasons:
            self.fail(name, "; ".join(reasons))
        return not reasons

    def readers(self, statement: Statement) -> dict[str, Reader]:
        return {it.name: Reader(it, statement, self.limit_seconds) for it in self.engines}

    def note_errors(self, name: str, readers: dict[str, Reader]) -> None:
        for side, reader in readers.items():
            if reader.error:
                self.fail(name, f"{side} failed: {reader.error}")

    def check(self, name: str, statement: Statement) -> bool:
        readers = self.readers(statement)
        answers = {side: it.read() for side, it in readers.items()}
        self.note_errors(name, readers)
        return self.agree(name, statement, answers)

    def time_read(self, name: str) -> Costs:
        statement = self.graph.reads[name]
        readers = self.readers(statement)
        readers[UNWRITTEN] = Reader(readers[ENGRAM].engine, statement, self.limit_seconds)
        answers: list[dict[str, Rows | None]] = [{} for _ in range(self.rounds + 1)]
        for number, engine in turns(self.engines, len(answers)):
            for write in writes.before_read(self.graph.network, self.rounds_done + number):
                apply(engine, write)
            for side in (ENGRAM, UNWRITTEN) if engine.name == ENGRAM else (engine.name,):
                answers[number][side] = readers[side].read()
        self.rounds_done += len(answers)
        self.note_errors(name, readers)
        if not all(self.agree(name, statement, it) for it in answers):
            return {}
        finished = {side: it for side, it in readers.items() if not it.error}
        return {side: it.timeout or warm_cost(it.timer) for side, it in finished.items()}

    def time_write(self, name: str) -> Costs:
        write = self.graph.writes[name]
        timers = {it: Timer(paused(it.clock)) for it in self.engines}
        order, is_right = turns(self.engines, self.rounds + 1), True
        for number, sides in itertools.groupby(order, key=lambda turn: turn[0]):
            spelled = partial(writes.in_round, network=self.graph.network, number=number)
            self.apply_to_all(spelled(write.before))
            statement = spelled(write.text)
            for engine in (it for _, it in sides if it in self.engines):
                timers[engine].call(partial(apply, engine, statement))
                if engine.name == LADYBUG and timers[engine].walls[-1] > LADYBUG_WRITE_SECONDS_MAX:
                    self.engines.remove(engine)
                    self.retired[engine.name] = f"{name} took {timers.pop(engine).walls[-1]:.0f} s"
            if number == self.rounds:
                is_right = self.check(name, spelled(write.check))
            self.apply_to_all(spelled(write.after))
        return {it.name: warm_cost(timer) for it, timer in timers.items() if is_right}

    def apply_to_all(self, statement: Statement) -> None:
        if statement.text:
            for engine in self.engines:
                apply(engine, statement)


def apply(engine: Engine, write: Statement) -> None:
    try:
        engine.ask(write, WRITE_SECONDS_MAX)
    except (TimeoutError, RuntimeError) as error:
        raise Diverged(f"{engine.name}: {error!r} in `{' '.join(write.text.split())}`") from error
