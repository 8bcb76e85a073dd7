import contextlib
import itertools
import os
import re
import socket

import pytest
from pytest_socket import socket_allow_hosts

from bolt_nodes import node_of_layout
from nodes import engram

# Before any framework is imported. No test reads a .env file, or reports to anybody.
QUIET = {
    "GRAPHITI_TELEMETRY_ENABLED": "false",
    "LANGSMITH_TRACING": "false",
    "LANGSMITH_TRACING_V2": "false",
    "LANGCHAIN_TRACING_V2": "false",
    "PYTHON_DOTENV_DISABLED": "1",
}
os.environ.update(QUIET)


@pytest.fixture(autouse=True)
def only_loopback():
    socket_allow_hosts(["127.0.0.1"])


@pytest.fixture(scope="module")
def server(tmp_path_factory):
    """A node of the module's own, which wants a password.

    LangChain also connects to the next port and expects a refusal, so that port is held meanwhile.
    """
    directory = tmp_path_factory.mktemp("frameworks")
    tokens = f"--token-file={directory / 'tokens'}"
    created = engram("token", "create", tokens, "--name=neo4j", "--role=admin")
    password = re.search(r"\S{32,}", created)[0]
    for attempt in itertools.count():
        with contextlib.ExitStack() as stack:
            stack.enter_context(pytest.MonkeyPatch.context()).setenv("ENGRAM_TOKEN", password)
            # All of its ports are on loopback, so it does without TLS.
            data = tmp_path_factory.mktemp("nodes")
            node = stack.enter_context(node_of_layout(data, tokens, "--insecure"))
            next_port = stack.enter_context(socket.socket())
            with contextlib.suppress(OSError):
                next_port.bind(("127.0.0.1", int(node.bolt.rpartition(":")[2]) + 1))
            if next_port.getsockname()[1] == 0:
                assert attempt < 10, "no node got a port before a free one"
                continue
            node.password = password
            yield node
            return


@pytest.fixture(scope="module")
def settings(server):
    """The variables that lead each framework to the node."""
    return QUIET | {
        "NEO4J_URI": server.uri,
        "NEO4J_USER": "neo4j",
        "NEO4J_USERNAME": "neo4j",
        "NEO4J_PASSWORD": server.password,
    }


@pytest.fixture
def environment(settings, monkeypatch, tmp_path):
    """The settings as this process's environment, in a directory without configuration files."""
    for name, value in settings.items():
        monkeypatch.setenv(name, value)
    monkeypatch.chdir(tmp_path)
    return settings
