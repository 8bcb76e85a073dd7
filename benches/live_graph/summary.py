"""Engram's costs over its peers', beside the targets."""

import math
import statistics
from collections.abc import Iterator
from dataclasses import dataclass

from runner.report import Report, verdict

from .engine import ENGRAM, FALKORDB, LADYBUG
from .measure import UNWRITTEN, Costs


@dataclass
class Outcome:
    graph: str
    reads: dict[str, Costs]
    writes: dict[str, Costs]
    load: Costs
    disk_bytes: dict[str, int]


def ratios(statements: dict[str, Costs], clock: str, *peers: str) -> dict[str, float]:
    """Divides by the best of `peers`. A failure, or a timeout of Engram, gives infinity."""

    def ratio(costs: Costs) -> float:
        if not {ENGRAM, *peers} <= set(costs) or costs[ENGRAM].timed_out:
            return math.inf
        seconds: dict[str, float] = {side: getattr(it, clock) for side, it in costs.items()}
        return seconds[ENGRAM] / min(seconds[it] for it in peers)

    return {name: ratio(costs) for name, costs in statements.items()}


def rows(outcome: Outcome) -> Iterator[list[str]]:
    mean, reads = statistics.geometric_mean, outcome.reads
    for title, statements, peers, ratio_max in (
        ("Reads, over Ladybug's", reads, [LADYBUG], 1),
        ("Reads, over FalkorDB's", reads, [FALKORDB], 1),
        ("The worst read, over the better peer's", reads, [LADYBUG, FALKORDB], 5),
        ("A read after a write, over the same without", reads, [UNWRITTEN], 1.3),
        ("Writes, over FalkorDB's", outcome.writes, [FALKORDB], 2.5),
        ("Load, over FalkorDB's", {"": outcome.load}, [FALKORDB], 1),
    ):
        if statements:
            both = [ratios(statements, it, *peers) for it in ("processor", "wall")]
            processor, wall = (max(it.values()) if peers[1:] else mean(it.values()) for it in both)
            worst = max(statements, key=both[0].__getitem__)
            yield [title, f"{processor:.2f}", f"{wall:.2f}", verdict(processor, ratio_max), worst]
    disk = outcome.disk_bytes[ENGRAM] / outcome.disk_bytes[LADYBUG]
    yield ["Disk, over Ladybug's", f"{disk:.2f}", "", verdict(disk, 3.5), ""]


def show(outcomes: list[Outcome], report: Report) -> None:
    report.paragraph("## Summary")
    report.paragraph(
        "Ratios of reads and writes are geometric means of processor time. "
        "`inf` means that Engram timed out, or that a statement failed."
    )
    report.table("Graph", "Measure", "Ratio", "Wall ratio", "Target", "Worst statement")
    for outcome in outcomes:
        for row in rows(outcome):
            report.row([outcome.graph, *row])
