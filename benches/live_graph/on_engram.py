"""A graph in one Engram node, which indexes every property of nodes by itself."""

from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from functools import cache, partial
from pathlib import Path
from typing import Any

from query.cluster import rows_of, running
from query.workloads import Rows
from runner.timing import processor_seconds

import engram_graph
from engram_graph.errors import EngramError

from .engine import (
    BUSY_SECONDS_MAX,
    ENGRAM,
    FIRST_STATEMENT,
    Ask,
    Cost,
    Server,
    cost_of_load,
    disk_bytes,
    late_work,
)
from .graph import Graph, Statement

SPACE = "live"
# A checkpoint of few changes waits so long: WAIT in crates/node/cluster/src/replica/checkpoints.rs.
CHECKPOINT_WAIT_SECONDS = 60


def asking(space: Any) -> Ask:
    # Making a handle is no part of a statement's time.
    limited = cache(space.with_options)

    def ask(statement: Statement, seconds: float) -> Rows:
        try:
            return rows_of(limited(timeout=seconds), statement.text, statement.parameters)
        except EngramError as error:
            raise RuntimeError(str(error)) from error

    return ask


@contextmanager
def connected(address: str) -> Iterator[Ask]:
    with engram_graph.connect(address, timeout=60) as database:
        yield asking(database.space(SPACE))


@contextmanager
def loaded(
    graph: Graph, binary: Path, meanwhile: Callable[[], object] = lambda: None
) -> Iterator[Server]:
    """Calls `meanwhile` once the node is idle, during the wait for its last checkpoint."""
    files = graph.workload.import_arguments()
    with running(binary) as cluster:
        clock = partial(processor_seconds, cluster.nodes[0].pid)
        connect = partial(connected, cluster.nodes[0].client)

        def load() -> None:
            space = cluster.load(SPACE, files)
            space.with_options(timeout=BUSY_SECONDS_MAX).query(FIRST_STATEMENT.text)

        def watch() -> tuple[Cost, int]:
            return late_work(clock, CHECKPOINT_WAIT_SECONDS), disk_bytes(cluster.scratch / "node0")

        early = cost_of_load(load, clock)
        with ThreadPoolExecutor(1) as pool:
            watched = pool.submit(watch)
            meanwhile()
            late, disk = watched.result()
        cost = Cost(early.wall + late.wall, early.processor + late.processor)
        with connect() as ask:
            yield Server(ENGRAM, ask, clock, cost, disk, connect, clock)
