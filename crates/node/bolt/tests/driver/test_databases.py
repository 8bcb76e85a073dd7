"""Databases are spaces, with their branches, scopes, quotas and partitions."""

import json
import subprocess

import pytest
from neo4j.exceptions import ClientError

from bolt_nodes import PARTITIONS, BoltNode, connect

pytestmark = pytest.mark.short

NOT_FOUND = "Neo.ClientError.Database.DatabaseNotFound"
NAMES = "MATCH (n:Person) RETURN n.name ORDER BY n.name"


def values(driver, database, text, **parameters):
    return [it.value() for it in driver.execute_query(text, parameters, database_=database).records]


def refusal(driver, database, text):
    with pytest.raises(ClientError) as raised:
        driver.execute_query(text, database_=database)
    return raised.value


def test_a_new_node_works_with_nothing_but_its_url(tmp_path):
    with BoltNode(tmp_path / "data") as node:
        # Routing keeps the name by which the client has reached a single node.
        with connect(f"neo4j://localhost:{node.bolt.split(':')[1]}") as driver:
            driver.verify_connectivity()
            driver.execute_query("CREATE (:Person {name: 'Ann'})")
            assert values(driver, "neo4j", NAMES) == ["Ann"]
            missing = refusal(driver, "other", NAMES)
            assert (missing.code, "CREATE DATABASE" in missing.message) == (NOT_FOUND, True)
        assert "Ann" in node.engram("query", "neo4j", NAMES)


def test_databases_are_created_listed_and_dropped(node, driver, new_name):
    def listed():
        return new_name in values(driver, "system", "SHOW DATABASES YIELD name")

    create, drop = f"CREATE DATABASE {new_name}", f"DROP DATABASE {new_name}"
    with driver.session() as session:
        with session.begin_transaction() as tx:
            tx.run(create)
            tx.rollback()
        assert not listed()
        assert session.run(create).consume().counters.system_updates == 1
        assert session.run(f"{create} IF NOT EXISTS").consume().counters.system_updates == 0
    assert listed() and new_name in node.engram("space", "list")
    assert refusal(driver, "system", create).code.endswith("ExistingDatabaseFound")

    driver.execute_query("CREATE (:Person {name: 'Ann'})", database_=new_name)
    with driver.session(database=new_name) as session, pytest.raises(ClientError, match="no other"):
        session.execute_write(lambda tx: [tx.run("CREATE ()"), tx.run(drop)])
    driver.execute_query(f"CREATE OR REPLACE DATABASE {new_name}", database_="system")
    assert values(driver, new_name, NAMES) == []

    driver.execute_query(drop, database_="system")
    driver.execute_query(f"{drop} IF EXISTS", database_="system")
    assert not listed()
    assert refusal(driver, "system", drop).code == NOT_FOUND
    assert refusal(driver, new_name, NAMES).code == NOT_FOUND
    assert "holds no data" in refusal(driver, "system", "CREATE ()").message
    assert "built in" in refusal(driver, "system", "DROP DATABASE system").message


def test_a_name_can_have_a_branch_a_point_and_a_scope(node, driver, database):
    def add(where, name):
        driver.execute_query("CREATE (:Person {name: $name})", name=name, database_=where)

    add(database, "Ann")
    node.engram("tag", "create", database, "first")
    node.engram("branch", "create", database, "draft")
    add(f"{database}@draft", "Bob")
    add(f"{database}{{eve}}", "Eve")
    assert values(driver, f"{database}@draft", NAMES) == ["Ann", "Bob"]
    assert values(driver, f"{database}{{eve}}", NAMES) == ["Eve"]
    assert values(driver, f"{database}:first", NAMES) == ["Ann"]
    past = refusal(driver, f"{database}:first", "CREATE ()")
    assert past.code == "Neo.ClientError.Engram.ReadOnlyRevision"


def test_a_quota_refuses_the_commit(node, driver, database):
    node.engram("quota", database, "--memories=2")
    over = refusal(driver, database, "UNWIND [1, 2, 3] AS n CREATE (:Person)")
    assert over.code == "Neo.ClientError.Engram.QuotaExceeded"
    assert values(driver, database, NAMES) == []


def test_after_a_split_transactions_read_and_write_everywhere(node, driver, database, session):
    driver.execute_query("UNWIND range(1, 20) AS n CREATE (:Person {name: n})", database_=database)
    overtaken = session.begin_transaction()
    overtaken.run("CREATE (:Person {name: 0})").consume()
    node.engram("space", "alter", database, f"--partitions={2 * PARTITIONS}")
    listed = json.loads(node.engram("space", "describe", database, "--output=json"))
    assert len(listed["partitions"]) == 2 * PARTITIONS
    with pytest.raises(Exception, match="Outdated") as raised:
        overtaken.commit()
    assert raised.value.is_retryable()

    assert values(driver, database, NAMES) == list(range(1, 21))
    values(driver, database, "MATCH (n:Person) SET n.name = n.name + 1")
    assert values(driver, database, NAMES) == list(range(2, 22))
    assert values(driver, f"{database}{{ann}}", "CREATE (n {x: 1}) RETURN n.x") == [1]


def test_a_transaction_changes_indexes_on_several_partitions(node, driver, new_name):
    node.engram("space", "create", new_name, "--partitions=4")
    create, listed = "CREATE INDEX named FOR (n:Person) ON (n.name)", "SHOW INDEXES YIELD name"
    with driver.session(database=new_name) as session:
        session.execute_write(lambda tx: [tx.run(create), tx.run(NAMES)])
    assert "named" in values(driver, new_name, listed)
    values(driver, new_name, "DROP INDEX named")
    assert "named" not in values(driver, new_name, listed)
    unique = "CREATE CONSTRAINT FOR (n:Person) REQUIRE n.name IS UNIQUE"
    values(driver, new_name, unique)
    values(driver, new_name, "CREATE (:Person {name: 'Ann'})")
    for number in range(8):
        again = f"CREATE (:Person {{_id: '{number}', name: 'Ann'}})"
        assert refusal(driver, new_name, again).code.endswith("ConstraintValidationFailed")


def test_a_restored_constraint_holds_on_more_partitions(node, driver, database, tmp_path, capfd):
    values(driver, database, "CREATE CONSTRAINT one FOR (n:Person) REQUIRE n.name IS UNIQUE")
    node.engram("backup", "create", tmp_path, "--space", database)
    copy = f"{database}-copy"
    node.engram("restore", tmp_path, "--space", database, "--as", copy, "--partitions=4")
    create = "CREATE (:Person {name: 'Zoe'})"
    values(driver, copy, create)
    assert "constraint one forbids" in refusal(driver, copy, create).message

    node.engram("branch", "create", database, "draft")
    for side in (database, f"{database}@draft"):
        values(driver, side, "CREATE (:Person {name: 'Ann'})")
    with pytest.raises(subprocess.CalledProcessError):
        node.engram("merge", f"{database}@draft", "--into", database)
    assert "SHOW CONSTRAINTS" in capfd.readouterr().err
