"""What the Python client costs: recall beside a bare stub, and bulk writes beside `engram import`."""

import argparse
import importlib
import json
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from typing import Any

import grpc
import numpy
from grpc_tools import protoc
from runner.nodes import Node, start_node
from runner.report import print_header, print_row
from runner.timing import (
    Timer,
    cells,
    columns,
    turns,
    with_servers,
)

import engram_graph

PROTOS = Path(__file__).resolve().parents[2] / "engram-proto" / "proto"
DIMENSION = 384
# The index links vectors a window at a time, so fewer than this stay in its tail.
INDEX_WINDOW = 256


@contextmanager
def new_node(binary: Path, scratch: Path) -> Iterator[Node]:
    """A new node for each measurement, so that none pays for the indexing of another."""
    with (
        tempfile.TemporaryDirectory(dir=scratch) as directory,
        start_node(binary, Path(directory, "node")) as node,
    ):
        yield node


def records(count: int) -> list[dict[str, Any]]:
    return [
        {
            "id": f"m{n}",
            "content": f"Memory number {n}, with a sentence of ordinary length as its content.",
            "labels": ["note"],
            "properties": {"user": f"u{n % 100}", "year": 2000 + n % 30},
        }
        for n in range(count)
    ]


def vectors(count: int, seed: int) -> Any:
    """Near a subspace of 32 dimensions, as embeddings of text are."""
    basis = numpy.random.default_rng(0).standard_normal((32, DIMENSION))
    return (numpy.random.default_rng(seed).standard_normal((count, 32)) @ basis).astype("<f4")


def bare_stub(scratch: Path, endpoint: str) -> tuple[Any, Any]:
    sources = map(str, PROTOS.glob("engram/v1/*.proto"))
    options = [f"-I{PROTOS}", f"--python_out={scratch}", f"--grpc_python_out={scratch}"]
    protoc.main(["protoc", *options, *sources])
    sys.path.insert(0, str(scratch))
    services = importlib.import_module("engram.v1.engram_pb2_grpc")
    channel = grpc.insecure_channel(endpoint, [("grpc.enable_http_proxy", 0)])
    return importlib.import_module("engram.v1.engram_pb2"), services.MemoriesStub(channel)


def recall(binary: Path, scratch: Path, memories: int, queries: int) -> None:
    print_header("Recall", f"10 among {memories:,}", *columns("Client", "Bare stub"))
    with new_node(binary, scratch) as node, engram_graph.connect(node.client) as db:
        space = db.space("bench", create=True, dimension=DIMENSION)
        space.remember_many(records(memories), embeddings=vectors(memories, 1), progress=False)
        wait_for_index(binary, node.client)
        pb, stub = bare_stub(scratch, node.client)
        for with_content in (False, True):

            def bare(query: Any, with_content: bool = with_content) -> list[str]:
                vector = pb.Vector(components=query)
                request = pb.RecallRequest(space="bench", vector=vector, with_content=with_content)
                return [hit.id for hit in stub.Recall(request).hits]

            def client(query: Any, with_content: bool = with_content) -> list[str]:
                return [hit.id for hit in space.recall(query, with_content=with_content)]

            asked = vectors(queries, 2).tolist()
            if len(bare(asked[0])) != 10 or bare(asked[0]) != client(asked[0]):
                sys.exit("the stub and the client found different memories")
            timers = {way: Timer(with_servers(node.pid)) for way in (client, bare)}
            for number, way in turns(timers, queries):
                timers[way].call(partial(way, asked[number]))
            what = "With contents and properties" if with_content else "Ids and scores"
            print_row(what, *cells(*timers.values()))


def wait_for_index(binary: Path, endpoint: str) -> None:
    while True:
        partitions = json.loads(engram(binary, endpoint, "cluster", "partitions", "bench"))
        replicas = [it for part in partitions["partitions"] for it in part["replicas"]]
        if all(replica["index_tail"] < INDEX_WINDOW for replica in replicas):
            return
        time.sleep(0.2)


def engram(binary: Path, endpoint: str, *words: str) -> bytes:
    command = [str(binary), *words, f"--endpoint={endpoint}", "--output=json"]
    return subprocess.run(command, check=True, stdout=subprocess.PIPE).stdout


def bulk(binary: Path, scratch: Path, count: int, with_vectors: bool, rounds: int) -> None:
    """The command line reads files, and the client takes dictionaries and an array."""
    rows, array = records(count), vectors(count, 3) if with_vectors else None
    (scratch / "rows.jsonl").write_text("".join(json.dumps(row) + "\n" for row in rows))
    files = [f"--memories={scratch / 'rows.jsonl'}"]
    if array is not None:
        numpy.save(scratch / "rows.npy", array)
        files.append(f"--embeddings={scratch / 'rows.npy'}")

    timers = {"client": Timer(), "command line": Timer()}
    for _, (way, timer) in turns(timers.items(), rounds):
        with new_node(binary, scratch) as node, engram_graph.connect(node.client) as db:
            space = db.space("bench", create=True, dimension=DIMENSION)
            timer.clock = with_servers(node.pid)
            if way == "client":
                timer.call(partial(space.remember_many, rows, embeddings=array, progress=False))
            else:
                timer.call(partial(engram, binary, node.client, "import", "bench", *files))
            if space.count() != count:
                sys.exit(f"the {way} stored {space.count()} of {count} memories")
    what = f"{count:,} memories " + (
        f"of {DIMENSION} dimensions" if with_vectors else "without vectors"
    )
    print_row(what, *cells(*timers.values()))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", type=Path)
    parser.add_argument("--memories", type=int, default=10_000, help="of each test with vectors")
    parser.add_argument("--queries", type=int, default=2_000)
    parser.add_argument("--rounds", type=int, default=3, help="of each bulk write")
    arguments = parser.parse_args()
    binary = arguments.binary.resolve()
    with tempfile.TemporaryDirectory() as directory:
        scratch = Path(directory)
        recall(binary, scratch, arguments.memories, arguments.queries)
        print_header("Bulk writes", "Write", *columns("Client", "`engram import`"))
        bulk(binary, scratch, arguments.memories, True, arguments.rounds)
        bulk(binary, scratch, 10 * arguments.memories, False, arguments.rounds)


if __name__ == "__main__":
    main()
