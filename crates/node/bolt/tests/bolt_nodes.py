"""Real nodes that serve Bolt on loopback."""

import contextlib
import json
import os

import neo4j

from nodes import Node, engram, free_addresses, wait_until_formed

# A node without a token file accepts any.
AUTH = ("neo4j", "not-a-secret")
# Of the databases that tests do not lay out themselves.
PARTITIONS = {None: 1, "cluster": 4}[os.environ.get("TEST_LAYOUT")]


class BoltNode(Node):
    def __init__(self, directory, *options, **settings):
        super().__init__(directory, "--bolt-listen=127.0.0.1:0", *options, **settings)

    def start(self):
        super().start()
        self.bolt = json.loads((self.directory / "addresses.json").read_text())["bolt"]
        self.uri = f"bolt://{self.bolt}"

    def engram(self, *words):
        """Runs the command line against this node."""
        return engram(*words, f"--endpoint={self.address}", "--deadline=60s")

    def create(self, name):
        self.engram("space", "create", name, f"--partitions={PARTITIONS}")


@contextlib.contextmanager
def three_nodes(directory, *options):
    with contextlib.ExitStack() as stack:
        ports, nodes = free_addresses(9), []
        for n in range(3):
            joins = [f"--join={ports[1]}"] if n else []
            node = BoltNode(directory / str(n), *joins, *options, listen=ports[3 * n : 3 * n + 3])
            nodes.append(stack.enter_context(node))
        wait_until_formed(nodes)
        yield nodes


@contextlib.contextmanager
def node_of_layout(directory, *options):
    """A single node, or with TEST_LAYOUT=cluster one of three, whose default database is split."""
    if PARTITIONS == 1:
        with BoltNode(directory / "data", *options) as node:
            yield node
    else:
        with three_nodes(directory, *options) as (node, *_):
            node.create("neo4j")
            yield node


def connect(uri, auth=AUTH, **settings):
    return neo4j.GraphDatabase.driver(uri, auth=auth, telemetry_disabled=True, **settings)
