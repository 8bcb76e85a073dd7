"""A graph in one Engram node, which indexes every property of nodes by itself."""

from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path

from query.cluster import rows_of, running
from query.workloads import Rows
from runner.timing import processor_seconds

from engram_graph.errors import EngramError

from .engine import ENGRAM, Engine, cost_of_load, disk_bytes
from .graph import Graph, Statement


@contextmanager
def loaded(graph: Graph, binary: Path) -> Iterator[Engine]:
    with running(binary) as cluster:
        clock = partial(processor_seconds, cluster.nodes[0].pid)
        load = cost_of_load(partial(cluster.load, "live", graph.workload.import_arguments()), clock)
        space = cluster.database.space("live")

        def ask(statement: Statement, seconds: float) -> Rows:
            limited = space.with_options(timeout=seconds)
            try:
                return rows_of(limited, statement.text, statement.parameters)
            except EngramError as error:
                raise RuntimeError(str(error)) from error

        yield Engine(ENGRAM, ask, clock, load, disk_bytes(cluster.scratch / "node0"))
