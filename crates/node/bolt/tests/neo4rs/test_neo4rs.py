"""The Rust driver neo4rs, which speaks only Bolt 4. The assertions are in src/scenarios.rs."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from bolt_nodes import AUTH
from nodes import PATIENCE

SCENARIOS = ["values", "times", "entities", "transactions", "streams", "errors"]


@pytest.fixture(scope="module")
def program():
    target = Path(sys.prefix) / "target"
    # One job at the lowest priority, because other suites may be running.
    command = ["nice", "-n", "19", "cargo", "build", "-j1", "--locked", f"--target-dir={target}"]
    # The wrapper is meant for Engram's own crates.
    environment = os.environ | {"RUSTC_WORKSPACE_WRAPPER": ""}
    subprocess.run(command, cwd=Path(__file__).parent, env=environment, check=True)
    return target / "debug" / "neo4rs-scenarios"


@pytest.mark.parametrize("scenario", SCENARIOS)
@pytest.mark.parametrize(
    ("release", "scheme"), [("0.8", "bolt"), ("0.9", "bolt"), ("0.9", "neo4j")]
)
def test_a_scenario_gets_its_answers(program, node, database, release, scheme, scenario):
    command = [program, release, scenario, f"{scheme}://{node.bolt}", database, *AUTH]
    run = subprocess.run(command, capture_output=True, text=True, timeout=PATIENCE, check=False)
    assert run.returncode == 0, run.stderr
