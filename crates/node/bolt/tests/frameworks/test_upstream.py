"""The frameworks' own tests, unmodified, from their source packages."""

from pathlib import Path

import pytest

from upstream import run_tests

HERE = Path(__file__).parent

GRAPHITI_FILES = ("graphiti_mock", "add_triplet", "node_int", "edge_int")
# The package, its tests that need no model, and their number. One of Graphiti's has two cases.
SUITES = [
    ("langchain_neo4j", ["tests/integration_tests", "-m", "not compile"], 106),
    ("graphiti_core", [*(f"tests/test_{it}.py" for it in GRAPHITI_FILES), "-pcomplete_mock"], 48),
]


def known_failures(package):
    lines = (HERE / "known-failures.txt").read_text().splitlines()
    return {line.split()[1] for line in lines if line.startswith(f"{package} ")}


@pytest.mark.parametrize(("package", "tests", "count"), SUITES, ids=[it[0] for it in SUITES])
def test_the_frameworks_own_tests_pass(package, tests, count, settings, tmp_path, capsys):
    arguments = ["--allow-hosts=127.0.0.1", *tests]
    settings = settings | {"DISABLE_FALKORDB": "1"}
    cases, failures = run_tests(HERE, package, arguments, settings, tmp_path, capsys)
    assert cases == count
    assert {name for name, _ in failures} == known_failures(package)
