"""Starts a cluster of each binary, and times the same calls on both in turns."""

import time
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any, TypeVar

from query.cluster import Cluster, running
from runner.report import Report
from runner.timing import Timer, paired_ratio, processor_seconds, turns

T = TypeVar("T")

SPACE = "compared"
WARM_UP_ROUNDS = 2
# Lets followers apply the last write of a turn.
PAUSE_SECONDS = 0.01
COLUMNS = (
    *("Call", "Processor ms", "Baseline's", "Ratio", "95 % interval", "Verdict"),
    *("Ratio of sums", "Wall ratio", "Equal answers"),
)


def server_seconds(*clusters: Cluster) -> float:
    return sum(processor_seconds(node.pid) for it in clusters for node in it.nodes)


def create_space(cluster: Cluster, *options: str) -> None:
    """Puts the primaries on the nodes in order, so that both binaries forward the same calls."""
    cluster.run("cluster", "health", "--wait")
    cluster.run("space", "create", SPACE, *options)
    cluster.run("cluster", "health", "--wait")
    ids = {it["client_address"]: it["id"] for it in cluster.run("cluster", "nodes")["nodes"]}
    partitions = cluster.run("cluster", "partitions", SPACE)["partitions"]
    for partition, node in zip(partitions, cluster.nodes, strict=False):
        if len(partition["replicas"]) > 1 and partition["primary"] != ids[node.client]:
            cluster.run("cluster", "transfer", str(partition["id"]), f"--to={ids[node.client]}")


@dataclass
class Comparison:
    # The candidate comes first, here and in every other pair.
    binaries: list[Path]
    rounds: int
    report: Report

    @contextmanager
    def clusters(
        self, nodes: int, load: Callable[[Cluster], None], *options: str
    ) -> Iterator[list[Cluster]]:
        """Loads both at once, since loads are not timed."""
        with ExitStack() as stack:
            both = [stack.enter_context(running(it, nodes, *options)) for it in self.binaries]
            with ThreadPoolExecutor(len(both)) as pool:
                list(pool.map(load, both))
            yield both

    def measure(
        self,
        both: Sequence[Cluster],
        call: Callable[[Any, int], T],
        per_turn: int,
        clients: int = 1,
    ) -> tuple[list[Timer], list[list[T]]]:
        """Gives `call` the space and a running number. Returns the times and answers of both."""
        timers = [Timer(partial(server_seconds, it)) for it in both]
        answers: list[list[T]] = [[] for _ in both]
        with ThreadPoolExecutor(clients) as pool:
            for number, side in turns(range(len(both)), WARM_UP_ROUNDS + self.rounds):
                if number == WARM_UP_ROUNDS:
                    timers[side].reset()
                ask = partial(call, both[side].database.space(SPACE))
                numbers = range(number * per_turn, (number + 1) * per_turn)
                with timers[side].turn() as walls:
                    began = time.perf_counter()
                    answers[side] += pool.map(ask, numbers) if clients > 1 else map(ask, numbers)
                    walls += [(time.perf_counter() - began) / per_turn] * per_turn
                    time.sleep(PAUSE_SECONDS)
        return timers, answers

    def show(self, name: str, timers: Sequence[Timer], equal: float, equal_min: float = 1) -> None:
        """`equal` is the share of the answers on which the binaries agree."""
        ours, theirs = timers
        ratio, low, high = paired_ratio(ours.processors, theirs.processors)
        verdict = "SLOWER" if low > 1 else "faster" if high < 1 else "within noise"
        sums, wall = sum(ours.processors) / sum(theirs.processors), ours.wall / theirs.wall
        cells = [f"{it.processor * 1e3:.3f}" for it in timers]
        cells += [f"{ratio:.2f}", f"{low:.2f}–{high:.2f}", verdict, f"{sums:.2f}", f"{wall:.2f}"]
        self.report.row([name, *cells, f"{equal:.3f}"])
        if equal < equal_min:
            self.report.fail(f"{name}: only {equal:.2%} of the answers are equal")
