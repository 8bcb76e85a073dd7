"""Clusters that hold the graph, with one partition on each node and one replica."""

import os
import shutil
import tempfile
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from subprocess import CalledProcessError
from typing import Any

from query.cluster import Cluster
from query.workloads import Rows
from runner.nodes import start_cluster
from runner.run import say
from runner.timing import processor_seconds

import engram_graph

from ..engine import FIRST_STATEMENT, IDLE_SECONDS, await_idle
from ..graph import Statement
from ..on_engram import SPACE, asking
from .store import Store

# As long as a node lets a statement run.
CALL_SECONDS_MAX = 60
PLACEMENT_SECONDS_MAX = 120
REST_SECONDS = 0.5
# So many idle nodes together stay below the threshold of one server.
IDLE_NODES = 2


def connect(address: str) -> Any:
    """A client that knew the other nodes would send all its statements to the same one."""
    return engram_graph.connect(address, timeout=CALL_SECONDS_MAX, discover=False)


@dataclass(eq=False)
class Layout:
    cluster: Cluster

    def __post_init__(self) -> None:
        self.size = len(self.cluster.nodes)
        self.name = "1 node" if self.size == 1 else f"{self.size} nodes"
        self.pids = [it.pid for it in self.cluster.nodes]
        self.addresses = [it.client for it in self.cluster.nodes]
        # At the first node.
        self.space = self.cluster.database.space(SPACE)
        self.asking = asking(self.space)

    def ask(self, statement: Statement, seconds: float = CALL_SECONDS_MAX) -> Rows:
        return self.asking(statement, seconds)

    def clocks(self) -> list[float]:
        return [processor_seconds(it) for it in self.pids]

    def clock(self) -> float:
        return sum(self.clocks())

    def rest(self, seconds: float = REST_SECONDS) -> None:
        await_idle(lambda: self.clock() / max(1, self.size / IDLE_NODES), seconds)

    def settle(self, idle_seconds: float) -> None:
        """Waits until each node serves one partition, and has built what a first statement needs."""
        deadline = time.monotonic() + PLACEMENT_SECONDS_MAX
        while not self.is_even():
            if time.monotonic() > deadline:
                raise RuntimeError(f"{self.name} do not serve one partition each")
            time.sleep(REST_SECONDS)
        for address in self.addresses:
            with connect(address) as database, suppress(TimeoutError):
                asking(database.space(SPACE))(FIRST_STATEMENT, CALL_SECONDS_MAX)
        self.rest(idle_seconds)

    def is_even(self) -> bool:
        try:
            partitions = self.cluster.run("cluster", "partitions", SPACE)["partitions"]
        except CalledProcessError:
            return False
        primaries = {it["primary"] for it in partitions if it["primary"]}
        return len(primaries) == len(partitions) == self.size


@contextmanager
def started(binary: Path, folder: Path, size: int, stop_cleanly: bool = False) -> Iterator[Layout]:
    with (
        start_cluster(binary, folder, size, stop_cleanly=stop_cleanly) as nodes,
        connect(nodes[0].client) as database,
    ):
        yield Layout(Cluster(binary, folder, nodes, database))


def loaded(binary: Path, store: Store, size: int) -> Path:
    """Returns the folder with the data directories of a stopped cluster."""

    def load(folder: Path) -> None:
        say(f"Loading {folder}")
        with started(binary, folder, size, stop_cleanly=True) as layout:
            layout.cluster.load(SPACE, store.dataset.graph.workload.import_arguments(), size)
            layout.settle(IDLE_SECONDS)

    return store.made(f"loaded-{size}", load)


def copy_durably(source: str, target: str) -> None:
    """Writing the copy back during a measurement would slow the nodes' logs."""
    shutil.copy2(source, target)
    with open(target, "rb") as file:
        os.fsync(file.fileno())


@contextmanager
def copy_of_loaded(binary: Path, store: Store, size: int) -> Iterator[Layout]:
    """The loaded directories stay as they are, so every run and binary starts from the same data."""
    with tempfile.TemporaryDirectory(prefix="run-", dir=store.folder) as scratch:
        source = loaded(binary, store, size)
        shutil.copytree(source, scratch, copy_function=copy_durably, dirs_exist_ok=True)
        with started(binary, Path(scratch), size) as layout:
            layout.settle(2 * REST_SECONDS)
            say(f"{layout.name}, space {SPACE}, data and logs in {scratch}")
            for node in layout.cluster.nodes:
                addresses = ", ".join(f"{key} {it}" for key, it in node.addresses.items() if it)
                say(f"  pid {node.pid}, {addresses}")
            yield layout


class Layouts(ExitStack):
    """Starts each cluster at its first use."""

    def __init__(self, binary: Path, store: Store) -> None:
        super().__init__()
        self.binary, self.store = binary, store
        self.running: dict[int, tuple[Layout, ExitStack]] = {}

    def get(self, size: int) -> Layout:
        if size not in self.running:
            stack = self.enter_context(ExitStack())
            layout = stack.enter_context(copy_of_loaded(self.binary, self.store, size))
            self.running[size] = layout, stack
        return self.running[size][0]

    def beside_one(self, size: int) -> list[Layout]:
        return [self.get(1), self.get(size)]

    def stop(self, size: int) -> None:
        self.running.pop(size)[1].close()
