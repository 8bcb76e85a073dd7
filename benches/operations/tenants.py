"""One tenant's short reads on an idle node, and beside another tenant's heavy statements.

Statements go through `session.run` of Neo4j's driver, which repeats nothing that has failed.
"""

import itertools
import multiprocessing
import random
import re
import subprocess
import tempfile
import threading
import time
from collections import Counter
from collections.abc import Iterator
from concurrent.futures import ProcessPoolExecutor, ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field
from functools import cache
from pathlib import Path
from typing import Any

import neo4j
from neo4j.exceptions import DriverError, Neo4jError
from runner.nodes import Node, environment, start_node
from runner.report import Report, verdict
from runner.timing import milliseconds, processor_seconds, turns

import engram_graph
from engram_graph.errors import EngramError

MEMORY_LIMIT_MIB = 512
P99_RATIO_MAX = 3
DEGREE = 10
IDLE, LOADED, SETTLED = "Idle", "Loaded", "Loaded, after the first second"
PEOPLE = (
    "UNWIND range(0, $people - 1) AS i CALL (i) {"
    " CREATE (:Person {_id: 'p' + i, number: i, name: 'Person ' + i}) } IN TRANSACTIONS OF 1000 ROWS"
)
KNOWS = (
    "MATCH (p:Person) CALL (p) { MATCH (f:Person {_id: 'p' + (p.number + $offset) % $people})"
    " CREATE (p)-[:KNOWS]->(f) } IN TRANSACTIONS OF 1000 ROWS"
)
CYPHER, GET = "Cypher, by key with one hop", "`get`"
NEIGHBOURS = "MATCH (:Person {_id: $id})-[:KNOWS]->(f) RETURN f.name"
TWO_HOPS = f"MATCH (a:Person)-[:KNOWS]->(b)-[:KNOWS]->(c) WHERE a.number < $rows / {DEGREE**2}"
# Each returns one short row, so that the client has next to no work.
HEAVY = {
    "Sort": (
        "UNWIND range(1, $rows) AS i WITH 'row ' + (i * 7919) % 1000003 AS text ORDER BY text"
        " WITH collect(text) AS texts RETURN size(texts), texts[0], texts[-1]"
    ),
    "Collect over two hops": (
        f"{TWO_HOPS} WITH collect(a.name + b.name + c.name) AS paths RETURN size(paths)"
    ),
    "Group over two hops": (
        f"{TWO_HOPS} WITH a.name + c.name AS ends, collect(b.name) AS between"
        " RETURN count(ends), sum(size(between))"
    ),
}


@dataclass(frozen=True)
class Workload:
    people: int
    statements: int
    rows: int
    reads_per_second: int


@dataclass(frozen=True)
class Tenant:
    space: str
    secret: str
    client: str
    bolt: str

    def session(self) -> Any:
        return driver_of(self).session(database=self.space)


@cache
def driver_of(tenant: Tenant) -> Any:
    return neo4j.GraphDatabase.driver(
        f"bolt://{tenant.bolt}",
        auth=(tenant.space, tenant.secret),
        max_connection_pool_size=-1,
        telemetry_disabled=True,
    )


@cache
def space_of(tenant: Tenant) -> Any:
    return engram_graph.connect(tenant.client, token=tenant.secret).space(tenant.space)


@dataclass
class Tally:
    # The seconds of each call that succeeded, and the code of each that failed.
    walls: list[float] = field(default_factory=list)
    errors: list[str] = field(default_factory=list)

    def add(self, other: "Tally") -> None:
        self.walls += other.walls
        self.errors += other.errors

    @contextmanager
    def call(self, began: float) -> Iterator[None]:
        try:
            yield
            self.walls.append(time.monotonic() - began)
        except (DriverError, Neo4jError, EngramError) as error:
            self.errors.append(code_of(error))

    def percentile(self, percent: int) -> float:
        walls = sorted(self.walls) or [float("nan")]
        return walls[min(len(walls) * percent // 100, len(walls) - 1)]


def code_of(error: Any) -> str:
    """Over Bolt, a message may end with a more exact name than its code."""
    code = getattr(error, "code", None) or type(error).__name__
    detail = re.search(r" \([A-Z]\w+\)$", getattr(error, "message", None) or "")
    return code + (detail[0] if detail else "")


def read(tenant: Tenant, workload: Workload, seconds: float) -> dict[str, Tally]:
    """Sends one read at a time, on a schedule. The wait for a slow read counts for the next ones."""
    tallies, space = {CYPHER: Tally(), GET: Tally()}, space_of(tenant)
    rate = workload.reads_per_second
    with tenant.session() as session:
        start = time.monotonic()
        for number, kind in zip(range(round(seconds * rate)), itertools.cycle(tallies)):
            id, began = f"p{random.randrange(workload.people)}", start + number / rate
            if (early := began - time.monotonic()) > 0:
                time.sleep(early)
                began = time.monotonic()
            with tallies[kind].call(began):
                if kind == GET:
                    assert space.get(id), id
                else:
                    assert len(session.run(NEIGHBOURS, id=id).values()) == DEGREE, id
    return tallies


class Greedy:
    def __init__(self, tenant: Tenant, workload: Workload) -> None:
        self.tenant, self.workload = tenant, workload
        self.tallies = {name: Tally() for name in HEAVY}
        self.answers: dict[str, object] = {}
        self.alone_seconds: dict[str, float] = {}

    def ask(self, name: str) -> object:
        with self.tenant.session() as session:
            return session.run(HEAVY[name], rows=self.workload.rows).values()

    def run_alone(self) -> None:
        """Shows that each statement fits alone. The first of its two runs warms up."""
        for name in [*HEAVY, *HEAVY]:
            began = time.monotonic()
            self.answers[name] = self.ask(name)
            self.alone_seconds[name] = time.monotonic() - began

    def send(self, first: int, stop: threading.Event) -> None:
        for name in itertools.islice(itertools.cycle(HEAVY), first, None):
            if stop.is_set():
                return
            with self.tallies[name].call(time.monotonic()):
                assert self.ask(name) == self.answers[name], f"{name} has another answer"

    @contextmanager
    def sending(self) -> Iterator[None]:
        """On leaving, waits for the statements in flight."""
        stop, count = threading.Event(), self.workload.statements
        with ThreadPoolExecutor(count) as pool:
            senders = [pool.submit(self.send, it, stop) for it in range(count)]
            try:
                yield
            finally:
                stop.set()
        for sender in senders:
            sender.result()


def create_tenant(node: Node, admin: Any, name: str, people: int) -> Tenant:
    space = admin.space(name, create=True)
    space.query(PEOPLE, people=people)
    for step in range(1, DEGREE + 1):
        space.query(KNOWS, offset=step * step, people=people)
    key = admin.create_key(name, role="read", spaces=name)
    return Tenant(name, key.secret, node.client, node.addresses["bolt"])


def peak_mib(node: Node) -> float:
    status = Path(f"/proc/{node.pid}/status").read_text()
    return int(status.partition("VmHWM:")[2].split()[0]) / 1024


def show_reads(report: Report, reads: dict[str, dict[str, Tally]]) -> None:
    report.paragraph("## Short reads beside a greedy tenant")
    times = "p50, ms", "p99, ms", "Longest, ms"
    report.table("Read", "Node", "Reads", "Failed", *times, "p50 ratio", "p99 ratio", "Target")
    for kind, side in itertools.product((CYPHER, GET), reads):
        it, idle = reads[side][kind], reads[IDLE][kind]
        report.failures += [f"a short read has failed with {code}" for code in it.errors]
        p50, p99 = (it.percentile(at) / idle.percentile(at) for at in (50, 99))
        target = verdict(p99, P99_RATIO_MAX) if side == LOADED else ""
        counts = len(it.walls) + len(it.errors), "" if side == SETTLED else len(it.errors)
        walls = milliseconds(*map(it.percentile, (50, 99, 100)))
        report.row([kind, side, *counts, *walls, f"{p50:.2f}", f"{p99:.2f}", target])


def show_heavy(report: Report, greedy: Greedy) -> None:
    report.paragraph("## The heavy statements")
    report.table("Statement", "Alone, s", "Completed", "p50, s", "Longest, s", "Failed", "Errors")
    for name, it in greedy.tallies.items():
        walls = (f"{it.percentile(at):.2f}" for at in (50, 100))
        codes = ", ".join(f"`{code}`: {n}" for code, n in Counter(it.errors).most_common())
        alone = f"{greedy.alone_seconds[name]:.2f}"
        report.row([name, alone, len(it.walls), *walls, len(it.errors), codes])


def run(report: Report, binary: Path, workload: Workload, rounds: int, seconds: float) -> None:
    with ExitStack() as stack:
        scratch = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        tokens = f"--token-file={scratch}/tokens"
        create = [str(binary), "token", "create", tokens, "--name=admin", "--role=admin"]
        token = subprocess.check_output(create, env=environment(), text=True).strip()
        limit = f"--memory-limit-bytes={MEMORY_LIMIT_MIB << 20}"
        # Tokens without TLS need --insecure, also on loopback.
        options = tokens, limit, "--insecure", "--bolt-listen=127.0.0.1:0"
        node = stack.enter_context(start_node(binary, scratch / "node", *options))
        with engram_graph.connect(node.client, token=token, timeout=120) as admin:
            light = create_tenant(node, admin, "light", workload.people)
            greedy = Greedy(create_tenant(node, admin, "heavy", workload.people), workload)
        stack.callback(driver_of(greedy.tenant).close)
        reader = stack.enter_context(ProcessPoolExecutor(1, multiprocessing.get_context("spawn")))
        reader.submit(read, light, workload, 2).result()
        peaks = [peak_mib(node)]
        greedy.run_alone()
        peaks.append(peak_mib(node))

        reads = {side: {CYPHER: Tally(), GET: Tally()} for side in (IDLE, LOADED, SETTLED)}
        busy = {IDLE: 0.0, LOADED: 0.0}
        for _, side in turns(busy, rounds):
            with greedy.sending() if side == LOADED else ExitStack():
                began, used = time.monotonic(), processor_seconds(node.pid)
                tallies = reader.submit(read, light, workload, seconds).result()
                busy[side] += (processor_seconds(node.pid) - used) / (time.monotonic() - began)
            for kind, tally in tallies.items():
                reads[side][kind].add(tally)
                if side == LOADED:
                    later = tally.walls[workload.reads_per_second // len(tallies) :]
                    reads[SETTLED][kind].add(Tally(later))
        peaks.append(peak_mib(node))

    show_reads(report, reads)
    show_heavy(report, greedy)
    report.paragraph("## The shared node")
    memory = "Peak before, MiB", "Peak with one statement, MiB", "Peak, MiB", "Limit, MiB"
    report.table("Busy cores, idle", "Busy cores, loaded", *memory)
    cores = (f"{it / rounds:.2f}" for it in busy.values())
    report.row([*cores, *(f"{it:.0f}" for it in peaks), verdict(peaks[-1], MEMORY_LIMIT_MIB)])
