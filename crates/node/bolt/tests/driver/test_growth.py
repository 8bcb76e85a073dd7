"""An application keeps working while its database grows from one partition to several."""

import itertools
import json
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest
from neo4j.exceptions import ConstraintError, IncompleteCommit

from bolt_nodes import connect, three_nodes
from nodes import wait_until

WORKERS = 3
# A few hundred posts make two splits.
TEXT = "x" * 8_000
POST = """
MERGE (author:User {email: $author}) MERGE (reader:User {email: $reader})
CREATE (author)-[:WROTE]->(:Post {key: $key, text: $text})-[:FOR]->(reader)
SET author.credit = coalesce(author.credit, 0) + 1, reader.credit = coalesce(reader.credit, 0) - 1
"""
AUDIT = "MATCH (u:User) RETURN sum(u.credit), count(u) - count(DISTINCT u.email)"


def test_a_unique_constraint_holds_through_automatic_splits_and_a_killed_node(tmp_path):
    acknowledged, unknown, numbers = [], [], itertools.count()
    stop, killed = threading.Event(), threading.Event()

    def work():
        while not stop.is_set():
            key = next(numbers)
            # Two posts in a row race to create their author. The reader is an older user.
            users = {
                "author": f"{key // 2 + 1}@example.org",
                "reader": f"{key % 97 % (key // 2 + 1)}@example.org",
            }
            try:
                driver.execute_query(POST, users, key=key, text=TEXT)
                acknowledged.append(key)
            except IncompleteCommit as error:
                # No driver can retry a COMMIT whose own connection has died.
                if not killed.is_set() or f", {nodes[0].bolt.split(':')[1]})" not in str(error):
                    raise
                unknown.append(key)
            if key % 10 == 0:
                assert rows(AUDIT) == [[0, 0]]

    def rows(text):
        with driver.session() as session:
            return session.execute_read(lambda tx: tx.run(text).values())

    def partitions():
        listed = nodes[1].engram("cluster", "partitions", "neo4j", "--output=json")
        return len(json.loads(listed)["partitions"])

    def advance():
        goal = len(acknowledged) + 20
        wait_until(
            lambda: len(acknowledged) >= goal or any(it.done() for it in workers), "it posts"
        )
        for worker in workers:
            assert not worker.done(), worker.result()

    def grow():
        before = partitions()
        wait_until(lambda: advance() or partitions() > before, "a partition splits")
        advance()

    with (
        three_nodes(tmp_path) as nodes,
        connect(f"neo4j://{nodes[0].bolt}") as driver,
        ThreadPoolExecutor(WORKERS) as pool,
    ):
        driver.execute_query("CREATE CONSTRAINT FOR (u:User) REQUIRE u.email IS UNIQUE")
        nodes[1].engram("space", "alter", "neo4j", "--split-at=1MiB")
        workers = [pool.submit(work) for _ in range(WORKERS)]
        try:
            grow()
            grow()
            killed.set()
            nodes[0].kill()
            advance()
        finally:
            stop.set()
        for worker in workers:
            worker.result()

        keys = rows("MATCH (p:Post) RETURN p.key ORDER BY p.key")
        assert [key for [key] in keys if key not in unknown] == sorted(acknowledged)
        assert (
            rows("MATCH (:User)-[:WROTE]->(p)-[:FOR]->(:User) RETURN p.key ORDER BY p.key") == keys
        )
        assert rows(AUDIT) == [[0, 0]]
        for number in range(8):
            with pytest.raises(ConstraintError):
                driver.execute_query("CREATE (:User {email: $n + '@example.org'})", n=str(number))
        print(f"{len(acknowledged)} posts, {len(unknown)} unknown, {partitions()} partitions")
