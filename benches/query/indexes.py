"""A declared vector index at two sizes: the time of a query, alone and after a write."""

import base64
import itertools
import statistics
import time
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from typing import Any

import numpy as np
from numpy.typing import NDArray
from runner.report import Report, verdict
from runner.timing import Timer, milliseconds, turns

from engram_graph.errors import DeadlineExceededError

from .cluster import running

RATIO_MAX = 2
RECALL_MIN = 0.95
GROWTH = 10
DIMENSION = 384
# Like embeddings of texts, the vectors lie in clusters, near a space of few dimensions.
HIDDEN_DIMENSION = 32
CLUSTERS = 200
NEIGHBOURS = 10
ROUNDS = 300

INDEX = f"""CREATE VECTOR INDEX near FOR (n:Chunk) ON n.embedding
            OPTIONS {{indexConfig: {{`vector.dimensions`: {DIMENSION}}}}}"""
QUERY = f"""CALL db.index.vector.queryNodes('near', {NEIGHBOURS}, $vector) YIELD node
            RETURN node.key"""
WRITE = """MERGE (n:Chunk {key: $key})
           WITH n CALL db.create.setNodeVectorProperty(n, 'embedding', $vector)"""

Vectors = NDArray[np.float32]


class Source:
    def __init__(self) -> None:
        self.random = np.random.default_rng(1)
        self.centres = self.random.normal(size=(CLUSTERS, HIDDEN_DIMENSION))
        self.basis = self.random.normal(size=(HIDDEN_DIMENSION, DIMENSION))

    def draw(self, count: int) -> Vectors:
        """Of unit length."""
        hidden = self.centres[self.random.integers(CLUSTERS, size=count)]
        hidden = hidden + self.random.normal(size=hidden.shape)
        vectors = hidden @ self.basis + self.random.normal(size=(count, DIMENSION))
        unit: Vectors = (vectors / np.linalg.norm(vectors, axis=1, keepdims=True)).astype("<f4")
        return unit


@dataclass
class Size:
    space: Any
    vectors: Vectors
    alone: Timer
    after_write: Timer
    first_seconds: float = 0
    ready_seconds: float = 0
    answers: list[list[int]] = field(default_factory=list)
    recalls: list[float] = field(default_factory=list)

    def load(self) -> None:
        def record(key: int) -> dict[str, Any]:
            packed = "f32:" + base64.b64encode(self.vectors[key].tobytes()).decode()
            properties = {"key": key, "embedding": {"$vector": packed}}
            return {"id": f"c{key}", "labels": ["Chunk"], "properties": properties}

        self.space.remember_many(map(record, range(len(self.vectors))), progress=False)
        self.space.query(INDEX)
        began = time.perf_counter()
        self.ask(self.vectors[0])
        self.first_seconds = time.perf_counter() - began
        await_index(self.space)
        self.ready_seconds = time.perf_counter() - began

    def ask(self, vector: Vectors) -> list[int]:
        return [row[0] for row in self.space.query(QUERY, {"vector": vector.tolist()}).rows]

    def write(self, key: int, vector: Vectors) -> None:
        self.space.query(WRITE, {"key": key, "vector": vector.tolist()})
        self.vectors[key] = vector

    def note_recall(self, queries: Vectors) -> None:
        for scores, found in zip(queries @ self.vectors.T, self.answers, strict=True):
            exact = np.argpartition(-scores, NEIGHBOURS)[:NEIGHBOURS]
            self.recalls.append(len(set(found) & set(exact.tolist())) / NEIGHBOURS)


def await_index(space: Any) -> None:
    """Each call is short, so that linking may take longer than a statement."""
    for attempt in itertools.count():
        try:
            space.query("CALL db.awaitIndexes(30)")
            return
        except DeadlineExceededError:
            if attempt == 60:
                raise


def measure(sizes: list[Size], source: Source, report: Report) -> None:
    written = source.draw(ROUNDS)
    for number, size in turns(sizes, ROUNDS):
        key = int(source.random.integers(len(size.vectors)))
        size.write(key, written[number])
        if size.after_write.call(partial(size.ask, written[number]))[0] != key:
            report.fail(f"a query of {len(size.vectors):,} nodes missed the write before it")
    queries = source.draw(ROUNDS)
    for number, size in turns(sizes, ROUNDS):
        size.answers.append(size.alone.call(partial(size.ask, queries[number])))
    for size in sizes:
        size.note_recall(queries)


def run(binary: Path, nodes: int, report: Report) -> None:
    report.paragraph("## Vector index")
    report.paragraph(
        f"One Python client and one node. The {NEIGHBOURS} nearest of synthetic vectors with "
        f"{DIMENSION} components; medians of {ROUNDS} queries. A write replaces one vector."
    )
    source = Source()
    with running(binary) as cluster:
        sizes = [
            Size(
                cluster.database.space(f"chunks{count}", create=True),
                source.draw(count),
                alone=Timer(cluster.processor_seconds),
                after_write=Timer(cluster.processor_seconds),
            )
            for count in (nodes, GROWTH * nodes)
        ]
        for size in sizes:
            size.load()
        measure(sizes, source, report)
    timed = [
        f"{it}, {unit}" for unit in ("ms", "processor ms") for it in ("Query", "After a write")
    ]
    report.table("Nodes", "First query, s", "Linked, s", *timed, "Recall")
    medians = [
        (it.alone.wall, it.after_write.wall, it.alone.processor, it.after_write.processor)
        for it in sizes
    ]
    for size, seconds in zip(sizes, medians, strict=True):
        recall = statistics.mean(size.recalls)
        times = [f"{size.first_seconds:.2f}", f"{size.ready_seconds:.2f}", *milliseconds(*seconds)]
        report.row([f"{len(size.vectors):,}", *times, f"{recall:.3f}"])
        if recall < RECALL_MIN:
            report.fail(f"the recall at {len(size.vectors):,} nodes is {recall:.3f}")
    ratios = [large / small for small, large in zip(*medians, strict=True)]
    report.row(["Ratio", "", "", *(f"{it:.2f} ({verdict(it, RATIO_MAX)})" for it in ratios), ""])
