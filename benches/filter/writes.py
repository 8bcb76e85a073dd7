"""Imports memories with indexed properties into three nodes of each binary in turns, and compares rates."""

import argparse
import os
import statistics
import tempfile
import time
from contextlib import ExitStack
from pathlib import Path

from ours import Server, write_memories
from workload import Workload

NODES = 3


def start_cluster(binary: Path, scratch: Path, stack: ExitStack) -> Server:
    """Returns the first node."""
    servers: list[Server] = []
    for number in range(NODES):
        directory = scratch / str(number)
        directory.mkdir(parents=True)
        server = Server(binary, directory)
        stack.enter_context(server.running(*(f"--join={it.peer}" for it in servers[:1])))
        servers.append(server)
    servers[0].run("cluster", "health", "--wait")
    return servers[0]


def import_seconds(server: Server, space: str, memories: Path) -> float:
    server.run("space", "create", space, "--dimension=2", "--partitions=1", f"--replicas={NODES}")
    server.run("cluster", "health", "--wait")
    start = time.perf_counter()
    server.run("import", space, "--memories", memories)
    seconds = time.perf_counter() - start
    # Waits for the followers, so that their work does not fall into the other binary's turn.
    server.run("verify", space)
    return seconds


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("baseline", type=Path, help="an engram binary")
    parser.add_argument("candidate", type=Path, help="another, built with the same profile")
    parser.add_argument("--rounds", type=int, default=5)
    options = parser.parse_args()
    workload = Workload(Path(os.environ["ENGRAM_DATA"]) / "wordnet", 1)

    with tempfile.TemporaryDirectory() as directory, ExitStack() as stack:
        scratch = Path(directory)
        memories = scratch / "memories.jsonl"
        write_memories(workload, memories)
        baseline = start_cluster(options.baseline, scratch / "baseline", stack)
        candidate = start_cluster(options.candidate, scratch / "candidate", stack)
        ratios = []
        for number in range(options.rounds):
            old, new = (
                workload.size / import_seconds(server, f"round{number}", memories)
                for server in (baseline, candidate)
            )
            print(f"baseline {old:.0f} memories/s, candidate {new:.0f}: {new / old:.2f}")
            ratios.append(new / old)
    print(f"median ratio: {statistics.median(ratios):.2f}")


if __name__ == "__main__":
    main()
