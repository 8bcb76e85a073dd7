"""The throughput of writers on three nodes, with and without `backup create --follow`.

The writers never pause, and a turn is a window of their work. Each turn with a follower starts a
new one, because a paused or resumed follower would also copy the writes of the turn without it.
"""

import http.client
import itertools
import multiprocessing
import os
import re
import subprocess
import tempfile
import time
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, closing, contextmanager
from dataclasses import astuple, dataclass
from multiprocessing.process import BaseProcess
from pathlib import Path
from typing import Any, Self

from runner.nodes import Node, environment, start_cluster
from runner.report import Report, verdict
from runner.timing import paired_ratio, processor_seconds, turns

import engram_graph

from .commands import call

SPACE = "followed"
PARTITIONS = 4
CONTENT_BYTES = 256
COST_PERCENT_MAX = 15
LAG_SECONDS_MAX = 10
WARM_UP_SECONDS = 5
# One period of the follower, in which it copies what was written during its first full backup.
CATCH_UP_SECONDS = 2
FULL_BACKUP_SECONDS_MAX = 120
SAMPLE_SECONDS = 0.25
GAUGE = re.compile(r"^engram_backup_followed_timestamp_seconds\S* (\S+)$", re.MULTILINE)
WITHOUT, STEADY, STARTING = "None", "Following", "First full backup and catch-up"


@dataclass(frozen=True)
class Workload:
    memories: int
    writers: int
    batch: int


@dataclass(frozen=True)
class Usage:
    """Readings of counters, or their growth over a window."""

    seconds: float
    writes: float
    # Processor seconds.
    nodes: float
    writers: float
    follower: float

    def since(self, earlier: Self) -> "Usage":
        return Usage(*(a - b for a, b in zip(astuple(self), astuple(earlier), strict=True)))

    @property
    def rate(self) -> float:
        return self.writes / self.seconds


def store(space: Any, numbers: Sequence[int]) -> None:
    rows = [{"id": f"m{it}", "content": os.urandom(CONTENT_BYTES // 2).hex()} for it in numbers]
    if len(rows) == 1:
        space.remember(**rows[0])
    else:
        space.remember_many(rows, progress=False)


def write(addresses: list[str], own: range, batch: int, written: Any) -> None:
    """Replaces its memories in order, so that the space keeps its size."""
    space, numbers = engram_graph.connect(addresses, timeout=60).space(SPACE), itertools.cycle(own)
    while True:
        store(space, list(itertools.islice(numbers, batch)))
        written.value += batch


class Writers:
    def __init__(self, stack: ExitStack, nodes: list[Node], workload: Workload) -> None:
        context, addresses = multiprocessing.get_context("spawn"), [it.client for it in nodes]
        self.counters = [context.RawValue("q") for _ in range(workload.writers)]
        self.processes: list[BaseProcess] = []
        for at, counter in enumerate(self.counters):
            own, first = range(at, workload.memories, workload.writers), at % len(nodes)
            arguments = addresses[first:] + addresses[:first], own, workload.batch, counter
            process = context.Process(target=write, args=arguments)
            process.start()
            stack.callback(process.join)
            stack.callback(process.kill)
            self.processes.append(process)

    def wait_for_first_writes(self) -> None:
        while not all(it.value for it in self.counters):
            self.check()
            time.sleep(SAMPLE_SECONDS)

    def check(self) -> None:
        if not all(it.is_alive() for it in self.processes):
            raise RuntimeError("a write has failed")

    def totals(self) -> tuple[int, float]:
        """Returns the acknowledged writes, and the processor seconds of the writers."""
        self.check()
        used = sum(processor_seconds(it.pid or 0) for it in self.processes)
        return sum(it.value for it in self.counters), used


@dataclass
class Follower:
    process: subprocess.Popen[bytes]
    log: Path

    def lines(self) -> list[str]:
        if self.process.poll() is not None:
            raise RuntimeError(f"the follower has ended:\n{self.log.read_text()}")
        return self.log.read_text().splitlines()

    def full_backups(self) -> int:
        return sum(it.startswith("following ") for it in self.lines())


@contextmanager
def following(binary: Path, node: Node) -> Iterator[Follower]:
    with tempfile.TemporaryDirectory() as scratch:
        log, repository = Path(scratch, "log"), f"{scratch}/repository"
        words = ["backup", "create", repository, "--follow", f"--endpoint={node.client}"]
        with log.open("w") as out:
            process = subprocess.Popen([binary, *words], env=environment(), stdout=out, stderr=out)
        try:
            yield Follower(process, log)
        finally:
            process.kill()
            process.wait()


class Meter:
    def __init__(self, nodes: list[Node], writers: Writers) -> None:
        self.nodes, self.writers = nodes, writers
        self.windows: dict[str, list[Usage]] = {WITHOUT: [], STEADY: [], STARTING: []}
        self.lags: list[float] = []
        self.renewals = 0
        self.warnings: list[str] = []

    def usage(self, follower: Follower | None = None) -> Usage:
        writes, writers = self.writers.totals()
        nodes = sum(processor_seconds(it.pid) for it in self.nodes)
        own = processor_seconds(follower.process.pid) if follower else 0
        return Usage(time.monotonic(), writes, nodes, writers, own)

    def watch(self, seconds: float) -> list[float]:
        """Samples the lag. Turns without a follower do so too, so that both pay for it."""
        lags, end = [], time.monotonic() + seconds
        while time.monotonic() < end:
            with closing(http.client.HTTPConnection(self.nodes[0].addresses["http"])) as server:
                server.request("GET", "/metrics")
                text = server.getresponse().read().decode()
            lags += [time.time() - float(it) for it in GAUGE.findall(text)]
            time.sleep(max(0, min(SAMPLE_SECONDS, end - time.monotonic())))
        return lags

    def turn_without(self, seconds: float) -> None:
        began = self.usage()
        self.watch(seconds)
        self.windows[WITHOUT].append(self.usage().since(began))

    def turn_with(self, binary: Path, seconds: float) -> None:
        began = self.usage()
        with following(binary, self.nodes[0]) as follower:
            while not follower.full_backups():
                if time.monotonic() > began.seconds + FULL_BACKUP_SECONDS_MAX:
                    raise RuntimeError(f"the follower has no full backup: {follower.lines()}")
                self.watch(SAMPLE_SECONDS)
            self.watch(CATCH_UP_SECONDS)
            steady = self.usage(follower)
            self.lags += self.watch(seconds)
            self.renewals += follower.full_backups() - 1
            self.warnings += [it for it in follower.lines() if not it.startswith("following ")]
            self.windows[STEADY].append(self.usage(follower).since(steady))
            self.windows[STARTING].append(steady.since(began))
        # The nodes finish what the follower had asked for.
        time.sleep(1)


def show(report: Report, meter: Meter) -> None:
    report.paragraph("## Writers beside a following backup")
    costs = "Cost, %", "95 % interval", "Target"
    times = (f"{it} processor µs" for it in ("Nodes'", "Writers'", "Follower's"))
    report.table("Backup", "Seconds", "Writes/s", *costs, *times)
    without = meter.windows[WITHOUT]
    base = sum(it.writes for it in without) / sum(it.seconds for it in without)
    for name, windows in meter.windows.items():
        whole = Usage(*map(sum, zip(*map(astuple, windows), strict=True)))
        # Totals, because a median would drop the turns in which the full backup was renewed.
        cost = 100 * (1 - whole.rate / base)
        _, low, high = paired_ratio([it.rate for it in windows], [it.rate for it in without])
        interval = f"{100 * (1 - high):.1f} to {100 * (1 - low):.1f}" if low else ""
        target = verdict(cost, COST_PERCENT_MAX) if name == STEADY else ""
        cells = ("", "", "") if name == WITHOUT else (f"{cost:.1f}", interval, target)
        used = (f"{it / whole.writes * 1e6:.1f}" for it in astuple(whole)[2:])
        report.row([name, f"{whole.seconds:.0f}", f"{whole.rate:.0f}", *cells, *used])
    if not meter.lags:
        report.fail("the node's metrics do not show how current the backup is")
        return
    report.paragraph("## The follower")
    report.table("Worst lag, s", "Target", "Renewed full backups", "Warnings")
    lag = max(meter.lags)
    report.row([f"{lag:.1f}", verdict(lag, LAG_SECONDS_MAX), meter.renewals, len(meter.warnings)])
    for warning in sorted(set(meter.warnings)):
        report.paragraph(f"The follower printed: {warning}")


def run(report: Report, binary: Path, workload: Workload, rounds: int, seconds: float) -> None:
    with ExitStack() as stack:
        scratch = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        nodes = stack.enter_context(start_cluster(binary, scratch, 3))
        layout = f"--partitions={PARTITIONS}", "--replicas=3", "--history=24h"
        call(binary, nodes[0], "cluster", "health", "--wait")
        call(binary, nodes[0], "space", "create", SPACE, *layout)
        call(binary, nodes[0], "cluster", "health", "--wait")
        with engram_graph.connect(nodes[0].client, timeout=120) as database:
            store(database.space(SPACE), range(workload.memories))
        meter = Meter(nodes, Writers(stack, nodes, workload))
        meter.writers.wait_for_first_writes()
        time.sleep(WARM_UP_SECONDS)
        for _, side in turns((WITHOUT, STEADY), rounds):
            if side == WITHOUT:
                meter.turn_without(seconds)
            else:
                meter.turn_with(binary, seconds)
    show(report, meter)
