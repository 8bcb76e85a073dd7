"""The throughput of writers beside read-only transactions, over that beside plain reads."""

import random
import time
from collections.abc import Sequence
from concurrent.futures import Executor, ThreadPoolExecutor
from functools import cache, partial
from typing import Any

from runner.report import Report
from runner.timing import turns

import engram_graph

from .clients import Tally, sleep_until, together, total, write
from .cluster import TRANSFER, Cluster, pairs

SPACE = "four"
WRITERS = 4
ROUNDS = 4
# The driver's pool has as many connections.
READS_IN_FLIGHT_MAX = 100
GET = "`get`"
# The results of each transaction add up to 0.
READS = {
    GET: [],
    "`execute_read`, one statement": [
        "MATCH (a:Account {name: $a}), (b:Account {name: $b}) RETURN a.balance + b.balance"
    ],
    "`execute_read`, two statements": [
        "MATCH (a:Account {name: $a}) RETURN a.balance",
        "MATCH (b:Account {name: $b}) RETURN b.balance",
    ],
}


@cache
def plain_space(address: str) -> Any:
    return engram_graph.connect(address).space(SPACE)


def read(
    cluster: Cluster, kind: str, rows: list[dict[str, str]], rate: int, start: float, end: float
) -> Tally:
    """Each read begins on schedule, whether or not the earlier ones have ended."""
    space = plain_space(cluster.clients[0])

    def read_pair(pair: dict[str, str], due: float) -> Tally:
        def work(tx: Any) -> None:
            found = [tx.run(it, pair).single().value() for it in READS[kind]]
            assert sum(found) == 0, f"{pair} show part of a transfer: {found}"

        tally = Tally()
        if kind == GET:
            assert space.get(pair["a"])
        else:
            with cluster.session(SPACE) as session:
                tally.transact(session.execute_read, work)
        tally.walls = [time.monotonic() - due]
        return tally

    with ThreadPoolExecutor(READS_IN_FLIGHT_MAX) as pool:
        reads = []
        for number in range(round((end - start) * rate)):
            sleep_until(due := start + number / rate)
            reads.append(pool.submit(read_pair, random.choice(rows), due))
    return total(it.result() for it in reads)


def run(
    report: Report, cluster: Cluster, workers: Sequence[Executor], rate: int, seconds: float
) -> None:
    report.paragraph("## Writers beside readers")
    of_reads = "Read p50, ms", "Read p99, ms", "Read retries", "Failed reads"
    report.table("Transfers", "Reads", "Commits/s", "Ratio", "Write retries", *of_reads)
    for name, rows in (("Within a partition", pairs(False)), ("Across two", pairs(True))):
        share = len(rows) // WRITERS
        shares = (rows[it * share :][:share] for it in range(WRITERS))
        writers = [partial(write, cluster, SPACE, TRANSFER, it) for it in shares]
        writes: dict[str, list[Tally]] = {kind: [] for kind in READS}
        reads: dict[str, list[Tally]] = {kind: [] for kind in READS}
        # The first round warms up.
        for number, kind in turns(READS, 1 + ROUNDS):
            reader = partial(read, cluster, kind, rows, rate)
            tallies = together(workers, [reader, *writers], seconds)
            report.failures += total(tallies).errors
            if number > 0:
                reads[kind] += tallies[:1]
                writes[kind] += tallies[1:]
        for kind in READS:
            written, it = total(writes[kind]), total(reads[kind])
            ratio = written.in_time / total(writes[GET]).in_time
            rates = f"{written.in_time / ROUNDS / seconds:.0f}", f"{ratio:.2f}"
            cells = it.percentile(50), it.percentile(99), it.retries, len(it.errors)
            report.row([name, kind, *rates, written.retries, *cells])
