from concurrent.futures import ThreadPoolExecutor

import neo4j
import pytest
from neo4j.exceptions import ClientError, DatabaseError, Neo4jError, TransientError

from bolt_nodes import connect

pytestmark = pytest.mark.short

COUNT = "MATCH (n) RETURN count(n)"
ENDLESS = "UNWIND range(1, 99999) AS a UNWIND range(1, 99999) AS b WITH a WHERE a + b < 0 RETURN a"
TIMED_OUT = "Neo.ClientError.Transaction.TransactionTimedOutClientConfiguration"


def value(runner, text, **parameters):
    return runner.run(text, **parameters).single().value()


def test_a_transaction_is_seen_by_others_once_it_commits(driver, database, session):
    def seen():
        return driver.execute_query(COUNT, database_=database).records[0].value()

    for end, expected in [("rollback", 0), ("commit", 1)]:
        tx = session.begin_transaction()
        tx.run("CREATE ()")
        assert (value(tx, COUNT), seen()) == (1, 0)
        getattr(tx, end)()
        assert seen() == expected
    bookmarks = session.last_bookmarks()
    assert len(bookmarks.raw_values) == 1
    with driver.session(database=database, bookmarks=bookmarks) as later:
        assert value(later, COUNT) == 1


def test_results_are_read_in_portions_side_by_side(driver):
    numbers = "UNWIND range(1, $last) AS n RETURN n"
    with driver.session(fetch_size=7) as session, session.begin_transaction() as tx:
        first, second, unread = (tx.run(numbers, last=last) for last in (100, 100, 30_000))
        pairs = [(a["n"], b["n"]) for a, b in zip(first, second, strict=True)]
        assert pairs == [(n, n) for n in range(1, 101)]
        assert unread.consume().query_type == "r"
    with driver.session(fetch_size=-1) as session:
        wide = session.run("UNWIND range(1, 20) AS n RETURN $text", text="x" * (1 << 20))
        assert [len(it) for it in wide.value()] == [1 << 20] * 20


def test_summaries(session, database):
    summary = session.run("CREATE (a:A {x: 1})-[:R]->() RETURN a").consume()
    it = summary.counters
    counts = (it.nodes_created, it.relationships_created, it.properties_set, it.labels_added)
    assert (counts, summary.query_type, summary.database) == ((2, 1, 1, 1), "rw", database)
    summary = session.run("CREATE INDEX FOR (a:A) ON (a.x)").consume()
    assert (summary.counters.indexes_added, summary.query_type) == (1, "s")

    def operators(plan):
        return [plan, *(it for child in plan["children"] for it in operators(child))]

    text = "MATCH (n) CALL (n) { MATCH (n)-->(m) RETURN m LIMIT 1 } RETURN m"
    plan = operators(session.run(f"EXPLAIN {text}").consume().plan)
    profile = operators(session.run(f"PROFILE {text}").consume().profile)
    assert [it["operatorType"] for it in plan] == [it["operatorType"] for it in profile]
    assert any("Expand" in it["operatorType"] for it in plan)
    assert profile[0]["rows"] == 1


def test_errors_have_the_codes_of_neo4j(session):
    session.run("CREATE CONSTRAINT FOR (a:A) REQUIRE a.x IS UNIQUE")
    session.run("CREATE (:A {x: 1})-[:R]->()")
    for text, code in [
        ("RETRUN 1", "Statement.SyntaxError"),
        ("RETURN $missing", "Statement.ParameterMissing"),
        ("MATCH (a:A) RETURN toUpper(a.x)", "Statement.TypeError"),
        ("CALL no.such()", "Procedure.ProcedureNotFound"),
        ("CREATE (:A {x: 1})", "Schema.ConstraintValidationFailed"),
        ("MATCH (a:A) DELETE a", "Schema.ConstraintValidationFailed"),
    ]:
        with pytest.raises(ClientError) as raised:
            session.run(text).consume()
        assert raised.value.code == f"Neo.ClientError.{code}"
    assert value(session, COUNT) == 2


def test_read_access_mode_refuses_writes(driver, database, session):
    reading = driver.session(database=database, default_access_mode=neo4j.READ_ACCESS)
    for write in [
        lambda: session.execute_read(lambda tx: tx.run("CREATE ()").consume()),
        lambda: reading.run("CREATE ()").consume(),
        lambda: reading.run(f"DROP DATABASE {database}").consume(),
    ]:
        with pytest.raises(ClientError) as raised:
            write()
        assert raised.value.code == "Neo.ClientError.Statement.AccessMode"
    reading.close()
    assert session.execute_read(value, COUNT) == 0


def test_batches_need_an_implicit_transaction(session):
    batches = "UNWIND range(1, 5) AS n CALL (n) { CREATE () } IN TRANSACTIONS OF 2 ROWS"
    with pytest.raises(DatabaseError, match="in an implicit transaction") as raised:
        session.execute_write(lambda tx: tx.run(batches).consume())
    assert raised.value.code == "Neo.DatabaseError.Transaction.TransactionStartFailed"
    assert session.run(batches).consume().counters.nodes_created == 5


def test_a_statement_that_has_committed_in_part_is_not_retryable(session):
    batches = "UNWIND [1, 0] AS n CALL (n) { CREATE ({x: 1 / n}) } IN TRANSACTIONS OF 1 ROWS"
    with pytest.raises(DatabaseError) as raised:
        session.run(batches).consume()
    assert raised.value.code == "Neo.DatabaseError.Transaction.OutcomeUnknown"
    assert not raised.value.is_retryable()
    assert value(session, COUNT) == 1


def test_timeouts(session):
    with pytest.raises(Neo4jError) as raised:
        session.run(neo4j.Query(ENDLESS, timeout=0.2)).consume()
    assert raised.value.code == TIMED_OUT
    with pytest.raises(Neo4jError) as raised, session.begin_transaction(timeout=0.5) as tx:
        while True:
            tx.run("CREATE ()").consume()
    assert raised.value.code == TIMED_OUT
    assert value(session, COUNT) == 0


def test_a_conflict_is_retryable(driver, database, session):
    session.run("CREATE (:Counter {n: 0})").consume()
    increment = "MATCH (c:Counter) SET c.n = c.n + 1 RETURN c.n"
    tx = session.begin_transaction()
    assert value(tx, increment) == 1
    driver.execute_query(increment, database_=database)
    with pytest.raises(TransientError) as raised:
        tx.commit()
    assert raised.value.code == "Neo.TransientError.Transaction.Outdated"

    # This one has a turn now, and keeps nobody from writing.
    abandoned = session.begin_transaction()
    assert value(abandoned, increment) == 2
    assert driver.execute_query(increment, database_=database).records[0].value() == 2


def test_threads_that_read_and_then_write_lose_no_increment(node, database, session):
    session.run("CREATE (:Counter {n: 0})").consume()

    def increment(tx):
        seen = value(tx, "MATCH (c:Counter) RETURN c.n")
        tx.run("MATCH (c:Counter) SET c.n = $n", n=seen + 1)
        return seen

    def work(_):
        with driver.session(database=database) as own:
            return [own.execute_write(increment) for _ in range(10)]

    with connect(node.uri, max_transaction_retry_time=60) as driver, ThreadPoolExecutor(4) as pool:
        seen = sorted(it for some in pool.map(work, range(4)) for it in some)
    assert seen == list(range(40))
