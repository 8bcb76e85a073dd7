"""Engram's nodes on free loopback ports, with their data in a temporary directory."""

import json
import subprocess
import tempfile
import time
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import engram_graph
from engram_graph.errors import DeadlineExceededError

from . import load
from .workloads import Rows

START_SECONDS_MAX = 120


@dataclass
class Node:
    pid: int
    client: str
    peer: str


@contextmanager
def node(binary: Path, directory: Path, join: Sequence[Node]) -> Iterator[Node]:
    ports = [f"--{port}=127.0.0.1:0" for port in ("listen", "peer-listen", "http-listen")]
    command = [str(binary), "start", f"--data-dir={directory}", *ports]
    command += [f"--join={it.peer}" for it in join]
    log, addresses = directory.with_suffix(".log"), directory / "addresses.json"
    deadline = time.monotonic() + START_SECONDS_MAX
    with (
        log.open("w") as output,
        subprocess.Popen(command, stdout=output, stderr=output) as process,
    ):
        try:
            while not addresses.exists():
                if process.poll() is not None or time.monotonic() > deadline:
                    raise RuntimeError(f"a node did not start:\n{log.read_text()}")
                time.sleep(0.05)
            found = json.loads(addresses.read_text())
            yield Node(process.pid, found["client"], found["peer"])
        finally:
            process.kill()


@dataclass
class Cluster:
    binary: Path
    scratch: Path
    nodes: list[Node]
    database: Any

    def run(self, *words: str) -> Any:
        command = [str(self.binary), *words, f"--endpoint={self.nodes[0].client}", "--output=json"]
        return json.loads(subprocess.run(command, check=True, stdout=subprocess.PIPE).stdout)

    def load(self, name: str, files: Sequence[str], partitions: int = 1) -> Any:
        """Returns a new space that holds the files."""
        options = [f"--endpoint={self.nodes[0].client}", f"--partitions={partitions}"]
        options += ["--replicas=1", f"--report={self.scratch / 'rejected.jsonl'}"]
        load.import_files(self.binary, name, files, options)
        return self.database.space(name)

    def primaries(self, space: str) -> int:
        """The number of nodes that serve a partition of the space."""
        partitions = self.run("cluster", "partitions", space)["partitions"]
        return len({it["primary"] for it in partitions})

    def processor_seconds(self) -> float:
        """Of this process and the nodes. `/proc` counts in steps that are too coarse."""
        # What `clock_getcpuclockid` returns on Linux.
        clocks = [~it.pid << 3 | 2 for it in self.nodes]
        return time.process_time() + sum(map(time.clock_gettime, clocks))


@contextmanager
def running(binary: Path, count: int = 1) -> Iterator[Cluster]:
    with ExitStack() as stack:
        scratch = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        nodes: list[Node] = []
        for number in range(count):
            nodes.append(stack.enter_context(node(binary, scratch / f"node{number}", nodes[:1])))
        database = stack.enter_context(engram_graph.connect(nodes[0].client, timeout=60))
        yield Cluster(binary, scratch, nodes, database)


def rows_of(space: Any, text: str, parameters: dict[str, Any]) -> Rows:
    try:
        rows: Rows = space.query(text, parameters).rows
    except DeadlineExceededError as error:
        raise TimeoutError from error
    return rows
