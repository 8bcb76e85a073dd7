"""Engram's nodes on free loopback ports, with their data in a temporary directory."""

import json
import subprocess
import tempfile
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from runner.nodes import Node, start_cluster
from runner.timing import with_servers

import engram_graph
from engram_graph.errors import DeadlineExceededError

from . import load
from .workloads import Rows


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
        return with_servers(*(it.pid for it in self.nodes))()


@contextmanager
def running(binary: Path, count: int = 1, *options: str) -> Iterator[Cluster]:
    with ExitStack() as stack:
        scratch = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        nodes = stack.enter_context(start_cluster(binary, scratch, count, *options))
        database = stack.enter_context(engram_graph.connect(nodes[0].client, timeout=60))
        yield Cluster(binary, scratch, nodes, database)


def rows_of(space: Any, text: str, parameters: dict[str, Any]) -> Rows:
    try:
        rows: Rows = space.query(text, parameters).rows
    except DeadlineExceededError as error:
        raise TimeoutError from error
    return rows
