"""A folder with a graph's files and its loaded data directories, which later runs can reuse."""

import fcntl
import pickle
import shutil
from array import array
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

from .. import power_law, snb
from ..graph import Graph, Network

SCANS = {"power-law": power_law.SCANS, "snb": snb.SCANS}
HUBS, ORDINARY_NODES = 16, 100


@dataclass(frozen=True)
class Dataset:
    graph: Graph
    # The ids of the network's nodes that no write changes, and the value of `node_key` in each.
    keys: "array[int]"
    values: "array[int]"

    def memory_ids(self, first: int, count: int) -> list[str]:
        """Takes the network's nodes by falling degree."""
        network = self.graph.network
        return [f"{network.label}:{it}" for it in network.ids[first : first + count]]

    @property
    def hubs(self) -> list[str]:
        return self.memory_ids(0, HUBS)

    @property
    def ordinary_nodes(self) -> list[str]:
        return self.memory_ids(len(self.graph.network.ids) // 3, ORDINARY_NODES)


def node_values(network: Network, import_arguments: list[str]) -> dict[int, int]:
    prefix = f"--memories={network.label}="
    [path] = (it.removeprefix(prefix) for it in import_arguments if it.startswith(prefix))
    with open(path, encoding="utf-8") as lines:
        rows = (it.rstrip("\n").split("|") for it in lines)
        at = [it.partition(":")[0] for it in next(rows)].index(network.node_key)
        return {int(it[0]): int(it[at]) for it in rows}


class Store:
    def __init__(self, root: Path, kind: str, size: int, seed: int) -> None:
        self.folder = root.resolve() / f"{kind}-{size}-seed-{seed}"
        self.folder.mkdir(parents=True, exist_ok=True)

        def generate(files: Path) -> None:
            graph = snb.build(size, files) if kind == "snb" else power_law.build(size, seed, files)
            values = node_values(graph.network, graph.workload.import_arguments())
            del values[graph.network.ordinary]
            # No measurement needs the edges, and they would take seconds to read back.
            graph.network.edges.clear()
            dataset = Dataset(graph, array("q", values), array("q", values.values()))
            (files / "dataset.pickle").write_bytes(pickle.dumps(dataset))

        path = self.made("files", generate) / "dataset.pickle"
        self.dataset: Dataset = pickle.loads(path.read_bytes())

    def made(self, name: str, make: Callable[[Path], None]) -> Path:
        """Returns a subfolder, which `make` fills unless an earlier run has finished doing so."""
        path, done = self.folder / name, self.folder / f"{name}.done"
        with (self.folder / f"{name}.lock").open("w") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
            if not (done.exists() and path.exists()):
                done.unlink(missing_ok=True)
                shutil.rmtree(path, ignore_errors=True)
                path.mkdir()
                make(path)
                done.touch()
        return path
