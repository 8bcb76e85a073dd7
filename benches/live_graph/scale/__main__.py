"""Measures one graph on three, five and nine nodes beside one, with a partition on each node.

It fails if answers differ or a call fails. A timeout is a row, and misses its target.
"""

import argparse
import os
import signal
import sys
import tempfile
from contextlib import ExitStack
from pathlib import Path
from subprocess import CalledProcessError

from runner.report import Report
from runner.run import say

from engram_graph.errors import EngramError

from .. import power_law
from .layouts import CALL_SECONDS_MAX, Layouts, loaded
from .parts import ALGORITHMS, BY_KEY, LARGE_SPREAD, PARTS, SMALL_SPREAD, Run
from .rates import Clients
from .store import SCANS, Store

STATEMENTS = [*power_law.READS, *BY_KEY, *ALGORITHMS, LARGE_SPREAD, SMALL_SPREAD]
CLUSTER_SIZE_MAX = 16


def parse_arguments() -> argparse.Namespace:
    epilog = f"Statements: {', '.join(STATEMENTS)}."
    parser = argparse.ArgumentParser(prog="live-graph scale", description=__doc__, epilog=epilog)
    add, sizes = parser.add_argument, range(1, CLUSTER_SIZE_MAX + 1)
    add("binary", type=Path)
    add("parts", nargs="*", metavar="PART", help=f"{', '.join(PARTS)} (default: all)")
    add("--graph", choices=SCANS, default="power-law")
    add("--nodes", type=int, default=600_000, help="the size of the graph")
    add("--seed", type=int, default=1, help="of the power-law graph")
    add("--statements", nargs="+", choices=STATEMENTS, metavar="NAME", help="only these")
    add("--rounds", type=int, default=5, help="timed rounds of reads and spread; an odd number")
    add("--turns", type=int, default=2, help="of each cluster, when a rate is measured")
    add("--seconds", type=float, default=2, help="for which clients start calls in such a turn")
    add("--share", type=float, default=0.2, help="each node's share of a core in such a turn")
    add("--limit", type=float, default=15, help="seconds of one call; an algorithm gets 60")
    add("--keep", type=Path, metavar="FOLDER", help="keep and reuse the files and loaded data here")
    for name, text in (
        ("--load", "only load clusters of these sizes, for --keep"),
        ("--serve", "only start clusters of these sizes, and leave them running until interrupted"),
    ):
        add(name, nargs="+", type=int, choices=sizes, default=[], metavar="SIZE", help=text)
    options = parser.parse_intermixed_args()
    if unknown := set(options.parts) - set(PARTS):
        parser.error(f"no part is named {min(unknown)}; use {', '.join(PARTS)}")
    if options.nodes < 500:
        parser.error("--nodes must be at least 500")
    if options.rounds not in range(1, 50, 2) or not 1 <= options.turns <= 50:
        parser.error("--rounds must be an odd number from 1 to 49, and --turns 1 to 50")
    if not all(0.001 <= it <= CALL_SECONDS_MAX for it in (options.seconds, options.limit)):
        parser.error(f"--seconds and --limit must be 0.001 to {CALL_SECONDS_MAX}")
    if not 0.04 <= options.share <= 1:
        parser.error("--share must be 0.04 to 1")
    if options.load and not options.keep:
        parser.error("--load needs --keep")
    return options


def measure(layouts: Layouts, options: argparse.Namespace) -> int:
    report = Report()
    report.line("# A graph on several nodes")
    with Clients(options.share, options.seconds, options.turns) as clients:
        run = Run(
            layouts.store.dataset,
            SCANS[options.graph],
            layouts,
            clients,
            options.statements or STATEMENTS,
            options.rounds,
            options.limit,
            report,
        )
        for name in (it for it in PARTS if it in (options.parts or PARTS)):
            try:
                PARTS[name](run)
            except PermissionError as error:
                report.fail(f"{name} needs the right to create cgroups with a share: {error}")
            except (OSError, RuntimeError, CalledProcessError, EngramError) as error:
                report.fail(f"{name} stopped: {error!r}")
    run.summary()
    if report.failures:
        report.paragraph("## Failures")
        report.paragraph("\n".join(f"- {it}" for it in report.failures))
    return 1 if report.failures else 0


def main() -> int:
    options = parse_arguments()
    # Stops the nodes, and removes their cgroups and copies.
    signal.signal(signal.SIGTERM, lambda number, _: sys.exit(128 + number))
    with ExitStack() as stack:
        root = options.keep or Path(stack.enter_context(tempfile.TemporaryDirectory()))
        store = Store(root, options.graph, options.nodes, options.seed)
        layouts = stack.enter_context(Layouts(options.binary.resolve(), store))
        for size in options.load:
            loaded(layouts.binary, store, size)
        for size in options.serve:
            layouts.get(size)
        if options.serve:
            say(f"Serving until process {os.getpid()} is interrupted.")
            signal.pause()
        return 0 if options.load or options.serve else measure(layouts, options)


if __name__ == "__main__":
    try:
        sys.exit(main())
    except KeyboardInterrupt:
        sys.exit(130)
