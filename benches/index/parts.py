"""Usage: parts.py BINARIES [OUT]

Runs bench_index.py for each of $PARTS: real, synthetic, beside, open. $BENCH_ARGS go to the
first two, and $QUIET is a command put before each. Without WordNet, all use the synthetic set.
"""

import os
import shlex
import subprocess
import sys

from runner.needs import WORDNET


def words(variable: str) -> list[str]:
    return shlex.split(os.environ.get(variable, ""))


def main(binaries: str, out: str = "target/benchmarks") -> int:
    sets = ["synthetic"] if WORDNET.optional().problem() else ["real", "synthetic"]
    steps = {it: ["run", "--set", it, *words("BENCH_ARGS")] for it in sets}
    steps |= {it: ["extra", "--set", sets[0], "--what", it] for it in ("beside", "open")}
    parts = words("PARTS") or list(steps)
    if unknown := set(parts) - set(steps):
        sys.exit(f"cannot run the part {min(unknown)}; use {', '.join(steps)}")
    command = [*words("QUIET"), sys.executable, "benches/index/bench_index.py", f"--out={out}"]
    command += [f"--engram={binaries}/index", f"--hnsw-rs={binaries}/bench-hnsw-rs"]
    for part in parts:
        print(f"\n## {part}\n", flush=True)
        if code := subprocess.call([*command, *steps[part]]):
            return code
    # The report also covers earlier runs, so it stays out of this run's result.
    return subprocess.call([*command, "report"], stdout=sys.stderr)


if __name__ == "__main__":
    if {"-h", "--help"} & set(sys.argv):
        print(__doc__)
    else:
        sys.exit(main(*sys.argv[1:]))
