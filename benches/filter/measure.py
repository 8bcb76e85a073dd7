"""Latency and recall of several systems that take turns."""

import json
import subprocess
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial

from runner.timing import Clock, Timer, milliseconds, processor_seconds, turns
from workload import Query

QUERIES_PER_TURN = 20


@dataclass(frozen=True)
class Search:
    # Answers the queries as one turn of the timer, and returns the rows found for each.
    turn: Callable[[Timer, list[Query]], list[list[int]]]
    clock: Clock


@dataclass(frozen=True)
class Result:
    timer: Timer
    recall: float

    def __str__(self) -> str:
        return f"{wall_and_processor(self.timer)} ({self.recall:.3f})"


def wall_and_processor(timer: Timer) -> str:
    return " / ".join(milliseconds(timer.wall, timer.processor))


def timed(search: Callable[[Query], list[int]], clock: Clock) -> Search:
    return Search(lambda timer, queries: timer.run(partial(search, it) for it in queries), clock)


def in_worker(process: subprocess.Popen[str], request: Callable[[list[Query]], object]) -> Search:
    """The worker times its own calls. Only its processor time includes reading the requests."""

    def turn(timer: Timer, queries: list[Query]) -> list[list[int]]:
        assert process.stdin and process.stdout
        with timer.turn() as walls:
            print(json.dumps(request(queries)), file=process.stdin, flush=True)
            answers = json.loads(process.stdout.readline())
            walls += [seconds for _, seconds in answers]
        return [list(map(int, ids)) for ids, _ in answers]

    return Search(turn, partial(processor_seconds, process.pid))


def in_turns(
    systems: list[Search], queries: list[Query], exact: list[set[int]], warms_up: bool = True
) -> list[Result]:
    for system in systems if warms_up else ():
        system.turn(Timer(), queries[-QUERIES_PER_TURN:])
    timers, hits = [Timer(it.clock) for it in systems], [0] * len(systems)
    parts = [slice(it, it + QUERIES_PER_TURN) for it in range(0, len(queries), QUERIES_PER_TURN)]
    for number, (at, system) in turns(enumerate(systems), len(parts)):
        found = system.turn(timers[at], queries[parts[number]])
        for rows, best in zip(found, exact[parts[number]], strict=True):
            hits[at] += len(best.intersection(rows))
    wanted = sum(map(len, exact))
    return [Result(timer, count / wanted) for timer, count in zip(timers, hits, strict=True)]
