"""Many small spaces on one node: what an unused one holds, starts, and first queries."""

import argparse
import os
import random
import tempfile
import time
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path

import numpy as np
from large import metric, time_local_get
from ours import Server
from runner import machine
from runner.report import print_header, print_row
from runner.timing import Timer, milliseconds, processor_seconds
from workload import Workload

import engram_graph

MEMORIES = 20
WRITERS = 32
QUERIES = 200
IDLE_SECONDS = 10
# The rate of creations is reported for each such part of the spaces.
PARTS = 5


def fill(server: Server, workload: Workload, numbers: Sequence[int]) -> None:
    client = engram_graph.connect(f"http://{server.endpoint}", timeout=120)

    def create(number: int) -> None:
        rows = (number * MEMORIES + np.arange(MEMORIES)) % workload.size
        memories = [{"id": str(it), "content": workload.contents[it]} for it in rows]
        space = client.space(f"user{number}", create=True, dimension=384, keywords=True)
        space.remember_many(memories, embeddings=workload.vectors[rows], progress=False)

    with ThreadPoolExecutor(WRITERS) as pool:
        list(pool.map(create, numbers))


def kibibytes(server: Server) -> float:
    time.sleep(IDLE_SECONDS)
    return machine.anonymous_mebibytes(server.process.pid) * 1_024


def measure_start(server: Server, workload: Workload, count: int, empty: float, after: str) -> None:
    began = time.perf_counter()
    with server.running():
        client = engram_graph.connect(f"http://{server.endpoint}", timeout=120)

        def recall(number: int) -> None:
            first = number * MEMORIES % workload.size
            hits = client.space(f"user{number}").recall(workload.vectors[first])
            assert len(hits) == 10 and hits[0].score > 0.999

        recall(count - 1)
        print_row(f"First answer after {after}, s", f"{time.perf_counter() - began:.2f}")
        each = (kibibytes(server) - empty) / count
        print_row(f"Anonymous KiB per space after {after}", f"{each:.1f}")
        print_row(f"Open partitions after {after}", round(metric(server, "engram_partitions_open")))
        # The last ones may still be open.
        numbers = random.sample(range(count // 2), QUERIES)
        timer = Timer(server.clock)
        timer.run(partial(recall, it) for it in numbers)
        shown = ", ".join(milliseconds(timer.wall, timer.p99, timer.processor))
        print_row(f"First recall of a closed space after {after}: p50, p99, processor, ms", shown)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", type=Path)
    parser.add_argument("--spaces", type=int, default=100_000)
    parser.add_argument("--keep", type=Path, help="a new directory for the data, which stays")
    options = parser.parse_args()
    count, workload = options.spaces, Workload(Path(os.environ["ENGRAM_DATA"]) / "wordnet", 1)
    print(f"{count} spaces of {MEMORIES} memories")
    print_header("Many spaces", "", "Engram")
    with tempfile.TemporaryDirectory() as directory:
        scratch = options.keep or Path(directory)
        scratch.mkdir(exist_ok=not options.keep)
        server = Server(options.binary, scratch)
        with server.running():
            empty = kibibytes(server)
            for part in np.array_split(np.arange(count), PARTS):
                before = processor_seconds(server.process.pid)
                fill(server, workload, part.tolist())
                used = 1_000 * (processor_seconds(server.process.pid) - before) / len(part)
                print_row(f"Processor ms per new space, up to {part[-1] + 1:,} spaces", f"{used:.1f}")
            each = (kibibytes(server) - empty) / count
            print_row("Anonymous KiB per space after the load", f"{each:.1f}")
            server.process.kill()
        measure_start(server, workload, count, empty, "`kill -9`")
        measure_start(server, workload, count, empty, "a clean stop")
        print_row("`get --local` p50 / processor, ms", time_local_get(server, "user0", 3))
        print_row("Disk, KiB per space", round(machine.disk_mebibytes(server.data) * 1_024 / count))


if __name__ == "__main__":
    main()
