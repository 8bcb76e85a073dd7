"""Starts Engram's nodes on free loopback ports."""

import json
import os
import subprocess
import time
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path

START_SECONDS_MAX = 600


def environment() -> dict[str, str]:
    """Leaves out the user's settings, with which a node could join a cluster or export traces."""
    return {
        name: value
        for name, value in os.environ.items()
        if not name.startswith(("ENGRAM_", "OTEL_")) or name.startswith("ENGRAM_MODEL_")
    }


@dataclass
class Node:
    process: subprocess.Popen[bytes]
    # The keys are client, peer, http and bolt.
    addresses: dict[str, str]

    @property
    def pid(self) -> int:
        return self.process.pid

    @property
    def client(self) -> str:
        return self.addresses["client"]


@contextmanager
def start_node(
    binary: Path, data: Path, *options: str, before: Sequence[str] = (), stop_cleanly: bool = False
) -> Iterator[Node]:
    """`before` is a command that runs the node. The log is written beside `data`."""
    ports = [f"--{port}=127.0.0.1:0" for port in ("listen", "peer-listen", "http-listen")]
    command = [*before, str(binary), "start", f"--data-dir={data}", *ports, *options]
    log, addresses = data.with_suffix(".log"), data / "addresses.json"
    addresses.unlink(missing_ok=True)
    deadline = time.monotonic() + START_SECONDS_MAX
    with log.open("w") as output:
        process = subprocess.Popen(command, env=environment(), stdout=output, stderr=output)
    try:
        while not addresses.exists():
            if process.poll() is not None or time.monotonic() > deadline:
                raise RuntimeError(f"a node did not start:\n{log.read_text()}")
            time.sleep(0.005)
        yield Node(process, json.loads(addresses.read_text()))
    finally:
        if stop_cleanly:
            process.terminate()
        else:
            process.kill()
        process.wait()


@contextmanager
def start_cluster(
    binary: Path, scratch: Path, count: int, *options: str, stop_cleanly: bool = False
) -> Iterator[list[Node]]:
    with ExitStack() as stack:
        nodes: list[Node] = []
        for number in range(count):
            join = [f"--join={it.addresses['peer']}" for it in nodes[:1]]
            data = scratch / f"node{number}"
            node = start_node(binary, data, *join, *options, stop_cleanly=stop_cleanly)
            nodes.append(stack.enter_context(node))
        yield nodes
