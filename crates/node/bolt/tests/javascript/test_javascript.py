"""Neo4j's JavaScript driver: in Node over TCP, and its browser build in Chromium over WebSocket.

The driver comes from npm, unless TEST_JAVASCRIPT_DRIVER names the directory of that package.
"""

import contextlib
import functools
import json
import os
import shutil
import subprocess
import sys
import threading
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import pytest
from browser import start_chromium

from bolt_nodes import AUTH, BoltNode, node_of_layout
from nodes import PATIENCE

VERSION = "5.26.0"
SCENARIOS = Path(__file__).with_name("scenarios.js")
PAGE = """<!doctype html><meta charset="utf-8">
<script src="neo4j-web.js"></script><script src="scenarios.js"></script>"""
EXPECTED = {
    "ids": [{"areSafe": True, "endsMatch": True, "found": [n, n]} for n in range(1, 21)],
    "search": {"nearest": [0, 1], "matches": 3, "fraction": "Neo.ClientError.Statement.TypeError"},
    "sizes": {"isEqual": True, "size": 200_000, "sum": sum(range(1, 2501))},
    "errors": {"code": "Neo.ClientError.Statement.SyntaxError", "next": [{"n": 1}]},
}


def install(*packages):
    subprocess.run([Path(__file__).parents[5] / "scripts/apt-install.sh", *packages], check=True)


@pytest.fixture(scope="session")
def package():
    if not shutil.which("npm"):
        install("npm")
    if directory := os.environ.get("TEST_JAVASCRIPT_DRIVER"):
        return Path(directory).resolve()
    prefix = Path(sys.prefix) / f"npm-{VERSION}"
    directory = prefix / "node_modules" / "neo4j-driver"
    if not directory.exists():
        options = ["--ignore-scripts", "--no-audit", "--no-fund", "--no-update-notifier"]
        options += ["--fetch-retries=0", f"--prefix={prefix}"]
        command = ["npm", "install", *options, f"neo4j-driver@{VERSION}"]
        run = subprocess.run(command, capture_output=True, text=True, check=False)
        if "ENOTFOUND" in run.stderr or "EAI_AGAIN" in run.stderr:
            pytest.skip("it needs npm's registry, or TEST_JAVASCRIPT_DRIVER")
        assert run.returncode == 0, run.stderr
    return directory


@contextlib.contextmanager
def web_server(directory):
    """Yields its origin."""
    handler = functools.partial(SimpleHTTPRequestHandler, directory=directory)
    with ThreadingHTTPServer(("127.0.0.1", 0), handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield f"http://127.0.0.1:{server.server_port}"
        finally:
            server.shutdown()


@pytest.fixture(scope="session")
def origins(package, tmp_path_factory):
    """The origin that the nodes list, and another with the same page."""
    directory = tmp_path_factory.mktemp("page")
    (directory / "index.html").write_text(PAGE)
    for script in (SCENARIOS, package / "lib" / "browser" / "neo4j-web.js"):
        shutil.copy(script, directory)
    with web_server(directory) as listed, web_server(directory) as other:
        yield listed, other


@pytest.fixture(scope="session")
def node(origins, tmp_path_factory):
    with node_of_layout(tmp_path_factory.mktemp("shared"), f"--bolt-origins={origins[0]}") as node:
        yield node


@pytest.fixture(scope="session")
def in_node(package):
    def run(request):
        command = ["node", SCENARIOS, package, json.dumps(request | {"auth": AUTH})]
        return json.loads(subprocess.check_output(command, timeout=PATIENCE))

    return run


@pytest.fixture(scope="session")
def in_chromium(origins):
    install("chromium", "chromium-driver")
    with start_chromium() as chromium:
        chromium.set_script_timeout(PATIENCE)

        def run(request, origin=origins[0]):
            chromium.get(origin)
            script = "return runScenario(neo4j, arguments[0])"
            return chromium.execute_script(script, request | {"auth": AUTH})

        yield run


@pytest.fixture(params=["in_node", "in_chromium"])
def anywhere(request):
    return request.getfixturevalue(request.param)


@pytest.mark.parametrize("scenario", EXPECTED)
@pytest.mark.parametrize("scheme", ["bolt", "neo4j"])
def test_a_scenario_gets_its_answers(anywhere, node, database, scheme, scenario):
    request = {"scenario": scenario, "uri": f"{scheme}://{node.bolt}", "database": database}
    assert anywhere(request) == EXPECTED[scenario]


def test_a_misspelt_database_fails_the_check_of_connectivity(anywhere, node):
    seen = anywhere({"scenario": "errors", "uri": f"neo4j://{node.bolt}", "database": "missing"})
    assert seen["failure"] == "Neo.ClientError.Database.DatabaseNotFound"


def test_a_page_of_another_origin_is_refused(in_chromium, origins, node, database):
    request = {"scenario": "errors", "uri": node.uri, "database": database}
    assert in_chromium(request, origins[1])["failure"] == "ServiceUnavailable"
    assert in_chromium(request, origins[0]) == EXPECTED["errors"]


def test_a_node_that_lists_no_origin_refuses_every_page(in_chromium, in_node, tmp_path):
    with BoltNode(tmp_path / "data") as node:
        request = {"scenario": "errors", "uri": node.uri, "database": "neo4j"}
        assert in_chromium(request)["failure"] == "ServiceUnavailable"
        assert in_node(request) == EXPECTED["errors"]
