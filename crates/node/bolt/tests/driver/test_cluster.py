"""Routing over three nodes, and what a client is told when one dies."""

import contextlib
import json
import signal
import threading
from concurrent.futures import ThreadPoolExecutor

import neo4j
import pytest
from neo4j.exceptions import IncompleteCommit, TransientError

from bolt_nodes import connect, three_nodes
from nodes import wait_until

INCREMENT = "MATCH (c:Counter) SET c.n = c.n + 1 RETURN c.n"
READ = "MATCH (c:Counter) RETURN c.n"


@contextlib.contextmanager
def cluster(directory, *options):
    """Three nodes with a counter; the one with the primary is first."""
    with three_nodes(directory, *options) as nodes:

        def listed(what):
            return json.loads(nodes[0].engram("cluster", what, "--output=json"))[what]

        with connect(nodes[0].uri) as driver:
            driver.execute_query("CREATE (:Counter {n: 0})")
        primary = wait_until(lambda: listed("partitions")[0]["primary"], "there is a primary")
        [address] = [it["client_address"] for it in listed("nodes") if it["id"] == primary]
        yield sorted(nodes, key=lambda it: it.address != address)


def served_by(driver, routing):
    summary = driver.execute_query(READ, routing_=routing).summary
    return str(summary.server.address)


@pytest.mark.short
def test_no_increment_is_lost_or_doubled_when_the_primary_is_killed(tmp_path):
    acknowledged, unknown, stop = [], [], threading.Event()

    def work():
        while not stop.is_set():
            try:
                with driver.session() as session:
                    n = session.execute_write(lambda tx: tx.run(INCREMENT).single().value())
                acknowledged.append(n)
            except IncompleteCommit as error:
                unknown.append(error)

    def advance():
        goal = len(acknowledged) + 40
        wait_until(
            lambda: len(acknowledged) >= goal or any(it.done() for it in workers), "it counts"
        )

    with (
        cluster(tmp_path) as (primary, *others),
        connect(f"neo4j://{primary.bolt}", max_transaction_retry_time=60) as driver,
        ThreadPoolExecutor(8) as pool,
    ):
        workers = [pool.submit(work) for _ in range(8)]
        try:
            advance()
            primary.kill()
            advance()
        finally:
            stop.set()
        for worker in workers:
            worker.result()
        final = driver.execute_query(READ).records[0].value()
        assert served_by(driver, neo4j.RoutingControl.WRITE) in [it.bolt for it in others]
    print(f"{len(acknowledged)} acknowledged, {len(unknown)} unknown, counter {final}")
    assert len(set(acknowledged)) == len(acknowledged) >= 80
    assert max(acknowledged) <= final <= len(acknowledged) + len(unknown)


def test_writes_go_to_the_primary_and_reads_to_every_replica(tmp_path):
    with cluster(tmp_path) as nodes, connect(f"neo4j://{nodes[2].bolt}") as driver:
        assert served_by(driver, neo4j.RoutingControl.WRITE) == nodes[0].bolt
        readers = {served_by(driver, neo4j.RoutingControl.READ) for _ in range(100)}
        assert readers == {it.bolt for it in nodes}
        with connect(nodes[1].uri) as direct:
            assert direct.execute_query(INCREMENT).records[0].value() == 1

        nodes[0].process.terminate()
        assert nodes[0].process.wait() == 0
        assert driver.execute_query(INCREMENT).records[0].value() == 2


def test_a_commit_without_a_majority_is_unknown_or_not_applied(tmp_path):
    with (
        cluster(tmp_path, "--request-timeout-millis=5000") as (primary, *others),
        connect(primary.uri) as driver,
    ):
        # A primary that has noticed the loss refuses the commit, which is then retryable.
        for _ in range(5):
            before = driver.execute_query(READ).records[0].value()
            with driver.session() as session:
                tx = session.begin_transaction()
                tx.run(INCREMENT).consume()
                for node in others:
                    node.freeze()
                with pytest.raises((IncompleteCommit, TransientError)) as raised:
                    tx.commit()
            for node in others:
                node.process.send_signal(signal.SIGCONT)
            if not raised.value.is_retryable():
                return
            assert driver.execute_query(READ).records[0].value() == before
        pytest.fail("no commit had an unknown outcome")
