"""The graph algorithms of Cypher beside igraph: answers, processor time and modularity.

Both run on one thread, in turns, on a graph that is already in their own arrays.
"""

import json
import random
import subprocess
import tempfile
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import igraph
import numpy as np
from runner.needs import WORDNET_GRAPH
from runner.report import Report, verdict
from runner.timing import Timer, turns

WORDNET_NODES = 40_000
WORDNET_EDGES = 108_000
MODULARITY_RATIO_MIN = 0.99
# The fastest run counts.
REPEATS = 3


@dataclass
class Edges:
    name: str
    nodes: int
    sources: np.ndarray
    targets: np.ndarray
    weights: np.ndarray


def shuffled(edges: Edges) -> Edges:
    """Numbers the nodes at random, as the store's hashes do, and sorts the edges by source."""
    numbers = np.random.default_rng(1).permutation(edges.nodes)
    sources, targets = numbers[edges.sources], numbers[edges.targets]
    order = np.lexsort((targets, sources))
    return Edges(edges.name, edges.nodes, sources[order], targets[order], edges.weights[order])


def wordnet(directory: Path) -> Edges:
    with (directory / "edges.jsonl").open() as lines:
        rows = [json.loads(line) for line in lines]
    ids, ends = np.unique([[row["from"], row["to"]] for row in rows], return_inverse=True)
    ends = ends.reshape(-1, 2)
    return Edges(
        "WordNet", len(ids), ends[:, 0], ends[:, 1], np.array([row["weight"] for row in rows])
    )


def generated(scale: int) -> Edges:
    """Groups of 200 nodes with skewed in-degrees. One edge in five leaves its group."""
    nodes, count = scale * WORDNET_NODES, scale * WORDNET_EDGES
    rng = np.random.default_rng(scale)
    sources = rng.integers(nodes, size=count)
    groups = np.where(
        rng.random(count) < 0.8, sources // 200, rng.integers(nodes // 200, size=count)
    )
    targets = 200 * groups + (200 * rng.random(count) ** 2).astype(int)
    return Edges(f"generated x{scale}", nodes, sources, targets, rng.uniform(0.1, 1.0, count))


def graphs(data: Path, scale: int) -> list[Edges]:
    real = [] if WORDNET_GRAPH.optional().problem() else [wordnet(data / "wordnet")]
    return real + [generated(it) for it in sorted({1, scale})]


class Peer:
    """The graph in igraph, and its call for each algorithm."""

    def __init__(self, edges: Edges) -> None:
        pairs = np.column_stack((edges.sources, edges.targets))
        directed = igraph.Graph(edges.nodes, pairs, directed=True)
        self.undirected = undirected = igraph.Graph(edges.nodes, pairs)
        self.weights = weights = edges.weights.tolist()
        # The calls of the base class skip the clustering object that Python would build.
        components = igraph.GraphBase.connected_components
        self.calls: dict[str, Callable[[], Any]] = {
            "PageRank": directed.pagerank,
            "weighted PageRank": lambda: directed.pagerank(weights=weights),
            "personalised PageRank": lambda: directed.personalized_pagerank(
                reset_vertices=range(10)
            ),
            "weak components": lambda: components(directed, "weak"),
            "strong components": lambda: components(directed, "strong"),
            "shortest paths": lambda: undirected.distances(0, weights=weights)[0],
            "communities": lambda: undirected.community_leiden("modularity", weights).membership,
        }

    def judge(self, name: str, ours: np.ndarray, theirs: np.ndarray) -> tuple[str, bool]:
        if name == "communities":
            our, their = (
                self.undirected.modularity(it.astype(int).tolist(), self.weights)
                for it in (ours, theirs)
            )
            return (
                f"modularity {our:.4f}, {our / their:.2%} of igraph's",
                our >= MODULARITY_RATIO_MIN * their,
            )
        if "components" in name:
            same = len(set(ours)) == len(set(theirs)) == len(set(zip(ours, theirs, strict=True)))
        elif "PageRank" in name:
            same = bool(np.abs(ours - theirs).sum() < 1e-8)
        else:
            same = bool(np.allclose(ours, theirs))
        return "same" if same else "DIFFERENT", same


def compare(program: Path, edges: Edges, directory: Path, report: Report) -> None:
    offsets = np.searchsorted(edges.sources, np.arange(edges.nodes + 1))
    for name, array in {
        "offsets": offsets,
        "targets": edges.targets,
        "weights": edges.weights,
    }.items():
        array.astype("<f8").tofile(directory / name)
    peer = Peer(edges)
    with subprocess.Popen(
        [program, directory], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True
    ) as engram:
        assert engram.stdin and engram.stdout
        for name in peer.calls:
            our_times, timer, results = [], Timer(), []
            for _, side in turns((engram, peer), REPEATS):
                if side is peer:
                    results.append(timer.call(peer.calls[name]))
                else:
                    print(name, file=engram.stdin, flush=True)
                    our_times.append(float(engram.stdout.readline()))
            ours, theirs = min(our_times), min(timer.processors)
            their_result = np.array(results[timer.processors.index(theirs)])
            answer, right = peer.judge(name, np.fromfile(directory / "result", "<f8"), their_result)
            if not right:
                report.fail(f"{edges.name}, {name}: {answer}")
            target = verdict(ours / theirs, 1) if "PageRank" in name or "components" in name else ""
            times = [f"{ours * 1e3:.1f}", f"{theirs * 1e3:.1f}", f"{ours / theirs:.2f}"]
            report.row([edges.name, name, *times, target, answer])


def run(program: Path | None, graphs: list[Edges], report: Report) -> None:
    """`program` is the example `algorithms` of engram-cypher."""
    report.paragraph("## Algorithms alone")
    if program is None or not program.exists():
        report.paragraph(
            "Skipped: `--algorithms` must name the example `algorithms` of engram-cypher."
        )
        return
    report.paragraph(f"Processor time on one thread, the fastest of {REPEATS} runs.")
    report.table("Graph", "Algorithm", "Engram, ms", "igraph, ms", "Ratio", "Target", "Answer")
    random.seed(1)
    with tempfile.TemporaryDirectory() as directory:
        for edges in graphs:
            compare(program.resolve(), shuffled(edges), Path(directory), report)
