"""Real nodes that serve Bolt on loopback."""

import json

import neo4j

from nodes import Node, engram

# A node without a token file accepts any.
AUTH = ("neo4j", "not-a-secret")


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


def connect(uri, auth=AUTH, **settings):
    return neo4j.GraphDatabase.driver(uri, auth=auth, telemetry_disabled=True, **settings)
