"""Engram's processor time over that of the other sides, beside the targets."""

import math
import statistics
from collections.abc import Iterator

from live_graph.engine import ENGRAM, FALKORDB, LADYBUG
from live_graph.measure import Costs
from runner.report import Report, verdict

NEUG, THREE_NODES, FRAGMENTS, BASELINE = "NeuG", "Three nodes", "Three without copies", "Baseline"
PEERS = (NEUG, LADYBUG, FALKORDB)

# The reads that take less than 1 ms at scale 0.1. The list is fixed, so that a read that becomes
# faster stays in the mean.
SHORT = {*(f"short-{it}" for it in range(1, 8)), "complex-13"}


def ratios(results: dict[str, Costs], side: str, others: tuple[str, ...]) -> dict[str, float]:
    """Divides by the best of `others`. A failure or a timeout of `side` gives infinity.

    One of `others` that timed out counts with the time that it had used by then.
    """
    found = {}
    for name, costs in results.items():
        if side not in costs or costs[side].timed_out:
            found[name] = math.inf
        elif times := [costs[it].processor for it in others if it in costs]:
            found[name] = costs[side].processor / min(times)
    return found


def rows(results: dict[str, Costs]) -> Iterator[list[str]]:
    long = {name: it for name, it in results.items() if name not in SHORT}
    short = {name: it for name, it in results.items() if name in SHORT}
    sides = {side for costs in results.values() for side in costs}
    for title, reads, side, others, targets in (
        ("Long reads, over the best peer for each", long, ENGRAM, PEERS, (0.8, 4)),
        *((f"Long reads, over {it}", long, ENGRAM, (it,), ()) for it in PEERS),
        ("Short reads, over FalkorDB", short, ENGRAM, (FALKORDB,), ()),
        ("Long reads on three nodes, over one", long, THREE_NODES, (ENGRAM,), (2.5, 6)),
        ("Short reads on three nodes, over one", short, THREE_NODES, (ENGRAM,), (4,)),
        ("Long reads on three nodes without copies", long, FRAGMENTS, (ENGRAM,), ()),
        ("Short reads on three nodes without copies", short, FRAGMENTS, (ENGRAM,), ()),
        ("All reads, over the baseline", results, ENGRAM, (BASELINE,), ()),
    ):
        if side in sides and sides & set(others) and (found := ratios(reads, side, others)):
            worst = max(found, key=found.__getitem__)
            figures = statistics.geometric_mean(found.values()), found[worst]
            verdicts = "; ".join(map(verdict, figures, targets))
            yield [title, str(len(found)), *(f"{it:.2f}" for it in figures), worst, verdicts]


def show(graph: str, results: dict[str, Costs], report: Report) -> None:
    report.paragraph(f"## {graph}: ratios")
    report.table("Measure", "Reads", "Geometric mean", "Worst", "Worst read", "Target")
    for row in rows(results):
        report.row(row)
