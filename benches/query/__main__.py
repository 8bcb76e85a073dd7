"""Checks Cypher's answers, and times it beside `remember` and igraph.

It fails on a wrong answer or an error. The report says which times meet their targets.
"""

import argparse
import os
import sys
from dataclasses import replace
from pathlib import Path

from runner.needs import data_directory
from runner.report import Report

from . import algorithms, answers, indexes, procedures, workloads, writes
from .workloads import Workload

PARTS = ("answers", "writes", "indexes", "algorithms")


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="query", description=__doc__)
    add = parser.add_argument
    add("binary", type=Path)
    add("parts", nargs="*", metavar="PART", help=f"{', '.join(PARTS)} (default: all)")
    add("--queries", nargs="+", metavar="NAME", help="only these, such as short-1 or q6")
    add("--copies", type=int, default=10, help="size of the generated graphs; 1 skips the large")
    add("--seconds", type=float, default=1, help="of turns for each read; a write gets five times")
    add("--nodes", type=int, default=10_000, help="in the smaller of the two vector indexes")
    add("--cores", type=int, help="keep both engines and the client on this many (default: all)")
    add("--algorithms", type=Path, metavar="PROGRAM", help="the example of engram-cypher")
    add("--output", type=Path, help="a file for the report")
    options = parser.parse_intermixed_args()
    if unknown := set(options.parts) - set(PARTS):
        parser.error(f"no part is named {min(unknown)}; use {', '.join(PARTS)}")
    if (
        options.copies < 1
        or options.nodes < 100
        or (options.cores is not None and options.cores < 1)
    ):
        parser.error("--copies and --cores must be positive, and --nodes at least 100")
    return options


def selected(names: list[str] | None, *some: Workload) -> list[Workload]:
    if names is None:
        return list(some)
    if unknown := set(names) - {query.name for it in some for query in it.queries}:
        sys.exit(f"no query is named {min(unknown)}; use a name such as short-1, complex-1 or q1")
    kept = (replace(it, queries=[q for q in it.queries if q.name in names]) for it in some)
    return [it for it in kept if it.queries]


def run(part: str, options: argparse.Namespace, data: Path, report: Report) -> None:
    binary = options.binary.resolve()
    if part == "answers":
        counts = (workloads.lsqb(data, it) for it in ("example", "sf0.003"))
        answers.run(binary, selected(options.queries, workloads.snb(data), *counts), report)
    elif part == "writes":
        writes.run(binary, 5 * options.seconds, report)
    elif part == "indexes":
        indexes.run(binary, options.nodes, report)
    else:
        graphs = algorithms.graphs(data, options.copies)
        algorithms.run(options.algorithms, graphs, report)
        procedures.run(binary, graphs, options.seconds, report)


def main() -> int:
    options, data = parse_arguments(), data_directory()
    cores = sorted(os.sched_getaffinity(0))[: options.cores]
    os.sched_setaffinity(0, cores)
    report = Report()
    report.line("# Cypher")
    report.paragraph(
        "Queries derived from LDBC's SNB Interactive and LSQB workloads; the figures are not "
        f"audited. Cores: {len(cores)}. Load average at the start: {os.getloadavg()[0]:.1f}."
    )
    try:
        for part in options.parts or PARTS:
            run(part, options, data, report)
    finally:
        report.show_failures()
        if options.output:
            options.output.parent.mkdir(parents=True, exist_ok=True)
            options.output.write_text("\n".join(report.lines) + "\n")
    return 1 if report.failures else 0


if __name__ == "__main__":
    sys.exit(main())
