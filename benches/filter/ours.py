"""Engram through its server from Python, and in local mode from a Rust program."""

import importlib
import json
import subprocess
import sys
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import grpc
import numpy as np
from grpc_tools import protoc
from measure import Search, in_worker, timed
from runner.nodes import start_node
from runner.timing import with_servers
from workload import LIMIT, Query, Workload

PROTOS = Path(__file__).parents[2] / "engram-proto" / "proto"
SPACE = "words"
# Fewer unlinked vectors than this make no further window of the index.
WINDOW = 256


def expression(query: Query) -> str:
    return " and ".join(f"property.{it.column} {it.operator} {it.value}" for it in query.conditions)


def write_memories(workload: Workload, path: Path) -> None:
    with path.open("w") as lines:
        for row, content in enumerate(workload.contents):
            line = {"id": str(row), "content": content, "properties": workload.properties(row)}
            lines.write(json.dumps(line) + "\n")


class Server:
    def __init__(self, binary: Path, scratch: Path) -> None:
        self.binary, self.scratch, self.data = binary, scratch, scratch / "engram"
        self.endpoint = self.peer = ""

    @contextmanager
    def running(self, *options: str, before: Sequence[str] = ()) -> Iterator[None]:
        """`before` is a command that runs the node."""
        with start_node(self.binary, self.data, *options, before=before, stop_cleanly=True) as node:
            self.process, self.clock = node.process, with_servers(node.pid)
            self.endpoint, self.peer = node.client, node.addresses["peer"]
            yield

    def run(self, *words: str | Path) -> Any:
        command = [self.binary, *words, f"--endpoint={self.endpoint}", "--output=json"]
        return json.loads(subprocess.run(command, check=True, stdout=subprocess.PIPE).stdout)

    def load(self, workload: Workload) -> None:
        memories, embeddings = self.scratch / "memories.jsonl", self.scratch / "embeddings.npy"
        np.save(embeddings, workload.vectors)
        write_memories(workload, memories)
        self.run("import", SPACE, "--create", "--memories", memories, "--embeddings", embeddings)
        while self._describe(SPACE)["partitions"][0]["replicas"][0]["index_tail"] >= WINDOW:
            time.sleep(0.5)

    def attribute_bytes(self) -> int:
        """The index of the loaded memories in a space that has no vectors."""
        self.run("import", "bare", "--create", "--memories", self.scratch / "memories.jsonl")
        size = int(self._describe("bare")["index_bytes"])
        self.run("space", "drop", "bare", "--yes")
        return size

    def _describe(self, space: str) -> Any:
        return self.run("space", "describe", space)

    def client(self) -> Search:
        stubs = self.scratch / "stubs"
        stubs.mkdir()
        files = [f"engram/v1/{name}.proto" for name in ("engram", "value")]
        outputs = [f"--python_out={stubs}", f"--grpc_python_out={stubs}"]
        if protoc.main(["protoc", f"-I{PROTOS}", *outputs, *files]) != 0:
            raise RuntimeError("cannot generate the gRPC stubs")
        sys.path.append(str(stubs))
        messages = importlib.import_module("engram.v1.engram_pb2")
        services = importlib.import_module("engram.v1.engram_pb2_grpc")
        memories = services.MemoriesStub(grpc.insecure_channel(self.endpoint))

        def search(query: Query) -> list[int]:
            vector = messages.Vector(components=query.vector.tolist())
            request = messages.RecallRequest(
                space=SPACE, vector=vector, limit=LIMIT, filter=expression(query)
            )
            return [int(hit.id) for hit in memories.Recall(request).hits]

        return timed(search, self.clock)

    def health_check(self) -> Callable[[], object]:
        """The cheapest gRPC call: an empty message that reaches no space."""
        check = grpc.insecure_channel(self.endpoint).unary_unary("/grpc.health.v1.Health/Check")
        return lambda: check(b"")


@contextmanager
def local(program: Path, data: Path) -> Iterator[Search]:
    pipe = subprocess.PIPE
    with subprocess.Popen([program, data, SPACE], stdin=pipe, stdout=pipe, text=True) as process:
        yield in_worker(process, lambda some: [(it.vector.tolist(), expression(it)) for it in some])
