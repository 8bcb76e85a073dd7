"""Transactions of very many records, and how long another client waits beside them."""

import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

from query.cluster import Cluster, rows_of, running
from runner import machine
from runner.report import Report

import engram_graph
from engram_graph.errors import EngramError

SPACE = "large"
PAUSE_SECONDS = 0.02
# The nodes, each with one partition.
LAYOUTS = (1, 3)
OTHER_WRITE = "CREATE (:Other)"
NODES, EDGES = "MATCH (n:Item) RETURN count(n)", "MATCH (:Hub)-[r:HAS]->() RETURN count(r)"
# Each statement, a read that shows its effect, and the multiple of the records that this returns.
STEPS = {
    "Create nodes": ("UNWIND range(1, $records) AS n CREATE (:Item {n: n})", NODES, 1),
    "Set a property": (
        "MATCH (n:Item) SET n.seen = 2",
        "MATCH (n:Item) RETURN sum(n.seen)",
        2,
    ),
    "Create a hub's edges": ("MATCH (hub:Hub), (n:Item) CREATE (hub)-[:HAS]->(n)", EDGES, 1),
    "Delete the hub": ("MATCH (hub:Hub) DETACH DELETE hub", EDGES, 0),
    "Delete the nodes": ("MATCH (n:Item) DETACH DELETE n", NODES, 0),
}


def write_beside(cluster: Cluster, done: threading.Event) -> tuple[float, float]:
    """Returns the longest write in seconds, and the greatest anonymous memory of a node."""
    longest, peak = 0.0, 0.0
    with engram_graph.connect(cluster.nodes[-1].client, timeout=60) as database:
        while not done.wait(PAUSE_SECONDS):
            began = time.monotonic()
            database.space(SPACE).query(OTHER_WRITE)
            longest = max(longest, time.monotonic() - began)
            peak = max(peak, *(machine.anonymous_mebibytes(it.pid) for it in cluster.nodes))
    return longest, peak


def measure(cluster: Cluster, space: Any, text: str, records: int) -> list[str]:
    done = threading.Event()
    with ThreadPoolExecutor(1) as pool:
        beside, began = pool.submit(write_beside, cluster, done), time.monotonic()
        try:
            space.query(text, {"records": records})
            seconds = time.monotonic() - began
        finally:
            done.set()
        longest, peak = beside.result()
    return [f"{seconds:.1f}", f"{longest:.2f}", f"{peak:.0f}"]


def run(binary: Path, records: int, report: Report) -> None:
    report.paragraph(f"## Transactions of {records:,} records")
    report.table("Statement", "Nodes", "Wall s", "Longest other write, s", "Peak of a node, MiB")
    for nodes in LAYOUTS:
        with running(binary, nodes) as cluster:
            cluster.run("space", "create", SPACE, f"--partitions={nodes}", "--replicas=1")
            space = cluster.database.space(SPACE)
            space.query("CREATE (:Hub)")
            for name, (text, check, factor) in STEPS.items():
                try:
                    report.row([name, nodes, *measure(cluster, space, text, records)])
                except EngramError as error:
                    report.fail(f"{name} on {nodes} nodes: {error}")
                    break
                if (rows := rows_of(space, check, {})) != [[factor * records]]:
                    report.fail(f"{name} on {nodes} nodes: the check returned {rows}")
