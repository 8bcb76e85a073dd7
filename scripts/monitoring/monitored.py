"""Real nodes and a real Prometheus on loopback, and a stand-in for the collector."""

import json
import os
import socket
import ssl
import subprocess
import threading
import time
import urllib.parse
import urllib.request
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any, TypeVar

from opentelemetry.proto.collector.trace.v1.trace_service_pb2 import ExportTraceServiceRequest

T = TypeVar("T")
DEPLOY = Path(__file__).resolve().parents[2] / "deploy"
WAIT_SECONDS = 60


def wait(what: str, look: Callable[[], T | None]) -> T:
    """The first true result of `look`. A server that refuses is asked again."""
    deadline = time.monotonic() + WAIT_SECONDS
    last: object = None
    while time.monotonic() < deadline:
        try:
            if found := look():
                return found
        except OSError as error:
            last = error
        time.sleep(0.1)
    raise AssertionError(f"timed out: {what} (last error: {last})")


def fetch(url: str) -> str:
    with urllib.request.urlopen(url, timeout=WAIT_SECONDS) as reply:
        return str(reply.read().decode())


@contextmanager
def running(line: list[str], log: Path, env: dict[str, str]) -> Iterator[subprocess.Popen[bytes]]:
    with log.open("wb") as file:
        process = subprocess.Popen(line, cwd=log.parent, env=env, stdout=file, stderr=file)
    try:
        yield process
    finally:
        process.kill()
        process.wait()


def engram(directory: Path, line: str) -> str:
    command = [os.environ["ENGRAM_BINARY"], *line.split()]
    return subprocess.check_output(command, cwd=directory, env={}, text=True).strip()


@dataclass
class Node:
    process: subprocess.Popen[bytes]
    addresses: dict[str, str]
    log: Path
    ca: Path
    token: str

    def call(self, method: str, body: dict[str, Any], traceparent: str = "") -> Any:
        """The reply, or the last line of a stream."""
        headers = {"content-type": "application/json", "authorization": f"Bearer {self.token}"}
        if traceparent:
            headers["traceparent"] = traceparent
        url = f"https://{self.addresses['client']}/engram.v1.{method}"
        request = urllib.request.Request(url, json.dumps(body).encode(), headers)
        tls = ssl.create_default_context(cafile=self.ca)
        with urllib.request.urlopen(request, timeout=WAIT_SECONDS, context=tls) as reply:
            last = json.loads(reply.read().splitlines()[-1])
        assert "error" not in last, last
        return last

    def metrics(self) -> str:
        return fetch(f"http://{self.addresses['http']}/metrics")


class Site:
    """The directory of one cluster, with its CA and token."""

    def __init__(self, directory: Path) -> None:
        self.directory = directory
        engram(directory, "cert create-ca --dir certs")
        self.token = engram(directory, "token create --token-file tokens --name test --role admin")

    @contextmanager
    def node(self, name: str, options: str, env: dict[str, str]) -> Iterator[Node]:
        engram(self.directory, f"cert create-node --dir certs --name {name} --host 127.0.0.1")
        line = (
            f"start --data-dir {name} --tls-dir certs/{name} --token-file tokens --log-format json"
            f" --listen 127.0.0.1:0 --peer-listen 127.0.0.1:0 --http-listen 127.0.0.1:0 {options}"
        )
        log = self.directory / f"{name}.log"
        with running([os.environ["ENGRAM_BINARY"], *line.split()], log, env) as process:
            file = self.directory / name / "addresses.json"
            addresses = json.loads(wait(f"the start in {log}", file.read_text))
            wait(f"{name} is ready", lambda: fetch(f"http://{addresses['http']}/readyz"))
            yield Node(process, addresses, log, self.directory / "certs/ca.crt", self.token)


@dataclass
class Span:
    trace: str
    id: str
    parent: str
    name: str
    resource: dict[str, Any]
    attributes: dict[str, Any]

    @property
    def node(self) -> int:
        return int(self.resource["engram.node"])


def plain(attributes: Any) -> dict[str, Any]:
    return {it.key: getattr(it.value, it.value.WhichOneof("value")) for it in attributes}


class Collector(ThreadingHTTPServer):
    """Receives OTLP over HTTP. It is an embedding provider as well, so that no model is needed."""

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.url = f"http://127.0.0.1:{self.server_port}"
        self.spans: list[Span] = []
        self.bodies: list[bytes] = []
        self.keys: set[str | None] = set()
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def receive(self, body: bytes, key: str | None) -> None:
        self.bodies.append(body)
        self.keys.add(key)
        for batch in ExportTraceServiceRequest.FromString(body).resource_spans:
            resource = plain(batch.resource.attributes)
            for it in (span for scope in batch.scope_spans for span in scope.spans):
                trace, span, parent = it.trace_id.hex(), it.span_id.hex(), it.parent_span_id.hex()
                attributes = plain(it.attributes)
                self.spans.append(Span(trace, span, parent, it.name, resource, attributes))


class Handler(BaseHTTPRequestHandler):
    server: Collector

    def do_POST(self) -> None:
        body = self.rfile.read(int(self.headers["content-length"]))
        reply = b""
        if self.path == "/v1/traces":
            self.server.receive(body, self.headers["x-collector-key"])
        else:
            texts = enumerate(json.loads(body)["input"])
            data = [{"index": index, "embedding": [1, len(text)]} for index, text in texts]
            reply = json.dumps({"data": data}).encode()
        self.send_response(200)
        self.send_header("content-length", str(len(reply)))
        self.end_headers()
        self.wfile.write(reply)

    def log_message(self, format: str, *args: Any) -> None:
        pass


@dataclass
class Prometheus:
    url: str

    def api(self, path: str, **parameters: str) -> Any:
        query = urllib.parse.urlencode(parameters)
        return json.loads(fetch(f"{self.url}/api/v1/{path}?{query}"))["data"]

    def query(self, expression: str) -> list[Any]:
        """The samples that are numbers."""
        samples = self.api("query", query=expression)["result"]
        return [it for it in samples if it["value"][1] != "NaN"]


@contextmanager
def prometheus_of(directory: Path, nodes: list[Node]) -> Iterator[Prometheus]:
    targets = [{"targets": [node.addresses["http"] for node in nodes]}]
    config = {
        "global": {"scrape_interval": "1s", "evaluation_interval": "1s"},
        "rule_files": [str(DEPLOY / "prometheus/alerts.yml")],
        "scrape_configs": [{"job_name": "engram", "static_configs": targets}],
    }
    (directory / "config.yml").write_text(json.dumps(config))
    with socket.create_server(("127.0.0.1", 0)) as free:
        address = f"127.0.0.1:{free.getsockname()[1]}"
    line = "prometheus --config.file=config.yml --storage.tsdb.path=data"
    line += f" --web.listen-address={address}"
    with running(line.split(), directory / "log", {"PATH": os.environ["PATH"]}):
        prometheus = Prometheus(f"http://{address}")
        wait("all nodes are scraped", lambda: prometheus.query(f"sum(up) == {len(nodes)}"))
        yield prometheus
