"""A graph in Ladybug, in this process."""

import os
import time
from collections.abc import Iterator
from contextlib import closing, contextmanager
from pathlib import Path

from query.peer import Ladybug
from query.workloads import Rows

from .engine import LADYBUG, Cost, Engine, disk_bytes
from .graph import Graph, Statement


@contextmanager
def loaded(graph: Graph, directory: Path) -> Iterator[Engine]:
    cores = len(os.sched_getaffinity(0))
    with closing(Ladybug(graph.workload, directory, cores, seconds=0)) as peer:
        # Taken first, so that our choice of indexes cannot ease the target for disk.
        disk = disk_bytes(directory)
        for label, key in graph.indexes:
            # `id` is the primary key.
            if key != "id":
                peer.load(f"CREATE ART INDEX {label}_{key} FOR (n:{label}) ON (n.{key})")
        peer.load("CHECKPOINT")

        def ask(statement: Statement, seconds: float) -> Rows:
            peer.connection.set_query_timeout(int(seconds * 1000))
            return peer.query(statement.text, statement.parameters)

        load = Cost(sum(peer.loading.walls), sum(peer.loading.processors))
        yield Engine(LADYBUG, ask, time.process_time, load, disk)
