"""The throughput of several clients that mix short reads with writes, on the power-law graph."""

import multiprocessing
import random
import time
from collections.abc import Sequence
from concurrent.futures import ProcessPoolExecutor
from dataclasses import dataclass
from multiprocessing.synchronize import Barrier

from query.workloads import Rows
from runner.report import Report
from runner.timing import turns

from . import power_law, writes
from .engine import ENGRAM, FALKORDB, Connect, Server, await_idle, late_work
from .graph import Network, Statement
from .measure import WRITE_SECONDS_MAX, Trial
from .on_engram import CHECKPOINT_WAIT_SECONDS

CLIENTS = 8
RATIO_MIN, RATIO_AIM = 1, 2
START_SECONDS_MAX = 120
# Keeps what one server does right after its turn out of the other's.
REST_SECONDS = 0.5
READS_COMPARED = 100

BY_KEY, NEIGHBOURS = power_law.READS["node-by-key"], power_law.READS["neighbours"]
TWO_HOPS = """MATCH (:Item {id: $ordinary})-[:LINKS]->(m:Item)-[:LINKS]->(k:Item)
    RETURN count(m.id), count(DISTINCT k.id)"""
SET = "MATCH (n:Item {id: $id}) SET n.score = $value"
LINK = """MATCH (a:Item {id: $source}), (b:Item {id: $target})
    CREATE (a)-[:LINKS {strength: -1}]->(b)"""
UNLINK = "MATCH (:Item {id: $source})-[r:LINKS]->(:Item {id: $target}) DELETE r"
# More edges come than go, so that the final state shows both.
PERCENT = {BY_KEY: 40, NEIGHBOURS: 30, TWO_HOPS: 20, SET: 5, LINK: 3, UNLINK: 2}

# Only the clients write negative values.
NEW_SCORES = "MATCH (n:Item) WHERE n.score < 0 RETURN n.id, n.score"
NEW_EDGES = "MATCH (a:Item)-[r:LINKS]->(b:Item) WHERE r.strength < 0 RETURN a.id, b.id"


class Script:
    """Draws one client's statements, and keeps the state that they must leave."""

    def __init__(self, network: Network, number: int, seed: int) -> None:
        self.network, self.chance = network, random.Random(f"{seed}/{number}")
        # No other client writes these or edges from them, so every order ends in the same state.
        self.own = network.ids[number::CLIENTS]
        self.scores: dict[int, int] = {}
        self.edges: list[tuple[int, int]] = []

    def draw(self, count: int) -> list[Statement]:
        hundreds = -(-count // 100)
        shares = [it * hundreds for it in PERCENT.values()]
        return [self.bind(it) for it in self.chance.sample(list(PERCENT), count, counts=shares)]

    def bind(self, text: str) -> Statement:
        if text == SET:
            id, value = self.chance.choice(self.own), self.chance.randrange(-1_000_000, 0)
            self.scores[id] = value
            return Statement(SET, {"id": id, "value": value})
        if text == UNLINK and self.edges:
            source, target = self.edges.pop(self.chance.randrange(len(self.edges)))
            return Statement(UNLINK, {"source": source, "target": target})
        if text in (LINK, UNLINK):
            return self.link()
        return Statement(text, {"ordinary": self.chance.choice(self.network.ids)})

    def link(self) -> Statement:
        while True:
            source, target = self.chance.choice(self.own), self.chance.choice(self.network.ids)
            if self.network.are_apart(source, target) and (source, target) not in self.edges:
                self.edges.append((source, target))
                return Statement(LINK, {"source": source, "target": target})


@dataclass
class Totals:
    """Of one engine's timed turns, in seconds."""

    wall: float = 0
    server: float = 0
    clients: float = 0


# A barrier can reach a process only when that starts.
start: Barrier


def set_start(barrier: Barrier) -> None:
    global start
    start = barrier


def play(connect: Connect, limit: float, statements: list[Statement]) -> tuple[float, float, float]:
    """Runs in a client's process. Returns when it began and ended, and its processor time."""
    with connect() as ask:
        # A client may connect only at its first call.
        ask(Statement("RETURN 1"), limit)
        start.wait(START_SECONDS_MAX)
        began, used = time.monotonic(), time.process_time()
        for statement in statements:
            ask(statement, limit)
        return began, time.monotonic(), time.process_time() - used


def measure(
    servers: Sequence[Server], rounds: list[list[list[Statement]]], limit: float
) -> dict[str, Totals]:
    """Each round has the statements of each client. The first is not timed."""
    totals, context = {it.name: Totals() for it in servers}, multiprocessing.get_context("spawn")
    # Threads would measure Python's global lock, and gRPC does not survive a fork.
    with ProcessPoolExecutor(CLIENTS, context, set_start, (context.Barrier(CLIENTS),)) as pool:
        for number, server in turns(servers, len(rounds)):
            total = totals[server.name]
            if number == 1:
                total.server = -server.clock_with_children()
            clients = [pool.submit(play, server.connect, limit, it) for it in rounds[number]]
            try:
                began, ended, used = zip(*(it.result() for it in clients), strict=True)
            except (TimeoutError, RuntimeError) as error:
                raise RuntimeError(f"{server.name} failed: {error!r}") from error
            if number > 0:
                total.wall += max(ended) - min(began)
                total.clients += sum(used)
            await_idle(server.clock, REST_SECONDS)
    await_idle(lambda: sum(it.clock() for it in servers))
    for server in servers:
        totals[server.name].server += server.clock_with_children()
    for server in (it for it in servers if it.name == ENGRAM):
        totals[ENGRAM].server += late_work(server.clock, CHECKPOINT_WAIT_SECONDS).processor
    return totals


def is_state_right(trial: Trial, scripts: list[Script]) -> bool:
    def check(name: str, statement: Statement, expected: Rows | None = None) -> bool:
        answers: dict[str, Rows | None] = {} if expected is None else {"the script": expected}
        answers |= {it.name: it.ask(statement, WRITE_SECONDS_MAX) for it in trial.engines}
        return trial.agree(f"{name} after the clients", statement, answers)

    scores = [list(row) for it in scripts for row in it.scores.items()]
    edges = [list(row) for it in scripts for row in it.edges]
    sums = [writes.spelled(it, trial.graph.network) for it in (writes.NODE_SUMS, writes.EDGE_SUMS)]
    reads = [
        Statement(text, {"ordinary": source})
        for source, _ in edges[:READS_COMPARED]
        for text in (BY_KEY, NEIGHBOURS, TWO_HOPS)
    ]
    return (
        check("new scores", Statement(NEW_SCORES), scores)
        and check("new edges", Statement(NEW_EDGES), edges)
        and all(check("sums", it) for it in sums)
        and all(check("reads", it) for it in reads)
    )


def show(totals: dict[str, Totals], operations: int, report: Report) -> None:
    times = (f"{it}, processor ms per operation" for it in ("Server", "Clients"))
    report.table("Engine", "Operations per second", *times)
    for name, total in totals.items():
        each = (f"{it / operations * 1e3:.3f}" for it in (total.server, total.clients))
        report.row([name, f"{operations / total.wall:.0f}", *each])
    ours, theirs = totals[ENGRAM], totals[FALKORDB]
    report.table("Throughput, over FalkorDB's", "Ratio", "Target", "Aim")
    for title, ratio in (
        ("Per second", theirs.wall / ours.wall),
        ("Per second of the server's processor time", theirs.server / ours.server),
    ):
        verdicts = (f"{it}: {'met' if ratio >= it else 'MISSED'}" for it in (RATIO_MIN, RATIO_AIM))
        report.row([title, f"{ratio:.2f}", *verdicts])


def run(trial: Trial, servers: Sequence[Server], operations: int, seed: int) -> None:
    scripts = [Script(trial.graph.network, number, seed) for number in range(CLIENTS)]
    rounds = [[it.draw(operations) for it in scripts] for _ in range(trial.rounds + 1)]
    trial.report.paragraph(f"## {trial.graph.workload.name}: {CLIENTS} clients")
    try:
        totals = measure(servers, rounds, trial.limit_seconds)
        if is_state_right(trial, scripts):
            show(totals, trial.rounds * CLIENTS * operations, trial.report)
    except (TimeoutError, RuntimeError) as error:
        trial.fail("clients", repr(error))
