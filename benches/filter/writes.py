"""Imports memories with indexed properties into three nodes of each binary in turns, and compares rates."""

import argparse
import os
import tempfile
from contextlib import ExitStack
from functools import partial
from pathlib import Path

from ours import Server, write_memories
from runner.report import print_header, print_row
from runner.timing import Timer, turns, with_servers
from workload import Workload

NODES = 3


def start_cluster(binary: Path, scratch: Path, stack: ExitStack) -> tuple[Server, Timer]:
    """Returns the first node, and a timer that counts all nodes."""
    servers: list[Server] = []
    for number in range(NODES):
        directory = scratch / str(number)
        directory.mkdir(parents=True)
        server = Server(binary, directory)
        stack.enter_context(server.running(*(f"--join={it.peer}" for it in servers[:1])))
        servers.append(server)
    servers[0].run("cluster", "health", "--wait")
    return servers[0], Timer(with_servers(*(it.process.pid for it in servers)))


def time_import(server: Server, timer: Timer, space: str, memories: Path) -> None:
    server.run("space", "create", space, "--dimension=2", "--partitions=1", f"--replicas={NODES}")
    server.run("cluster", "health", "--wait")
    timer.call(partial(server.run, "import", space, "--memories", memories))
    # Waits for the followers, so that their work does not fall into the other binary's turn.
    server.run("verify", space)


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
        for number, (server, timer) in turns((baseline, candidate), options.rounds):
            time_import(server, timer, f"round{number}", memories)
    print_header("Import", "Binary", "Memories/s", "Over the baseline's", "Processor s")
    for name, (_, timer) in {"Baseline": baseline, "Candidate": candidate}.items():
        rate, ratio = workload.size / timer.wall, baseline[1].wall / timer.wall
        print_row(name, f"{rate:,.0f}", f"{ratio:.2f}", f"{timer.processor:.2f}")


if __name__ == "__main__":
    main()
