"""Transactions with wide reads beside unrelated writes, and writers of one hub."""

import threading
from collections.abc import Sequence
from concurrent.futures import Executor, ThreadPoolExecutor
from functools import partial
from typing import Any

from runner.report import Report
from runner.timing import turns

from .clients import CLIENTS_MAX, Tally, together, total, update, write
from .cluster import SPACES, Cluster

LOAD = (
    "UNWIND range(1, $entities / 2) AS i CALL (i) {"
    " CREATE (:Entity {summary: 'plays ' + CASE i % 50 WHEN 0 THEN 'chess' ELSE 'cello' END})"
    "-[:FACT {uuid: i}]->(:Entity {summary: 'lives in town ' + i}) } IN TRANSACTIONS OF 1000 ROWS"
)
# Each run sets a new value, or it would have nothing to commit.
WIDE = {
    "Scan of a label": "MATCH (e:Entity) WHERE e.summary CONTAINS 'chess' SET e.game = $value",
    "Relationship by property": "MATCH ()-[r:FACT {uuid: 7}]->() SET r.seen = $value",
}
LOG = "CREATE (:Log)"
LOGS_PER_SECOND = 5
WIDE_RUNS = 10
SPOKE = "MATCH (h:Hub {name: $hub}) SET h.n = h.n + 1 CREATE (:Spoke)-[:OF]->(h)"
HUB_ROUNDS = 2


def beside_logs(cluster: Cluster, space: str, text: str) -> Tally:
    tally, stop = Tally(), threading.Event()

    def log() -> None:
        with cluster.session(space) as session:
            session.run(LOG).consume()

    def keep_logging() -> None:
        while not stop.wait(1 / LOGS_PER_SECOND):
            log()

    def work(tx: Any) -> None:
        update(text, {"value": str(len(tally.walls))}, tx)
        # A short transaction could fit between two of the paced writes.
        log()

    with ThreadPoolExecutor(1) as pool, cluster.session(space) as session:
        logging = pool.submit(keep_logging)
        try:
            while len(tally.walls) < WIDE_RUNS and not tally.errors:
                tally.transact(session.execute_write, work)
        finally:
            stop.set()
        logging.result()
    return tally


def unrelated(report: Report, cluster: Cluster, entities: int) -> None:
    report.paragraph("## Beside unrelated writes")
    report.table("Partitions", "Statement", "Commits", "Retries", "p50, ms")
    for space, partitions in SPACES.items():
        with cluster.session(space) as session:
            session.run(LOAD, entities=entities).consume()
        for name, text in WIDE.items():
            it = beside_logs(cluster, space, text)
            report.failures += it.errors
            commits = f"{len(it.walls)} of {WIDE_RUNS}"
            report.row([partitions, name, commits, it.retries, it.percentile(50)])


def hub(report: Report, cluster: Cluster, workers: Sequence[Executor], seconds: float) -> None:
    report.paragraph("## Writers of one hub")
    report.table(
        "Partitions", "Clients write", "Commits/s", "Ratio", "Retries", "Failed", "p99, ms"
    )
    own = [f"hub-{it}" for it in range(CLIENTS_MAX)]
    sides = {"Apart": own, "One hub": ["shared"] * CLIENTS_MAX}
    for space, partitions in SPACES.items():
        with cluster.session(space) as session:
            create = "UNWIND $names AS name CREATE (:Hub {_id: name, name: name, n: 0})"
            session.run(create, names=[*own, "shared"]).consume()
        tallies: dict[str, list[Tally]] = {name: [] for name in sides}
        for _, name in turns(sides, HUB_ROUNDS):
            clients = [partial(write, cluster, space, SPOKE, [{"hub": it}]) for it in sides[name]]
            tallies[name] += together(workers, clients, seconds)
        for name in sides:
            it = total(tallies[name])
            report.failures += it.errors
            ratio = it.in_time / total(tallies["Apart"]).in_time
            rates = f"{it.in_time / HUB_ROUNDS / seconds:.0f}", f"{ratio:.2f}"
            report.row([partitions, name, *rates, it.retries, len(it.errors), it.percentile(99)])
        with cluster.session(space) as session:
            count = "MATCH (h:Hub {name: 'shared'})<-[r:OF]-() RETURN h.n, count(r)"
            found, commits = session.run(count).values(), len(total(tallies["One hub"]).walls)
        if found != [[commits, commits]]:
            report.fail(f"after {commits} commits, the hub's counter and degree are {found}")
