"""Every known answer, on one partition of one node and on four partitions of three nodes."""

import time
from pathlib import Path
from typing import Any

from runner.report import Report

from engram_graph.errors import EngramError

from .cluster import running
from .workloads import Case, Query, Workload

# Nodes and partitions.
LAYOUTS = ((1, 1), (3, 4))


def mistake(space: Any, query: Query, case: Case) -> str | None:
    assert case.rows is not None
    try:
        result = space.query(query.text, case.parameters)
    except EngramError as error:
        return str(error)
    if result.columns != query.columns:
        return f"the columns are {result.columns}, not {query.columns}"
    return case.difference(result.rows, case.rows)


def check(space: Any, workload: Workload, layout: str, report: Report) -> None:
    right, times = 0, []
    for query in workload.queries:
        for case in query.cases:
            began = time.perf_counter()
            if reason := mistake(space, query, case):
                report.fail(f"{workload.name} {query.name} {case.parameters}, {layout}: {reason}")
            else:
                right += 1
            times.append((time.perf_counter() - began, query.name))
    seconds, slowest = max(times)
    total = f"{sum(it for it, _ in times):.1f}"
    score = f"{right} of {len(times)}"
    report.row([workload.name, layout, score, total, f"{slowest}, {seconds:.2f} s"])


def run(binary: Path, workloads: list[Workload], report: Report) -> None:
    report.paragraph("## Answers")
    report.paragraph("Each layout must return the known rows, so their rows are equal too.")
    report.table("Graph", "Layout", "Right", "Seconds", "Slowest case")
    for nodes, partitions in LAYOUTS:
        layout = f"{partitions} partitions on {nodes} nodes" if nodes > 1 else "1 partition"
        with running(binary, nodes) as cluster:
            for workload in workloads:
                space = cluster.load(workload.name, workload.import_arguments(), partitions)
                if (used := cluster.primaries(workload.name)) != nodes:
                    report.fail(f"{workload.name} is on {used} of {nodes} nodes")
                check(space, workload, layout, report)
