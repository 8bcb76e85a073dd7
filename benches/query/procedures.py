"""PageRank and components as Cypher procedures of a node, in turns with igraph."""

import math
import time
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any

import igraph
import numpy as np
from runner import timing
from runner.report import Report
from runner.timing import Side

from . import tables
from .algorithms import Edges
from .cluster import Cluster, running


@dataclass
class Procedure:
    name: str
    call: str
    peer: Callable[[Any], Any]
    # A number that sums the answer up: in Cypher, and from igraph's result.
    digest: str
    peer_digest: Callable[[Any], float]


def components(mode: str) -> Procedure:
    return Procedure(
        f"{mode} components",
        f"CALL engram.{mode}Components() YIELD component",
        lambda graph: igraph.GraphBase.connected_components(graph, mode),
        "WITH component, count(*) AS members RETURN sum(members * members)",
        lambda membership: float(np.square(np.bincount(membership)).sum()),
    )


PROCEDURES = (
    Procedure(
        "PageRank",
        "CALL engram.pageRank({weightProperty: null}) YIELD score",
        lambda graph: graph.pagerank(),
        "RETURN sum(score * score)",
        lambda scores: float(np.square(scores).sum()),
    ),
    components("weak"),
    components("strong"),
)


def load(cluster: Cluster, nodes: int, pairs: np.ndarray) -> Any:
    node_file, edge_file = cluster.scratch / "nodes.csv", cluster.scratch / "edges.csv"
    tables.write(node_file, [["id:ID(Node)"], *([str(it)] for it in range(nodes))])
    tables.write(edge_file, [[":START_ID(Node)", ":END_ID(Node)"], *pairs.astype(str).tolist()])
    return cluster.load("graph", [f"--memories=Node={node_file}", f"--edges=LINK={edge_file}"])


def compare(binary: Path, edges: Edges, seconds: float, report: Report) -> None:
    # An import would merge parallel edges.
    pairs = np.unique(np.column_stack((edges.sources, edges.targets)), axis=0)
    pairs = pairs[pairs[:, 0] != pairs[:, 1]]
    graph = igraph.Graph(edges.nodes, pairs, directed=True)
    with running(binary) as cluster:
        space = load(cluster, edges.nodes, pairs)
        for it in PROCEDURES:
            found = space.query(f"{it.call} {it.digest}").rows[0][0]
            wanted = it.peer_digest(it.peer(graph))
            if not (same := math.isclose(found, wanted, rel_tol=1e-7)):
                report.fail(f"{edges.name}: `{it.call} {it.digest}` is {found}, not {wanted}")
            call = partial(space.query, f"{it.call} RETURN count(*)")
            ours = Side([call], cluster.processor_seconds)
            theirs = Side([partial(it.peer, graph)], time.process_time)
            timing.in_turns([ours, theirs], seconds)
            answer = "same" if same else "DIFFERENT"
            report.row([edges.name, it.name, *timing.cells(ours, theirs), answer])


def run(binary: Path, graphs: list[Edges], seconds: float, report: Report) -> None:
    report.paragraph("## Algorithms through a node")
    report.paragraph(
        "`CALL ... RETURN count(*)` from the Python client. Engram's time includes copying the "
        "graph out of the engine's arrays; igraph's graph is already built."
    )
    report.table("Graph", "Algorithm", *timing.columns("Engram", "igraph"), "Answer")
    for edges in graphs:
        compare(binary, edges, seconds, report)
