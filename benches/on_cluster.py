#!/usr/bin/env python3
"""Usage: on_cluster.py BINARIES wordnet|spread_cluster [ARGUMENT...]

Runs that program against $NODES new nodes (default 3), with the data in $ENGRAM_DATA/wordnet.
"""

import os
import subprocess
import sys
import tempfile
from pathlib import Path

from runner.nodes import start_cluster


def main(binaries: str, program: str, *arguments: str) -> int:
    count, data = int(os.environ.get("NODES") or 3), Path(os.environ["ENGRAM_DATA"], "wordnet")
    with (
        tempfile.TemporaryDirectory() as scratch,
        start_cluster(Path(binaries, "engram"), Path(scratch), count) as nodes,
    ):
        options = [f"--data={data}", "--endpoints=" + ",".join(it.client for it in nodes)]
        if program == "spread_cluster":
            options.append("--http=" + ",".join(it.addresses["http"] for it in nodes))
        return subprocess.call([Path(binaries, program), *options, *arguments])


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
