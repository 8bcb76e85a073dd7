"""A short read with Neo4j's Python driver over Bolt, beside the same with Engram's over gRPC."""

import argparse
import json
import os
import random
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import neo4j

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


@contextmanager
def node(binary: Path) -> Iterator[dict[str, str]]:
    """Yields its addresses."""
    # The user's settings could make the node join a real cluster.
    environment = {name: it for name, it in os.environ.items() if not name.startswith("ENGRAM_")}
    with tempfile.TemporaryDirectory() as directory:
        ports = [f"--{port}listen=127.0.0.1:0" for port in ("", "peer-", "http-", "bolt-")]
        command = [str(binary), "start", f"--data-dir={directory}", *ports]
        addresses = Path(directory, "addresses.json")
        with subprocess.Popen(command, env=environment, stderr=subprocess.DEVNULL) as process:
            try:
                while not addresses.exists():
                    if process.poll() is not None:
                        sys.exit(f"the node did not start: {' '.join(command)}")
                    time.sleep(0.02)
                yield json.loads(addresses.read_text())
            finally:
                process.kill()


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


def measure(ways: dict[str, Way], text: str, ids: list[int]) -> dict[str, list[float]]:
    """The ways take turns in a random order, so that all meet the same conditions."""
    times: dict[str, list[float]] = {name: [] for name in ways}
    order = random.Random(1)
    for id in ids:
        answers = []
        for name in order.sample(list(ways), len(ways)):
            began = time.perf_counter()
            answers.append(ways[name](text, id))
            times[name].append(time.perf_counter() - began)
        assert answers[0] and all(it == answers[0] for it in answers), answers
    return {name: some[WARM_UP:] for name, some in times.items()}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", type=Path)
    parser.add_argument("--people", type=int, default=10_000, help="at least 101")
    parser.add_argument("--reads", type=int, default=3_000, help="of each kind, in each way")
    arguments = parser.parse_args()
    with (
        node(arguments.binary.resolve()) as addresses,
        neo4j.GraphDatabase.driver(
            f"bolt://{addresses['bolt']}", telemetry_disabled=True
        ) as driver,
        driver.session(database=SPACE) as session,
        engram_graph.connect(addresses["client"]) as client,
    ):
        load(session, arguments.people)
        space = client.space(SPACE)
        ways: dict[str, Way] = {
            "gRPC": lambda text, id: [tuple(it) for it in space.query(text, {"id": id})],
            "Bolt, `session.run`": lambda text, id: [tuple(it) for it in session.run(text, id=id)],
            "Bolt, `execute_query` (a transaction)": lambda text, id: [
                tuple(it) for it in driver.execute_query(text, id=id, database_=SPACE).records
            ],
        }
        ids = random.Random(0).choices(range(arguments.people), k=WARM_UP + arguments.reads)
        print("| Read | Way | p50 | p99 | p50 to gRPC's |\n| --- | --- | --- | --- | --- |")
        for read, text in READS.items():
            times = measure(ways, text, ids)
            for way, some in times.items():
                p50, p99 = statistics.median(some), statistics.quantiles(some, n=100)[98]
                ratio = p50 / statistics.median(times["gRPC"])
                print(f"| {read} | {way} | {p50 * 1e3:.2f} ms | {p99 * 1e3:.2f} ms | {ratio:.2f} |")


if __name__ == "__main__":
    main()
