"""The workloads' queries through a node, in turns with Ladybug in this process."""

import os
import statistics
import time
from collections.abc import Callable
from contextlib import closing
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from typing import Any

from runner import timing
from runner.report import Report, verdict
from runner.timing import Side

from engram_graph.errors import EngramError

from . import dialect
from .cluster import rows_of, running
from .enlarge import enlarged
from .peer import Ladybug, plain
from .workloads import COMPLEX, COUNTS, SHORT, Case, Query, Rows, Workload

RATIO_MAX = {SHORT: 1.0, COMPLEX: 2.0, COUNTS: 2.0}


@dataclass
class Settings:
    copies: int
    # For the timed turns of one query.
    seconds: float
    # For one call, and for the first pass over the cases of one query.
    limit_seconds: float


@dataclass
class Engine:
    name: str
    ask: Callable[[dict[str, Any]], Rows]
    processor_clock: Callable[[], float]


@dataclass
class Group:
    """The ratios of one group of queries."""

    walls: list[float] = field(default_factory=list)
    processors: list[float] = field(default_factory=list)
    unfinished: list[str] = field(default_factory=list)


class Unfinished(Exception):
    """A query has no times that could be compared."""


def answer(engine: Engine, case: Case, limit_seconds: float) -> Rows:
    try:
        rows: Rows = plain(engine.ask(case.parameters))
    except TimeoutError:
        raise TimeoutError(f"{engine.name} passed the limit of {limit_seconds:g} s") from None
    except (EngramError, RuntimeError) as error:
        raise Unfinished(f"{engine.name} failed with {case.parameters}: {error}") from None
    if case.rows is not None and (reason := case.difference(rows, case.rows)):
        raise Unfinished(f"{engine.name} is wrong with {case.parameters}: {reason}")
    return rows


def checked_cases(query: Query, engines: list[Engine], limit_seconds: float) -> list[Case]:
    """Warms both engines and compares their rows. A slow query keeps only its first cases."""
    deadline, cases = time.monotonic() + limit_seconds, []
    for case in query.cases:
        ours, theirs = (answer(engine, case, limit_seconds) for engine in engines)
        if reason := case.difference(ours, theirs):
            raise Unfinished(f"Engram differs from Ladybug with {case.parameters}: {reason}")
        cases.append(case)
        if time.monotonic() > deadline:
            break
    return cases


def measure(query: Query, engines: list[Engine], settings: Settings) -> list[Side]:
    cases = checked_cases(query, engines, settings.limit_seconds)
    sides = [
        Side([partial(engine.ask, case.parameters) for case in cases], engine.processor_clock)
        for engine in engines
    ]
    timing.in_turns(sides, settings.seconds)
    return sides


def compare(
    binary: Path, workload: Workload, settings: Settings, report: Report
) -> dict[str, Group]:
    groups: dict[str, Group] = {}
    with running(binary) as cluster:
        space = cluster.load(workload.name, workload.import_arguments())
        nodes, edges = (
            space.query(f"MATCH {it} RETURN count(*)").rows[0][0] for it in ("()", "()-->()")
        )
        report.paragraph(f"### {workload.name}: {nodes:,} nodes, {edges:,} relationships")
        report.table("Query", "Cases", *timing.columns("Engram", "Ladybug"))
        space = space.with_options(timeout=settings.limit_seconds)
        cores, directory = len(os.sched_getaffinity(0)), cluster.scratch / "ladybug"
        with closing(Ladybug(workload, directory, cores, settings.limit_seconds)) as peer:
            for query in workload.queries:
                engines = [
                    Engine(
                        "Engram", partial(rows_of, space, query.text), cluster.processor_seconds
                    ),
                    Engine(
                        "Ladybug", partial(peer.query, dialect.adapted(query)), time.process_time
                    ),
                ]
                group = groups.setdefault(query.group, Group())
                try:
                    ours, theirs = measure(query, engines, settings)
                except (TimeoutError, Unfinished) as error:
                    group.unfinished.append(query.name)
                    if isinstance(error, Unfinished):
                        report.fail(f"{workload.name} {query.name}: {error}")
                    reason = "FAILED" if isinstance(error, Unfinished) else str(error)
                    report.row([query.name, reason or "a later call passed the time limit"])
                    continue
                group.walls.append(ours.wall / theirs.wall)
                group.processors.append(ours.processor / theirs.processor)
                report.row([query.name, len(ours.calls), *timing.cells(ours, theirs)])
    return groups


def summary(name: str, group: Group) -> list[str]:
    """A mean without the slowest queries would flatter, so it meets no target."""
    if not group.walls:
        return ["", "", "no query finished"]
    wall, processor = map(statistics.geometric_mean, (group.walls, group.processors))
    incomplete = f"{RATIO_MAX[name]:g}: undecided without {', '.join(group.unfinished)}"
    target = incomplete if group.unfinished else verdict(wall, RATIO_MAX[name])
    return [f"{wall:.2f}", f"{processor:.2f}", target]


def run(
    binary: Path, workloads: list[Workload], scratch: Path, settings: Settings, report: Report
) -> None:
    report.paragraph("## Reads")
    report.paragraph(
        "Engram answers the Python client from one partition of one node, and its processor time "
        "is that of both. Ladybug runs in the client's process, with prepared statements in its "
        "own dialect. Both are warm, and their rows are compared. Wall time is the median of all "
        "calls, and processor time the median of the means of the passes over the cases."
    )
    if settings.copies > 1:
        workloads = workloads + [enlarged(it, settings.copies, scratch) for it in workloads]
    results = {it.name: compare(binary, it, settings, report) for it in workloads}
    report.paragraph("### Geometric means of Engram's time over Ladybug's")
    report.table("Graph", "Queries", "Ratio", "Processor ratio", "Target")
    for graph, groups in results.items():
        for name, group in groups.items():
            report.row([graph, name, *summary(name, group)])
