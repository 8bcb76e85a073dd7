"""neomodel's own tests, synchronous and asynchronous, and its script that inspects a database."""

import subprocess
from pathlib import Path

from bolt_nodes import AUTH
from upstream import assert_only_known_failures, environment_of_client, run_tests

HERE = Path(__file__).parent


def url(node):
    return f"bolt://{':'.join(AUTH)}@{node.bolt}"


def test_its_own_tests_pass(node, tmp_path, capsys):
    settings = {
        "NEO4J_BOLT_URL": url(node),
        "NEO4J_URL": node.uri,
        "NEO4J_USERNAME": AUTH[0],
        "NEO4J_PASSWORD": AUTH[1],
    }
    arguments = ["test", "--resetdb", "-pwithout_users"]
    cases, failures = run_tests(HERE, "neomodel", arguments, settings, tmp_path, capsys)
    assert_only_known_failures(HERE, failures)
    assert cases == 868


def test_models_are_generated_from_a_database(node, database, session, tmp_path):
    """Stands in for its own test of the script, whose expected output is not in the package."""
    for statement in (
        "CREATE CONSTRAINT FOR (n:Person) REQUIRE n.name IS UNIQUE",
        "CREATE CONSTRAINT FOR ()-[r:KNOWS]-() REQUIRE r.key IS UNIQUE",
        "CREATE INDEX FOR (n:Person) ON (n.age)",
        """CREATE (n:Person {name: 'Ann', age: 30, height: 1.7, active: true, tags: ['a'],
                             seen: datetime('2031-03-04T10:00:00Z'), home: point({x: 1, y: 2})})
           CREATE (n)-[:KNOWS {key: 'k'}]->(:Robot)""",
    ):
        session.run(statement).consume()
    output = subprocess.check_output(
        ["neomodel_inspect_database", f"--db={url(node)}/{database}"],
        env=environment_of_client(tmp_path),
        text=True,
    )
    assert {it.strip() for it in output.splitlines()} >= {
        "class Person(StructuredNode):",
        "name = StringProperty(unique_index=True)",
        "age = IntegerProperty(index=True)",
        "height = FloatProperty()",
        "active = BooleanProperty()",
        "tags = ArrayProperty(StringProperty())",
        "seen = DateTimeProperty()",
        "home = PointProperty(crs='wgs-84')",
        'knows = RelationshipTo("Robot", "KNOWS", cardinality=OneOrMore, model="KnowsRel")',
        "class KnowsRel(StructuredRel):",
        "key = StringProperty(unique_index=True)",
        "class Robot(StructuredNode):",
    }
