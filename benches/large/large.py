"""A large space on one node, beside Qdrant Edge: memory, disk, starts and queries."""

import argparse
import json
import os
import shutil
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager, suppress
from functools import partial
from http.client import HTTPConnection
from pathlib import Path
from typing import Any, NamedTuple

import numpy as np
from measure import Search, in_turns, in_worker, timed, wall_and_processor
from ours import SPACE, WINDOW, Server, write_memories
from runner import machine
from runner.report import print_header, print_row
from runner.timing import Timer, processor_seconds, turns, with_servers
from workload import Query, Workload

import engram_graph

WORKER = [sys.executable, "-B", str(Path(__file__).with_name("edge_worker.py"))]
EFFORTS = (32, 48, 64, 96, 128, 192, 256, 384, 512)
RECALL = 0.95
ASSOCIATIONS = 5
# Four of a memory's associations lead to one of so many rows around it, and one anywhere.
NEIGHBOURHOOD = 1_000
# The node is idle once it has used less than this share of a core for so long. It cuts its log
# only after a pause, and verifies its data in the background.
IDLE_SHARE, IDLE_SECONDS = 0.1, 45
WRITE_SECONDS = 8

Cases = tuple[list[Query], list[set[int]]]


class Peer(NamedTuple):
    pid: int
    # Takes the effort.
    search: Callable[[int], Search]


def report(what: str, ours: object, theirs: object = "") -> None:
    print_row(what, ours, theirs)


def write_files(workload: Workload, scratch: Path) -> list[Path]:
    paths = [scratch / name for name in ("memories.jsonl", "embeddings.npy", "edges.csv")]
    write_memories(workload, paths[0])
    np.save(paths[1], workload.vectors)
    sources = np.repeat(np.arange(workload.size), ASSOCIATIONS)
    reach = np.where(np.arange(len(sources)) % ASSOCIATIONS, NEIGHBOURHOOD, workload.size)
    targets = (sources + workload.random.integers(1, reach)) % workload.size
    with paths[2].open("w") as lines:
        lines.write("from,to,relation\n")
        pairs = zip(sources.tolist(), targets.tolist(), strict=True)
        lines.writelines(f"{source},{target},near\n" for source, target in pairs)
    return paths


def load(server: Server, files: list[Path], create: list[str]) -> tuple[float, float]:
    """The node's processor time for the memories, and then for the associations."""
    server.run("space", "create", SPACE, "--dimension=384", "--keywords", *create)
    server.run("import", SPACE, "--memories", files[0], "--embeddings", files[1])
    describe = partial(server.run, "space", "describe", SPACE)
    while describe()["partitions"][0]["replicas"][0]["index_tail"] >= WINDOW:
        time.sleep(0.5)
    for_memories = processor_seconds(server.process.pid)
    server.run("import", SPACE, "--edges", files[2])
    return for_memories, processor_seconds(server.process.pid) - for_memories


class Client:
    def __init__(self, server: Server, workload: Workload) -> None:
        self.space = engram_graph.connect(f"http://{server.endpoint}").space(SPACE)
        self.workload, self.clock = workload, server.clock

    def recall(self, effort: int, query: Query) -> list[int]:
        hits = self.space.recall(query.vector, effort=effort, with_content=False)
        return [int(hit.id) for hit in hits]

    def calls(self) -> dict[str, Callable[[int], object]]:
        """Each takes the number of a query."""
        questions, contents = self.workload.questions, self.workload.contents
        return {
            "recall": lambda it: self.recall(0, Query(questions[it], [])),
            "search": lambda it: self.space.search(contents[it * 97], vector=questions[it]),
            "spread": lambda it: self.space.spread([str(it * 97)]),
        }

    def write_until_it_fails(self) -> None:
        vectors, contents = self.workload.vectors, self.workload.contents
        with suppress(engram_graph.EngramError):
            for start in range(0, self.workload.size, 100):
                rows = range(start, start + 100)
                memories = [
                    {"id": str(self.workload.size + it), "content": contents[it]} for it in rows
                ]
                self.space.remember_many(memories, embeddings=-vectors[rows], progress=False)


@contextmanager
def qdrant_edge(directory: Path, before: Sequence[str] = ()) -> Iterator[list[Peer]]:
    """Nobody if it was not loaded."""
    if not directory.exists():
        yield []
        return
    command, pipe = [*before, *WORKER, "serve", str(directory)], subprocess.PIPE
    with subprocess.Popen(command, stdin=pipe, stdout=pipe, text=True) as process:

        def search(effort: int) -> Search:
            return in_worker(process, lambda some: [effort, [it.vector.tolist() for it in some]])

        yield [Peer(process.pid, search)]


def compare(what: str, client: Client, peers: list[Peer], cases: Cases) -> None:
    """All in turns, each at the least effort that reaches the recall."""

    def least(search: Callable[[int], Search]) -> Search:
        enough = (it for it in EFFORTS if in_turns([search(it)], *cases)[0].recall >= RECALL)
        return search(next(enough, EFFORTS[-1]))

    ours = least(lambda effort: timed(partial(client.recall, effort), client.clock))
    report(what, *in_turns([ours, *(least(peer.search) for peer in peers)], *cases))


def metric(server: Server, name: str) -> float:
    address = json.loads((server.data / "addresses.json").read_text())["http"]
    connection = HTTPConnection(address)
    connection.request("GET", "/metrics")
    lines = connection.getresponse().read().decode().splitlines()
    return sum(float(line.split()[-1]) for line in lines if line.startswith(f"{name} "))


def time_local_get(server: Server, space: str, times: int) -> str:
    get = [str(server.binary), "get", space, "7", f"--local={server.data}"]
    timer = Timer(with_servers())
    timer.run([partial(subprocess.run, get, check=True, stdout=subprocess.DEVNULL)] * times)
    return wall_and_processor(timer)


def wait_until_idle(server: Server, pause: float = IDLE_SECONDS) -> None:
    """Building arrays and cutting the log go on after a load, for a time that grows with it."""
    while True:
        before = processor_seconds(server.process.pid)
        time.sleep(pause)
        if processor_seconds(server.process.pid) - before < IDLE_SHARE * pause:
            return


def measure_starts(server: Server, workload: Workload) -> None:
    with server.running():
        # The client goes on retrying for minutes, at an address that the next start does not have.
        threading.Thread(target=Client(server, workload).write_until_it_fails, daemon=True).start()
        time.sleep(WRITE_SECONDS)
        server.process.kill()
    began = time.perf_counter()
    with server.running():
        for name, call in Client(server, workload).calls().items():
            call(0)
            report(f"First {name} after `kill -9`, s", f"{time.perf_counter() - began:.2f}")
    report("`get --local` p50 / processor, ms", time_local_get(server, SPACE, 5))


def load_peer(shard: Path, files: list[Path]) -> int:
    """Its processor time, without a limit. A shard that an earlier run has kept is used again."""
    noted = shard.with_suffix(".seconds")
    if not noted.exists():
        command = [*WORKER, "load", str(shard), *map(str, files[:2])]
        noted.write_bytes(subprocess.check_output(command))
    return round(float(noted.read_text()))


def measure_load(
    server: Server, workload: Workload, shard: Path, options: Any, before: Sequence[str]
) -> None:
    files = write_files(workload, server.scratch)
    theirs = [] if options.no_peer else [load_peer(shard, files)]
    shutil.rmtree(server.data, ignore_errors=True)
    with server.running(before=before):
        create = [f"--quantization={options.quantization}"] if options.quantization else []
        memories, edges = load(server, files, create)
        report("Processor time to load and index, s", round(memories), *theirs)
        report("Processor time for the associations, s", round(edges))
        Client(server, workload).calls()["spread"](0)
        wait_until_idle(server)
        written = metric(server, "engram_checkpoint_bytes_total") / machine.MEBIBYTE
        report("Written to checkpoints, MiB", round(written))
        anonymous = machine.anonymous_mebibytes(server.process.pid)
        report("Anonymous memory after the load, MiB", round(anonymous))
        directories = filter(Path.exists, (server.data, shard))
        report("Disk after the load, MiB", *map(round, map(machine.disk_mebibytes, directories)))
        report("Checkpoints on disk, MiB", round(machine.disk_mebibytes(server.data / "cache")))


def measure_queries(server: Server, workload: Workload, shard: Path, cases: Cases) -> None:
    with server.running(), qdrant_edge(shard) as peers:
        client = Client(server, workload)
        compare("Recall p50 / processor, ms (recall@10)", client, peers, cases)
        client.calls()["spread"](0)
        wait_until_idle(server, 5)
        for name, call in client.calls().items():
            timer = Timer(server.clock)
            timer.run(partial(call, it) for it in range(len(cases[0])))
            report(f"Default {name} p50 / processor, ms", wall_and_processor(timer))
        sizes = map(machine.anonymous_mebibytes, [server.process.pid, *(it.pid for it in peers)])
        report("Anonymous memory after a start and queries, MiB", *map(round, sizes))


def measure_under_limit(server: Server, workload: Workload, shard: Path, cases: Cases) -> None:
    machine.evict(server.scratch)
    half = workload.vectors.nbytes // 2
    with (
        machine.memory_limit("engram", half) as before_ours,
        machine.memory_limit("qdrant", half) as before_theirs,
        server.running(before=before_ours),
        qdrant_edge(shard, before_theirs) as peers,
    ):
        what = "Recall under the limit, p50 / processor, ms (recall@10)"
        compare(what, Client(server, workload), peers, cases)


def measure_beside(server: Server, previous: Server, workload: Workload, cases: Cases) -> None:
    """The three queries with default settings, in turns with another binary."""
    if not previous.data.exists():
        previous.scratch.mkdir(exist_ok=True)
        with previous.running():
            load(previous, write_files(workload, previous.scratch), [])
    print_header("Beside another binary", "p50 / processor, ms", "Engram", "The other binary")
    with server.running(), previous.running():
        clients = [Client(it, workload) for it in (server, previous)]
        for client in clients:
            client.calls()["spread"](0)
        wait_until_idle(previous, 5)
        recalls = [timed(partial(client.recall, 0), client.clock) for client in clients]
        report("Recall (recall@10)", *in_turns(recalls, *cases))
        for name in ("search", "spread"):
            timers = {client.calls()[name]: Timer(client.clock) for client in clients}
            for number, call in turns(timers, len(cases[0])):
                timers[call].call(partial(call, number))
            report(name.capitalize(), *map(wall_and_processor, timers.values()))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", type=Path)
    parser.add_argument("--scale", type=int, default=25, help="multiplies 40,000 memories")
    parser.add_argument("--queries", type=int, default=100)
    parser.add_argument("--quantization", help="of the space, instead of the default")
    parser.add_argument("--limit", action="store_true", help="also serve under a cgroup limit")
    parser.add_argument("--limit-load", action="store_true", help="load Engram under that limit")
    parser.add_argument("--no-peer", action="store_true")
    parser.add_argument("--keep", type=Path, help="a directory for the data, which stays")
    parser.add_argument("--loaded", action="store_true", help="use the node's data in it again")
    parser.add_argument("--beside", type=Path, help="also compare the queries with this binary")
    options = parser.parse_args()
    workload = Workload(Path(os.environ["ENGRAM_DATA"]) / "wordnet", options.scale)
    workload.columns = {it: workload.columns[it] for it in ("created", "owner1000", "archived10")}
    queries = workload.queries("none", 1, options.queries)
    cases = (queries, workload.nearest(queries))
    text_bytes = sum(len(content.encode()) for content in workload.contents)
    sizes = [round(it / machine.MEBIBYTE) for it in (workload.vectors.nbytes, text_bytes)]
    print(f"{workload.size} memories: {sizes[0]} MiB of vectors, {sizes[1]} MiB of text")
    print_header("A large space", "", "Engram", "Qdrant Edge")

    with tempfile.TemporaryDirectory() as directory:
        scratch = options.keep or Path(directory)
        scratch.mkdir(exist_ok=True)
        server, shard = Server(options.binary, scratch), scratch / "qdrant"
        with ExitStack() as stack:
            limit = machine.memory_limit("load", workload.vectors.nbytes // 2)
            before = stack.enter_context(limit) if options.limit_load else []
            if not options.loaded:
                measure_load(server, workload, shard, options, before)
        measure_queries(server, workload, shard, cases)
        if options.limit:
            measure_under_limit(server, workload, shard, cases)
        measure_starts(server, workload)
        if options.beside:
            measure_beside(server, Server(options.beside, scratch / "beside"), workload, cases)


if __name__ == "__main__":
    main()
