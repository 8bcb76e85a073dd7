"""Measures writers beside a following backup, and short reads beside a greedy tenant.

It fails if a write or a short read fails, or an answer is wrong.
"""

import argparse
import sys
from pathlib import Path

from runner.report import Report

from . import follow, tenants

PARTS = ("follow", "tenants")


def positive(text: str) -> int:
    if (number := int(text)) < 1:
        raise argparse.ArgumentTypeError("must be at least 1")
    return number


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="operations", description=__doc__)
    add = parser.add_argument
    add("binary", type=Path)
    add("parts", nargs="*", metavar="PART", help=f"{', '.join(PARTS)} (default: both)")
    add("--rounds", type=positive, default=6, help="each has one turn of each side")
    add("--seconds", type=positive, help="of one turn (default: 8 in follow, 6 in tenants)")
    add = parser.add_argument_group("follow").add_argument
    add("--memories", type=positive, default=100_000, help="in the space")
    add("--writers", type=positive, default=4, help="processes")
    add("--batch", type=positive, default=200, help="memories in one call")
    add = parser.add_argument_group("tenants").add_argument
    add("--people", type=positive, default=2_000, help="in each tenant's graph")
    add("--statements", type=positive, default=32, help="heavy ones in flight")
    add("--rows", type=positive, default=200_000, help="that a heavy statement holds")
    add("--reads", type=positive, default=200, help="short ones per second")
    options = parser.parse_intermixed_args()
    if unknown := set(options.parts) - set(PARTS):
        parser.error(f"no part is named {min(unknown)}; use {', '.join(PARTS)}")
    if options.memories < options.writers * options.batch:
        parser.error("--memories must be at least --writers times --batch")
    if options.rows > options.people * tenants.DEGREE**2 or options.people < 200:
        parser.error(f"--people must be at least 200, and at least --rows / {tenants.DEGREE**2}")
    if options.reads < 2:
        parser.error("--reads must be at least 2")
    return options


def main() -> int:
    options, report = parse_arguments(), Report()
    binary, parts = options.binary.resolve(), options.parts or PARTS
    if "follow" in parts:
        writes = follow.Workload(options.memories, options.writers, options.batch)
        follow.run(report, binary, writes, options.rounds, options.seconds or 8)
    if "tenants" in parts:
        load = tenants.Workload(options.people, options.statements, options.rows, options.reads)
        tenants.run(report, binary, load, options.rounds, options.seconds or 6)
    if report.failures:
        report.paragraph("## Failures")
        report.paragraph("\n".join(f"- {it}" for it in sorted(set(report.failures))))
    return 1 if report.failures else 0


if __name__ == "__main__":
    sys.exit(main())
