"""Measures transactions on three nodes with three replicas, through Neo4j's driver.

It fails if a call fails or an answer is wrong.
"""

import argparse
import multiprocessing
import sys
from concurrent.futures import ProcessPoolExecutor
from contextlib import ExitStack
from pathlib import Path

from runner.report import Report
from runner.results import identify

from . import conflicts, latency, readers
from .clients import CLIENTS_MAX
from .cluster import SPACES, running

PARTS = ("latency", "readers", "hub", "unrelated")


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="transactions", description=__doc__)
    add = parser.add_argument
    add("binary", type=Path)
    add("parts", nargs="*", metavar="PART", help=f"{', '.join(PARTS)} (default: all)")
    add("--baseline", help="another binary, built with the same profile")
    add("--seconds", type=float, default=2, help="of one turn of concurrent clients")
    add("--reads", type=int, default=100, help="per second, in the part readers")
    add("--entities", type=int, default=30_000, help="of the part unrelated")
    options = parser.parse_intermixed_args()
    if unknown := set(options.parts) - set(PARTS):
        parser.error(f"no part is named {min(unknown)}; use {', '.join(PARTS)}")
    if options.seconds < 0.5 or options.reads < 1 or options.entities < 100:
        parser.error("--seconds must be at least 0.5, --reads 1, and --entities 100")
    return options


def main() -> int:
    options, report = parse_arguments(), Report()
    parts, seconds = options.parts or PARTS, options.seconds
    with ExitStack() as stack:
        fork = multiprocessing.get_context("fork")
        workers = [stack.enter_context(ProcessPoolExecutor(1, fork)) for _ in range(CLIENTS_MAX)]
        # They start now, so that they inherit no connection.
        for worker in workers:
            worker.submit(int).result()
        cluster = stack.enter_context(running(options.binary.resolve(), *SPACES))
        if "latency" in parts:
            if options.baseline:
                with running(Path(options.baseline).resolve(), "one") as baseline:
                    report.paragraph("## Baseline")
                    report.table("Version", "SHA-256")
                    report.row(list(identify(baseline.binary).values()))
                    latency.over_baseline(report, cluster, baseline, 2 * seconds)
            latency.across(report, cluster, 2 * seconds)
        if "readers" in parts:
            readers.run(report, cluster, workers, options.reads, seconds)
        if "hub" in parts:
            conflicts.hub(report, cluster, workers, 1.5 * seconds)
        if "unrelated" in parts:
            conflicts.unrelated(report, cluster, options.entities)
    if report.failures:
        report.paragraph("## Failures")
        report.paragraph("\n".join(f"- {it}" for it in sorted(set(report.failures))))
    return 1 if report.failures else 0


if __name__ == "__main__":
    sys.exit(main())
