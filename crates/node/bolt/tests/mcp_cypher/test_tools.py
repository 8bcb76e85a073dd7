"""The program mcp-neo4j-cypher, called as an agent calls it. Its own tests need Neo4j's image."""

import contextlib
import json
import sys

import pytest
from anyio.from_thread import start_blocking_portal
from mcp import ClientSession, StdioServerParameters
from mcp.client.stdio import stdio_client

from bolt_nodes import AUTH
from upstream import environment_of_client

READ, WRITE, SCHEMA = "read_neo4j_cypher", "write_neo4j_cypher", "get_neo4j_schema"
GRAPH = """CREATE (:Person {name: 'Ann', age: 30})-[:WORKS_AT {since: 2020}]->(acme:Company),
                  (:Person {name: 'Bob', age: 40})-[:WORKS_AT {since: 2024}]->(acme)"""
CONTENTS = "MATCH (n) RETURN labels(n), properties(n), COUNT { (n)--() } ORDER BY n.name"
WRITES = [
    "MATCH (n) DETACH DELETE n",
    "MATCH (n:Person) SET n.age = $age RETURN n.name",
    "MERGE (:Person {name: 'Eve'})",
    "MATCH (n:Person) CALL (n) { REMOVE n.age }",
    "FOREACH (age IN [$age] | CREATE (:Person {age: age}))",
    "CALL apoc.merge.node(['Person'], {name: 'Eve'})",
    "MATCH (n:Person) CALL apoc.create.addLabels(n, ['Pilot']) YIELD node RETURN count(node)",
    "CALL apoc.periodic.iterate('MATCH (n:Person) RETURN n', 'SET n.age = 0', {})",
]


class Refused(Exception):
    """A tool has answered with an error."""


@contextlib.contextmanager
def program(node, directory, *options):
    """Yields a function that calls a tool over standard input and output."""
    options += (f"--db-url={node.uri}", f"--username={AUTH[0]}", f"--password={AUTH[1]}")
    # Without a sample size, it puts Python's None into its statement.
    options += ("--database=neo4j", "--transport=stdio", "--schema-sample-size=1000")
    parameters = StdioServerParameters(
        command="mcp-neo4j-cypher",
        args=list(options),
        env=environment_of_client(directory),
        cwd=directory,
    )
    with (
        start_blocking_portal() as portal,
        portal.wrap_async_context_manager(stdio_client(parameters, sys.stderr)) as streams,
        portal.wrap_async_context_manager(ClientSession(*streams)) as client,
    ):
        portal.call(client.initialize)

        def call(tool, **arguments):
            result = portal.call(client.call_tool, tool, arguments)
            if result.isError:
                raise Refused(result.content[0].text)
            return json.loads(result.content[0].text)

        yield call


@pytest.fixture(scope="module")
def call(node, tmp_path_factory):
    with program(node, tmp_path_factory.mktemp("home")) as call:
        yield call


@pytest.fixture(autouse=True)
def contents(driver):
    """Fills the default database anew, and gives a function that reads it."""
    driver.execute_query("MATCH (n) DETACH DELETE n")
    driver.execute_query(GRAPH)
    return lambda: driver.execute_query(CONTENTS).records


@pytest.mark.parametrize("arguments", [{}, {"sample_size": -1}])
def test_the_schema_has_labels_types_and_indexes(call, driver, arguments):
    driver.execute_query("CREATE INDEX IF NOT EXISTS FOR (n:Person) ON (n.name)")
    since = {"since": {"indexed": False, "type": "INTEGER"}}
    assert call(SCHEMA, **arguments) == {
        "Person": {
            "type": "node",
            "count": 2,
            "properties": {
                "name": {"indexed": True, "type": "STRING"},
                "age": {"indexed": False, "type": "INTEGER"},
            },
            "relationships": {
                "WORKS_AT": {"direction": "out", "labels": ["Company"], "properties": since}
            },
        },
        "Company": {
            "type": "node",
            "count": 1,
            "relationships": {
                "WORKS_AT": {"direction": "in", "labels": ["Person"], "properties": since}
            },
        },
        "WORKS_AT": {"type": "relationship", "count": 2, "properties": since},
    }


def test_the_read_tool_reads(call):
    query = "MATCH (n:Person)-[r]->() WHERE n.age > $age RETURN n, r.since AS since"
    rows = call(READ, query=query, params={"age": 35})
    assert rows == [{"n": {"name": "Bob", "age": 40}, "since": 2024}]
    procedures = call(READ, query="SHOW PROCEDURES YIELD name")
    assert {"name": "apoc.meta.schema"} in procedures
    with pytest.raises(Refused, match=r"Neo\.ClientError\.Statement\.SyntaxError"):
        call(READ, query="MATCH (n RETURN n")


@pytest.mark.parametrize("query", WRITES)
def test_only_the_write_tool_writes(call, contents, query):
    before = contents()
    with pytest.raises(Refused, match="Only MATCH queries"):
        call(READ, query=query, params={"age": 50})
    assert contents() == before
    call(WRITE, query=query, params={"age": 50})
    assert contents() != before


def test_the_write_tool_counts_its_changes_and_refuses_reads(call):
    counters = call(WRITE, query="CREATE (:Person {name: 'Eve'})-[:KNOWS]->()")
    expected = {"nodes_created": 2, "relationships_created": 1, "properties_set": 1}
    assert counters.items() >= expected.items()
    with pytest.raises(Refused, match="Only write queries"):
        call(WRITE, query="MATCH (n) RETURN n")


def test_read_only_mode_keeps_the_data_and_ends_a_slow_read(node, contents, tmp_path):
    before = contents()
    with program(node, tmp_path, "--read-only", "--read-timeout=1") as call:
        for tool, refusal in ((READ, "Only MATCH queries"), (WRITE, "Unknown tool|disabled")):
            with pytest.raises(Refused, match=refusal):
                call(tool, query=WRITES[0])
        with pytest.raises(Refused, match="TransactionTimedOut"):
            call(READ, query="CALL apoc.util.sleep(60000) RETURN 1")
    assert contents() == before
