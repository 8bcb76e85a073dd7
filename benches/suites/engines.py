"""Loads the graph into each engine."""

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from live_graph import on_falkordb
from live_graph.engine import BUSY_SECONDS_MAX, FIRST_STATEMENT, Cost, Engine, await_idle
from live_graph.graph import Graph, Statement
from live_graph.on_engram import SPACE, asking
from query.cluster import running
from runner.timing import processor_seconds

# The labels and properties by which the reads find nodes.
INDEXES = [(it, "name") for it in ("Tag", "TagClass", "Country")]
INDEXES += [("Person", "id"), ("Person", "firstName"), ("Message", "id"), ("Tag", "id")]


@contextmanager
def engram(name: str, graph: Graph, binary: Path, nodes: int = 1, *options: str) -> Iterator[Engine]:
    """Each node has one partition."""
    with running(binary, nodes, *options) as cluster:

        def clock() -> float:
            return sum(processor_seconds(it.pid) for it in cluster.nodes)

        ask = asking(cluster.load(SPACE, graph.workload.import_arguments(), nodes))
        if (used := cluster.primaries(SPACE)) != nodes:
            raise RuntimeError(f"the graph is on {used} of {nodes} nodes")
        ask(FIRST_STATEMENT, BUSY_SECONDS_MAX)
        await_idle(clock)
        yield Engine(name, ask, clock, Cost(0, 0), 0)


@contextmanager
def falkordb(graph: Graph, prefix: Path, directory: Path) -> Iterator[Engine]:
    with on_falkordb.loaded(graph, prefix, directory) as server:
        # Its loader gives a node one label.
        for label in ("Post", "Comment"):
            server.ask(Statement(f"MATCH (n:{label}) SET n:Message"), BUSY_SECONDS_MAX)
        await_idle(server.clock)
        yield server
