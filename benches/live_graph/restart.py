"""The first use of each kind of declared index after `kill -9`."""

import tempfile
import time
from functools import partial
from pathlib import Path

from query.cluster import rows_of
from query.indexes import INDEX, Source, await_index
from runner.nodes import start_node
from runner.report import Report, verdict
from runner.timing import Timer, processor_seconds

import engram_graph

from . import chunks
from .engine import await_idle

SECONDS_MAX = 2
LIMIT_SECONDS = 600
KEY = 7
# The declaration of each index, and a query that finds the node KEY through it.
INDEXES = {
    "Edge property": (
        "CREATE INDEX FOR ()-[r:NEXT]-() ON r.position",
        f"MATCH ()-[r:NEXT]->(n) WHERE r.position = {KEY} RETURN n.key",
    ),
    "Full text": (
        "CREATE FULLTEXT INDEX texts FOR (n:Chunk) ON EACH [n.text]",
        f"CALL db.index.fulltext.queryNodes('texts', 'c{KEY}') YIELD node RETURN node.key",
    ),
    "Vector": (
        INDEX,
        "CALL db.index.vector.queryNodes('near', 1, $vector) YIELD node RETURN node.key",
    ),
}


def run(binary: Path, count: int, report: Report) -> None:
    vectors = Source().draw(count)
    parameters = {"vector": vectors[KEY].tolist()}
    connect = partial(engram_graph.connect, timeout=LIMIT_SECONDS)
    report.paragraph("## First use of an index after a kill")
    report.table("Index", "Nodes", "Start, s", "First use, s", "Processor s", "Target")
    with tempfile.TemporaryDirectory() as scratch:
        # Leaving the block of a node kills it.
        start = partial(start_node, binary, Path(scratch, "node"))
        with start() as node, connect(node.client) as database:
            space = chunks.load(database, vectors)
            for declaration, query in INDEXES.values():
                space.query(declaration)
                space.query(query, parameters)
            await_index(space)
            await_idle(partial(processor_seconds, node.pid))
            space.query(chunks.TOUCH, {"value": 1})
        for name, (_, query) in INDEXES.items():
            began = time.monotonic()
            with start() as node, connect(node.client) as database:
                space, timer = database.space("chunks"), Timer(partial(processor_seconds, node.pid))
                space.query("MATCH (n:Chunk {key: 0}) RETURN n.key")
                started = time.monotonic() - began
                rows = timer.call(partial(rows_of, space, query, parameters))
            if rows != [[KEY]]:
                report.fail(f"{name} index after a kill: found {rows}, not node {KEY}")
            times = (f"{it:.2f}" for it in (started, timer.wall, timer.processor))
            report.row([name, count, *times, verdict(timer.wall, SECONDS_MAX)])
