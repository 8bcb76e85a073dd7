"""Short reads over Bolt and gRPC, beside the same on FalkorDB. Each server has its usual client."""

import argparse
import random
import tempfile
from collections.abc import Callable
from contextlib import closing
from functools import partial
from pathlib import Path
from typing import Any

import neo4j
from falkordb import FalkorDB
from live_graph import on_falkordb
from live_graph.engine import FALKORDB, await_idle
from runner.nodes import start_node
from runner.report import print_header, print_row
from runner.timing import Clock, Timer, processor_seconds, turns

import engram_graph

SPACE = "neo4j"
WARM_UP = 300
TURN_READS = 50
READS = {
    "One node by a property": "MATCH (p:Person {id: $id}) RETURN p.name, p.born",
    "Its 10 neighbours": (
        "MATCH (:Person {id: $id})-[:KNOWS]->(f) RETURN f.id, f.name ORDER BY f.id"
    ),
}
BATCH_ROWS = 1_000
PEOPLE = """UNWIND range($first, $last) AS id
    CREATE (:Person {id: id, name: 'Person ' + toString(id), born: 1950 + id % 60})"""
FRIENDS = """UNWIND range($first, $last) AS id UNWIND range(1, 10) AS step
    WITH id, (id + step * step) % $people AS other
    MATCH (p:Person {id: id}) MATCH (f:Person {id: other}) CREATE (p)-[:KNOWS]->(f)"""
Ask = Callable[[str, dict[str, int]], Any]


def load(ask: Ask, people: int) -> None:
    ask("CREATE INDEX FOR (p:Person) ON (p.id)", {})
    for text in (PEOPLE, FRIENDS):
        for first in range(0, people, BATCH_ROWS):
            last = min(first + BATCH_ROWS, people) - 1
            ask(text, {"first": first, "last": last, "people": people})


def measure(ways: dict[str, tuple[Ask, Clock]], text: str, ids: list[int]) -> dict[str, Timer]:
    """A turn has many reads, because a server may still work after it has answered."""
    timers = {name: Timer(clock) for name, (_, clock) in ways.items()}
    answers: dict[int, object] = {}
    for number, name in turns(ways, len(ids) // TURN_READS):
        if number == WARM_UP // TURN_READS:
            timers[name].reset()
        chosen = ids[number * TURN_READS :][:TURN_READS]
        results = timers[name].run(partial(ways[name][0], text, {"id": it}) for it in chosen)
        rows = [[tuple(row) for row in it] for it in results]
        assert all(rows) and rows == answers.setdefault(number, rows), (name, rows)
    return timers


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", type=Path)
    parser.add_argument("falkordb", type=Path, help="the directory of its installation")
    parser.add_argument("--people", type=int, default=60_000, help="at least 101")
    parser.add_argument("--reads", type=int, default=3_000, help="of each kind, in each way")
    arguments = parser.parse_args()
    with (
        tempfile.TemporaryDirectory() as scratch,
        start_node(arguments.binary, Path(scratch, "node"), "--bolt-listen=127.0.0.1:0") as node,
        neo4j.GraphDatabase.driver(
            f"bolt://{node.addresses['bolt']}", telemetry_disabled=True
        ) as driver,
        driver.session(database=SPACE) as session,
        engram_graph.connect(node.client) as client,
        on_falkordb.server(arguments.falkordb.resolve(), Path(scratch, "peer")) as (pid, port),
        closing(FalkorDB(on_falkordb.HOST, port)) as peer,
    ):
        space, graph = client.space(SPACE), peer.select_graph(SPACE)
        ours, theirs = (partial(processor_seconds, it) for it in (node.pid, pid))
        ways: dict[str, tuple[Ask, Clock]] = {
            FALKORDB: (lambda text, given: graph.query(text, given).result_set, theirs),
            "Bolt, `session.run`": (lambda text, given: list(session.run(text, given)), ours),
            "Bolt, `execute_query` (a transaction)": (
                lambda text, given: driver.execute_query(text, given, database_=SPACE).records,
                ours,
            ),
            "gRPC": (lambda text, given: list(space.query(text, given)), ours),
        }
        for ask, clock in list(ways.values())[:2]:
            load(ask, arguments.people)
            await_idle(clock)
        ids = random.Random(0).choices(range(arguments.people), k=WARM_UP + arguments.reads)
        times = ("p50, µs", "p99, µs", "Server's processor µs")
        print_header("Short reads", "Read", "Way", *times, "Processor ratio")
        for read, text in READS.items():
            timers = measure(ways, text, ids)
            for way, it in timers.items():
                cells = (f"{seconds * 1e6:.0f}" for seconds in (it.wall, it.p99, it.processor))
                print_row(read, way, *cells, f"{it.processor / timers[FALKORDB].processor:.2f}")


if __name__ == "__main__":
    main()
