"""Clients that run in processes of their own, so that Python's global lock limits none of them."""

import itertools
import time
from collections.abc import Callable, Iterable, Sequence
from concurrent.futures import Executor
from dataclasses import dataclass, field
from functools import partial
from typing import Any

from neo4j.exceptions import DriverError, Neo4jError

from .cluster import Cluster

CLIENTS_MAX = 8
# Lets every process receive its work before a turn begins.
START_SECONDS = 0.05


@dataclass
class Tally:
    # The seconds of each call that succeeded, and how many of them ended within their turn.
    walls: list[float] = field(default_factory=list)
    in_time: int = 0
    retries: int = 0
    errors: list[str] = field(default_factory=list)

    def transact(self, execute: Callable[..., object], work: Callable[[Any], object]) -> None:
        """Runs `work` through a session's `execute_read` or `execute_write`."""
        attempts, began = itertools.count(), time.monotonic()

        def attempt(tx: Any) -> None:
            self.retries += next(attempts) > 0
            work(tx)

        try:
            execute(attempt)
            self.walls.append(time.monotonic() - began)
        except (DriverError, Neo4jError) as error:
            self.errors.append(str(error))

    def percentile(self, percent: int) -> str:
        walls = sorted(self.walls)
        return f"{walls[len(walls) * percent // 100] * 1e3:.1f}" if walls else ""


def total(tallies: Iterable[Tally]) -> Tally:
    whole = Tally()
    for it in tallies:
        whole.walls += it.walls
        whole.in_time += it.in_time
        whole.retries += it.retries
        whole.errors += it.errors
    return whole


def sleep_until(moment: float) -> None:
    time.sleep(max(0, moment - time.monotonic()))


def update(text: str, parameters: dict[str, str], runner: Any) -> None:
    """`runner` is a session or a transaction."""
    assert runner.run(text, parameters).consume().counters.properties_set, (text, parameters)


def write(
    cluster: Cluster, space: str, text: str, rows: list[dict[str, str]], start: float, end: float
) -> Tally:
    tally, parameters = Tally(), itertools.cycle(rows)
    with cluster.session(space) as session:
        sleep_until(start)
        while time.monotonic() < end:
            tally.in_time = len(tally.walls)
            tally.transact(session.execute_write, partial(update, text, next(parameters)))
    return tally


def together(
    workers: Sequence[Executor], clients: Sequence[Callable[[float, float], Tally]], seconds: float
) -> list[Tally]:
    """Runs one turn. Each client is given its start and its end."""
    start = time.monotonic() + START_SECONDS
    running = [workers[at].submit(it, start, start + seconds) for at, it in enumerate(clients)]
    return [it.result() for it in running]
