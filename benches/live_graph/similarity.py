"""A scan with `vector.similarity.cosine` after a write, beside the same scan in numpy."""

from functools import partial
from pathlib import Path

import numpy as np
from query.cluster import rows_of, running
from query.indexes import NEIGHBOURS, Source, Vectors
from runner.report import Report, verdict
from runner.timing import Timer, cells, columns, processor_seconds, turns

from . import chunks
from .engine import await_idle, paused
from .measure import discard_first

RATIO_MAX = 3
SCAN = f"""MATCH (n:Chunk) RETURN n.key
    ORDER BY vector.similarity.cosine(n.embedding, $vector) DESC LIMIT {NEIGHBOURS}"""


def nearest(vectors: Vectors, query: Vectors) -> list[int]:
    """Computes the lengths each time, because Engram is not told that they are 1 either."""
    scores = vectors @ query / np.sqrt(np.einsum("ij,ij->i", vectors, vectors))
    best = np.argpartition(-scores, NEIGHBOURS)[:NEIGHBOURS]
    return [int(it) for it in best[np.argsort(-scores[best])]]


def run(binary: Path, count: int, rounds: int, report: Report) -> None:
    source = Source()
    vectors, queries = source.draw(count), source.draw(rounds + 1)
    with running(binary) as cluster:
        space = chunks.load(cluster.database, vectors)
        clock = partial(processor_seconds, cluster.nodes[0].pid)
        await_idle(clock)
        ours, theirs = Timer(paused(clock)), Timer()
        found, expected = [], []
        for number, timer in turns((ours, theirs), len(queries)):
            if timer is theirs:
                expected.append(timer.call(partial(nearest, vectors, queries[number])))
                continue
            space.query(chunks.TOUCH, {"value": number})
            rows = timer.call(partial(rows_of, space, SCAN, {"vector": queries[number].tolist()}))
            found.append([key for (key,) in rows])
    for query, one, other in zip(queries, found, expected, strict=True):
        # Rounding may swap two nodes with nearly equal scores.
        scores = vectors @ query
        if len(one) != len(other) or not np.allclose(scores[one], scores[other]):
            report.fail(f"the similarity scan found {one}, not {other}")
    discard_first(ours)
    discard_first(theirs)
    report.paragraph("## Similarity scan")
    report.table("Nodes", *columns("Engram", "numpy"), "Target")
    report.row([count, *cells(ours, theirs), verdict(ours.processor / theirs.processor, RATIO_MAX)])
