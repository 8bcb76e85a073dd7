"""Times recall, search, spreads and replicated writes on two binaries, in turns.

It fails if their answers differ. The table says which differences in time exceed the noise.
"""

import argparse
import sys
from pathlib import Path

from runner.report import Report
from runner.results import identify

from . import reads, writes
from .comparison import COLUMNS, Comparison

PARTS = ("recall", "search", "conversation", "spread", "writes")


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="baseline", description=__doc__)
    add = parser.add_argument
    add("binary", type=Path)
    add("baseline", type=Path, help="another binary, built with the same profile")
    add("parts", nargs="*", metavar="PART", help=f"{', '.join(PARTS)} (default: all)")
    add("--rounds", type=int, default=20, help="timed turns of each call on each binary")
    add("--passages", type=int, default=10_000, help="of the part search")
    options = parser.parse_intermixed_args()
    if unknown := set(options.parts) - set(PARTS):
        parser.error(f"no part is named {min(unknown)}; use {', '.join(PARTS)}")
    if options.rounds < 6 or options.passages < 100:
        parser.error("--rounds must be at least 6, and --passages at least 100")
    return options


def main() -> int:
    options, report = parse_arguments(), Report()
    parts, binaries = options.parts or PARTS, [options.binary.resolve(), options.baseline.resolve()]
    report.line("## Binaries")
    report.table("Binary", "Version", "SHA-256")
    for name, binary in zip(("Candidate", "Baseline"), binaries, strict=True):
        report.row([name, *identify(binary).values()])
    report.paragraph("## Over the baseline")
    report.table(*COLUMNS)
    comparison = Comparison(binaries, options.rounds, report)
    if "recall" in parts:
        reads.recall(comparison)
    if "search" in parts:
        reads.search(comparison, options.passages)
    if "conversation" in parts:
        reads.conversation(comparison)
    if "spread" in parts:
        reads.spread(comparison, nodes=1)
        reads.spread(comparison, nodes=3)
    if "writes" in parts:
        writes.run(comparison, partitions=1)
        writes.run(comparison, partitions=3)
    report.show_failures()
    return 1 if report.failures else 0


if __name__ == "__main__":
    sys.exit(main())
