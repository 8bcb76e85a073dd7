"""What the Python client costs: recall beside a bare stub, and bulk writes beside `engram import`."""

import argparse
import importlib
import json
import os
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import grpc
import numpy
from grpc_tools import protoc

import engram_graph

PROTOS = Path(__file__).resolve().parents[2] / "engram-proto" / "proto"
DIMENSION = 384
# The index links vectors a window at a time, so fewer than this stay in its tail.
INDEX_WINDOW = 256
# The user's settings could make the node join a real cluster.
ENVIRONMENT = {name: it for name, it in os.environ.items() if not name.startswith("ENGRAM_")}


@contextmanager
def node(binary: Path, scratch: Path) -> Iterator[str]:
    """A new node for each measurement, so that none pays for the indexing of another."""
    with tempfile.TemporaryDirectory(dir=scratch) as directory:
        ports = [f"--{port}=127.0.0.1:0" for port in ("listen", "peer-listen", "http-listen")]
        command = [str(binary), "start", f"--data-dir={directory}", *ports]
        addresses = Path(directory, "addresses.json")
        with subprocess.Popen(command, env=ENVIRONMENT, stderr=subprocess.DEVNULL) as process:
            try:
                while not addresses.exists():
                    if process.poll() is not None:
                        sys.exit(f"the node did not start: {' '.join(command)}")
                    time.sleep(0.02)
                yield json.loads(addresses.read_text())["client"]
            finally:
                process.kill()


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


def medians(ways: list[Callable[[Any], object]], queries: list[Any]) -> list[float]:
    """The ways take turns, and the first place rotates, so that all meet the same conditions."""
    times: list[list[float]] = [[] for _ in ways]
    for number, query in enumerate(queries):
        for turn in range(len(ways)):
            way = (number + turn) % len(ways)
            began = time.perf_counter()
            ways[way](query)
            times[way].append(time.perf_counter() - began)
    return [statistics.median(some) for some in times]


def recall(binary: Path, scratch: Path, memories: int, queries: int) -> None:
    print(f"| Recall of 10 among {memories:,} | Bare stub, p50 | Client, p50 | Ratio |")
    print("| --- | --- | --- | --- |")
    with node(binary, scratch) as endpoint, engram_graph.connect(endpoint) as db:
        space = db.space("bench", create=True, dimension=DIMENSION)
        space.remember_many(records(memories), embeddings=vectors(memories, 1), progress=False)
        wait_for_index(binary, endpoint)
        pb, stub = bare_stub(scratch, endpoint)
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
            theirs, ours = medians([bare, client], asked)
            what = "With contents and properties" if with_content else "Ids and scores"
            print(f"| {what} | {theirs * 1e6:.0f} µs | {ours * 1e6:.0f} µs | {ours / theirs:.2f} |")


def wait_for_index(binary: Path, endpoint: str) -> None:
    while True:
        partitions = json.loads(engram(binary, endpoint, "cluster", "partitions", "bench"))
        replicas = [it for part in partitions["partitions"] for it in part["replicas"]]
        if all(replica["index_tail"] < INDEX_WINDOW for replica in replicas):
            return
        time.sleep(0.2)


def engram(binary: Path, endpoint: str, *words: str) -> bytes:
    command = [str(binary), *words, f"--endpoint={endpoint}", "--output=json"]
    return subprocess.run(command, env=ENVIRONMENT, check=True, stdout=subprocess.PIPE).stdout


def bulk(binary: Path, scratch: Path, count: int, with_vectors: bool, rounds: int) -> None:
    """The command line reads files, and the client takes dictionaries and an array."""
    rows, array = records(count), vectors(count, 3) if with_vectors else None
    (scratch / "rows.jsonl").write_text("".join(json.dumps(row) + "\n" for row in rows))
    files = [f"--memories={scratch / 'rows.jsonl'}"]
    if array is not None:
        numpy.save(scratch / "rows.npy", array)
        files.append(f"--embeddings={scratch / 'rows.npy'}")

    def rate(way: str) -> float:
        with node(binary, scratch) as endpoint, engram_graph.connect(endpoint) as db:
            space = db.space("bench", create=True, dimension=DIMENSION)
            began = time.perf_counter()
            if way == "client":
                space.remember_many(rows, embeddings=array, progress=False)
            else:
                engram(binary, endpoint, "import", "bench", *files)
            seconds = time.perf_counter() - began
            if space.count() != count:
                sys.exit(f"the {way} stored {space.count()} of {count} memories")
            return count / seconds

    rates = [(rate("command line"), rate("client")) for _ in range(rounds)]
    theirs, ours = map(statistics.median, zip(*rates, strict=True))
    what = f"{count:,} memories " + (
        f"of {DIMENSION} dimensions" if with_vectors else "without vectors"
    )
    print(f"| {what} | {theirs:,.0f}/s | {ours:,.0f}/s | {ours / theirs:.2f} |")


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
        print("\n| Bulk write | `engram import` | Client | Ratio |\n| --- | --- | --- | --- |")
        bulk(binary, scratch, arguments.memories, True, arguments.rounds)
        bulk(binary, scratch, 10 * arguments.memories, False, arguments.rounds)


if __name__ == "__main__":
    main()
