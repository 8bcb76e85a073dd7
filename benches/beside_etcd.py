"""Usage: beside_etcd.py BINARIES [OPTION...]

Runs `peer` for each load of the manual, and prints a row for each.
With --clients or --partitions, it runs only that load.
"""

import json
import subprocess
import sys
from pathlib import Path
from statistics import median

from runner.report import print_header, print_row

LOADS = ((), ("--partitions=3",), ("--clients=1",))


def summary(values: list[float], form: str) -> str:
    return f"{median(values):{form}} ({min(values):{form}}–{max(values):{form}})"


def main(binaries: str, *options: str) -> int:
    command = [str(Path(binaries, "peer")), f"--binary={Path(binaries, 'engram')}", *options]
    if {"-h", "--help"} & set(options):
        print(__doc__, flush=True)
        return subprocess.call(command)
    names_load = any(it.startswith(("--clients", "--partitions")) for it in options)
    rates = ("Engram, writes/s", "etcd, writes/s", "Ratio")
    print_header(
        "Replicated writes", "Clients", "Partitions", *rates, "Engram, p99 ms", "etcd, p99 ms"
    )
    for load in LOADS[:1] if names_load else LOADS:
        ended = subprocess.run([*command, *load], stdout=subprocess.PIPE, check=False)
        if ended.returncode:
            return ended.returncode
        report = json.loads(ended.stdout)
        sides = ("engram", "etcd")
        by_round = ([it[f"{side}_per_second"] for it in report["rounds"]] for side in sides)
        print_row(
            report["clients"],
            report["partitions"],
            *(summary(it, ",.0f") for it in by_round),
            summary(report["ratios"], ".2f"),
            *(f"{report[side]['p99_ms']:.1f}" for side in sides),
        )
    return 0


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
