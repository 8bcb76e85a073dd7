"""One Engram node on loopback, driven by its command line and over HTTP/JSON."""

import json
import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from http.client import HTTPConnection
from pathlib import Path
from typing import Any

from runner.nodes import start_node
from runner.timing import Clock, with_servers

MODES = ("vector", "keyword", "fused", "graph")


class Node:
    def __init__(self, binary: Path, endpoint: str, scratch: Path, clock: Clock) -> None:
        self.binary, self.endpoint, self.scratch, self.clock = binary, endpoint, scratch, clock
        self.connection = HTTPConnection(endpoint)

    def run(self, *words: str | Path) -> Any:
        # The node closes a connection that is idle during a long command.
        self.connection.close()
        command = [self.binary, *words, f"--endpoint={self.endpoint}", "--output=json"]
        return json.loads(subprocess.run(command, check=True, stdout=subprocess.PIPE).stdout)

    def add(self, space: str, records: list[dict[str, Any]], *options: str) -> Any:
        path = self.scratch / f"{space}.jsonl"
        path.write_text("".join(json.dumps(record) + "\n" for record in records))
        return self.run("add", space, path, *options)

    def add_messages(self, space: str, turns: list[dict[str, Any]], *options: str) -> Any:
        path = self.scratch / f"{space}.jsonl"
        path.write_text("".join(json.dumps(turn) + "\n" for turn in turns))
        return self.run("add", space, "--messages", path, *options)

    def retrieve(self, space: str, query: str, more: dict[str, Any]) -> Any:
        request = {"space": space, "query": query} | more
        return json.loads(self.post("Text/Search", json.dumps(request).encode()))["hits"]

    def post(self, method: str, body: bytes) -> bytes:
        headers = {"content-type": "application/json"}
        self.connection.request("POST", f"/engram.v1.{method}", body, headers)
        response = self.connection.getresponse()
        answer = response.read()
        if response.status != 200:
            raise RuntimeError(f"{method}: {answer.decode()}")
        return answer

    def search(self, space: str, query: str, mode: str, limit: int) -> Any:
        request = {"space": space, "query": query, "mode": mode, "limit": limit}
        return json.loads(self.post("Text/Search", json.dumps(request).encode()))["hits"]


@contextmanager
def running(binary: Path, directory: Path | None, config: str = "") -> Iterator[Node]:
    """The node's data is kept in `directory`, if there is one."""
    with tempfile.TemporaryDirectory() as temporary:
        scratch = (directory or Path(temporary)).resolve()
        scratch.mkdir(parents=True, exist_ok=True)
        data, config_file = scratch / "data", scratch / "engram.toml"
        config_file.write_text(config)
        with start_node(binary, data, f"--config={config_file}", stop_cleanly=True) as node:
            yield Node(binary, node.client, scratch, with_servers(node.pid))
