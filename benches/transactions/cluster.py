"""Three nodes with a space of one partition and a space of four, and the accounts in them."""

import itertools
import json
import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from functools import cache
from pathlib import Path
from typing import Any

import neo4j
from runner.nodes import environment, start_cluster
from runner.timing import processor_seconds

from engram_graph._client.routes import slot_of

SPACES = {"one": 1, "four": 4}
HASH_SLOTS = 1 << 14
PAIRS = 480
# Money moves only within a pair of accounts, so each pair has the total 0.
TRANSFER = (
    "MATCH (a:Account {_id: $a}), (b:Account {_id: $b})"
    " SET a.balance = a.balance - 1, b.balance = b.balance + 1"
)


@cache
def pairs(is_across: bool) -> list[dict[str, str]]:
    """Returns ids of accounts, which take the four partitions, or their twelve pairs, in turn."""
    ids = (f"account-{is_across:d}-{it}" for it in itertools.count())

    def id_in(partition: int) -> str:
        return next(it for it in ids if slot_of(it) * 4 // HASH_SLOTS == partition)

    places = [(a, b) for a in range(4) for b in range(4) if (a != b) == is_across]
    return [{"a": id_in(a), "b": id_in(b)} for a, b in places * (PAIRS // len(places))]


@cache
def connect(uri: str) -> Any:
    """Each process keeps its connections between turns."""
    return neo4j.GraphDatabase.driver(uri, telemetry_disabled=True)


@dataclass(frozen=True)
class Cluster:
    binary: Path
    pids: list[int]
    # The addresses of each node.
    clients: list[str]
    bolts: list[str]

    def run(self, *words: str) -> Any:
        command = [str(self.binary), *words, f"--endpoint={self.clients[0]}", "--output=json"]
        return json.loads(subprocess.check_output(command, env=environment()))

    def session(self, space: str, scheme: str = "neo4j") -> Any:
        return connect(f"{scheme}://{self.bolts[0]}").session(database=space)

    def processor_seconds(self) -> float:
        return sum(map(processor_seconds, self.pids))

    def create(self, space: str) -> None:
        """Puts the primaries on the nodes in order, so that every run forwards the same calls."""
        self.run("space", "create", space, f"--partitions={SPACES[space]}", "--replicas=3")
        self.run("cluster", "health", "--wait")
        ids = {it["client_address"]: it["id"] for it in self.run("cluster", "nodes")["nodes"]}
        partitions = self.run("cluster", "partitions", space)["partitions"]
        for partition, client in zip(partitions, itertools.cycle(self.clients)):
            if partition["primary"] != ids[client]:
                self.run("cluster", "transfer", str(partition["id"]), f"--to={ids[client]}")
        accounts = [it for pair in pairs(False) + pairs(True) for it in pair.values()]
        create = "UNWIND $ids AS id CREATE (:Account {_id: id, name: id, balance: 0})"
        with self.session(space) as session:
            session.run(create, ids=accounts).consume()


@contextmanager
def running(binary: Path, *spaces: str) -> Iterator[Cluster]:
    with (
        tempfile.TemporaryDirectory() as scratch,
        start_cluster(binary, Path(scratch), 3, "--bolt-listen=127.0.0.1:0") as nodes,
    ):
        clients, bolts = ([it.addresses[port] for it in nodes] for port in ("client", "bolt"))
        cluster = Cluster(binary, [it.pid for it in nodes], clients, bolts)
        cluster.run("cluster", "health", "--wait")
        for space in spaces:
            cluster.create(space)
        yield cluster
