"""A short read with Neo4j's Python driver over Bolt, beside the same with Engram's client."""

import argparse
import random
import tempfile
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import Any

import neo4j
from runner.nodes import start_node
from runner.report import print_header, print_row
from runner.timing import Clock, Timer, milliseconds, turns, with_servers

import engram_graph

SPACE = "neo4j"
WARM_UP = 300
READS = {
    "One node by a property": "MATCH (p:Person {id: $id}) RETURN p.name, p.born",
    "Its 10 neighbours": (
        "MATCH (:Person {id: $id})-[:KNOWS]->(f) RETURN f.id, f.name ORDER BY f.id"
    ),
}
Way = Callable[[str, int], list[tuple[Any, ...]]]


def load(session: Any, people: int) -> None:
    session.run(
        "UNWIND range(0, $people - 1) AS id CALL (id) {"
        " CREATE (:Person {id: id, name: 'Person ' + id, born: 1950 + id % 60})"
        " } IN TRANSACTIONS OF 1000 ROWS",
        people=people,
    ).consume()
    for step in range(1, 11):
        session.run(
            "MATCH (p:Person) CALL (p) {"
            " MATCH (f:Person {id: (p.id + $offset) % $people}) CREATE (p)-[:KNOWS]->(f)"
            " } IN TRANSACTIONS OF 1000 ROWS",
            offset=step * step,
            people=people,
        ).consume()


def measure(ways: dict[str, Way], text: str, ids: list[int], clock: Clock) -> dict[str, Timer]:
    timers = {name: Timer(clock) for name in ways}
    answers: dict[int, object] = {}
    for number, name in turns(ways, len(ids)):
        if number == WARM_UP:
            timers[name].reset()
        rows = timers[name].call(partial(ways[name], text, ids[number]))
        assert rows and rows == answers.setdefault(number, rows), (name, rows)
    return timers


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", type=Path)
    parser.add_argument("--people", type=int, default=10_000, help="at least 101")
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
    ):
        load(session, arguments.people)
        space = client.space(SPACE)
        ways: dict[str, Way] = {
            "Engram": lambda text, id: [tuple(it) for it in space.query(text, {"id": id})],
            "Bolt, `session.run`": lambda text, id: [tuple(it) for it in session.run(text, id=id)],
            "Bolt, `execute_query` (a transaction)": lambda text, id: [
                tuple(it) for it in driver.execute_query(text, id=id, database_=SPACE).records
            ],
        }
        ids = random.Random(0).choices(range(arguments.people), k=WARM_UP + arguments.reads)
        times = ("p50, ms", "p99, ms", "Processor ms")
        print_header("Short reads", "Read", "Way", *times, "p50 to Engram's", "Processor ratio")
        for read, text in READS.items():
            timers = measure(ways, text, ids, with_servers(node.pid))
            base = timers["Engram"]
            for way, it in timers.items():
                ratios = f"{it.wall / base.wall:.2f}", f"{it.processor / base.processor:.2f}"
                print_row(read, way, *milliseconds(it.wall, it.p99, it.processor), *ratios)


if __name__ == "__main__":
    main()
