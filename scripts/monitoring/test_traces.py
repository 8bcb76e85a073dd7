"""Traces, as a collector receives them."""

import secrets
import socket
import urllib.error
from collections.abc import Callable
from pathlib import Path

import grpc
import pytest
from monitored import WAIT_SECONDS, Collector, Node, Site, Span, engram, wait

CALLER = "00f067aa0ba902b7"
RECALL = {"space": "graph", "vector": {"components": [1, 0]}}


def new_trace(flags: str = "01") -> tuple[str, str]:
    trace = secrets.token_hex(16)
    return trace, f"00-{trace}-{CALLER}-{flags}"


def received(collector: Collector, trace: str, whole: Callable[[list[Span]], bool]) -> list[Span]:
    """The spans of a trace, once they are whole and form one tree below the caller's span."""

    def look() -> list[Span] | None:
        spans = [it for it in collector.spans if it.trace == trace]
        missing = {it.parent for it in spans} - {it.id for it in spans}
        return spans if missing == {CALLER} and whole(spans) else None

    return wait(f"trace {trace}", look)


def on_all_nodes(name: str) -> Callable[[list[Span]], bool]:
    return lambda spans: {it.node for it in spans if it.name == name} == {1, 2, 3}


def root_of(spans: list[Span]) -> Span:
    (root,) = (it for it in spans if it.parent == CALLER)
    return root


def test_a_recall_over_http_spans_three_nodes(nodes: list[Node], collector: Collector) -> None:
    trace, parent = new_trace()
    nodes[1].call("Memories/Recall", RECALL, parent)
    root = root_of(received(collector, trace, on_all_nodes("read")))
    assert (root.name, root.node) == ("engram.v1.Memories/Recall", 2)
    assert root.resource["service.name"] == "engram"
    assert root.attributes["engram.space"] == "graph"
    assert root.attributes["rpc.response.status_code"] == "OK"
    assert collector.keys == {"dummy"}


def test_a_recall_over_grpc_spans_three_nodes(nodes: list[Node], collector: Collector) -> None:
    trace, parent = new_trace()
    node = nodes[0]
    metadata = [("traceparent", parent), ("authorization", f"Bearer {node.token}")]
    tls = grpc.ssl_channel_credentials(node.ca.read_bytes())
    with grpc.secure_channel(node.addresses["client"], tls) as channel:
        # RecallRequest { space: "graph", like: "private-0" }
        request = b"\x0a\x05graph\x1a\x09private-0"
        channel.unary_unary("/engram.v1.Memories/Recall")(request, WAIT_SECONDS, metadata)
    root = root_of(received(collector, trace, on_all_nodes("read")))
    assert root.attributes["engram.request_bytes"] == 5 + len(request)


def test_a_spread_spans_three_nodes(nodes: list[Node], collector: Collector) -> None:
    trace, parent = new_trace()
    nodes[2].call("Memories/Spread", {"space": "graph", "seeds": [{"id": "private-0"}]}, parent)
    root = root_of(received(collector, trace, on_all_nodes("spread")))
    assert root.attributes["rpc.response.status_code"] == "OK"


def test_a_write_is_traced_to_its_primary(nodes: list[Node], collector: Collector) -> None:
    request = {"space": "graph", "memory": {"id": "private-write", "embedding": [1, 1]}}
    hops = []
    for node in nodes:
        trace, parent = new_trace()
        node.call("Memories/Remember", request, parent)
        spans = received(collector, trace, lambda spans: any(it.name == "write" for it in spans))
        hops.append(len({it.node for it in spans}))
    assert sorted(hops) == [1, 2, 2]


def test_spans_hold_no_content_query_or_secret(nodes: list[Node], collector: Collector) -> None:
    trace, parent = new_trace()
    nodes[0].call("Text/Search", {"space": "texts", "query": "private words"}, parent)
    received(collector, trace, lambda spans: any(it.name == "embed" for it in spans))
    trace, parent = new_trace()
    with pytest.raises(urllib.error.HTTPError):
        nodes[0].call("Memories/Get", {"space": "private", "ids": ["private"]}, parent)
    assert root_of(received(collector, trace, bool)).attributes["error.type"] == "UNKNOWN_SPACE"
    for body in collector.bodies:
        assert b"private" not in body
        assert nodes[0].token.encode() not in body


def test_only_sampled_calls_are_traced(nodes: list[Node], collector: Collector) -> None:
    unsampled, parent = new_trace(flags="00")
    for header in [parent, "", "malformed"]:
        nodes[0].call("Memories/Recall", RECALL, header)
    # Nodes export in order, so spans of those calls would arrive before these.
    trace, parent = new_trace()
    nodes[0].call("Memories/Recall", RECALL, parent)
    received(collector, trace, on_all_nodes("read"))
    assert not [it for it in collector.spans if it.trace == unsampled or not it.parent]


def test_a_node_starts_traces_and_sends_the_last_when_it_stops(tmp_path: Path) -> None:
    site = Site(tmp_path)
    with Collector() as collector:
        options = f"--otlp-endpoint {collector.url} --trace-one-in 1"
        env = {"OTEL_SERVICE_NAME": "memory", "OTEL_BSP_SCHEDULE_DELAY": "600000"}
        with site.node("alone", options, env) as node:
            (tmp_path / "token").write_text(site.token)
            reach = f"--endpoint {node.addresses['client']} --ca certs/ca.crt --token-file token"
            engram(tmp_path, f"space create notes --dimension 2 --replicas 1 {reach}")
            (tmp_path / "tea.json").write_text("[1, 0]")
            engram(tmp_path, f"remember notes tea --vector-file tea.json {reach}")
            node.process.terminate()
            assert node.process.wait(WAIT_SECONDS) == 0
        name = "engram.v1.Memories/Remember"
        (root,) = wait("the span", lambda: [it for it in collector.spans if it.name == name])
        collector.shutdown()
    assert not root.parent
    assert root.resource["service.name"] == "memory"
    assert root.attributes["engram.space"] == "notes"


def test_a_silent_collector_holds_up_neither_calls_nor_a_stop(tmp_path: Path) -> None:
    with socket.create_server(("127.0.0.1", 0)) as silent:
        silent.settimeout(WAIT_SECONDS)
        options = f"--otlp-endpoint http://127.0.0.1:{silent.getsockname()[1]} --trace-one-in 1"
        env = {"OTEL_BSP_SCHEDULE_DELAY": "10", "OTEL_BSP_MAX_QUEUE_SIZE": "4"}
        with Site(tmp_path).node("alone", options, env) as node:
            node.call("Spaces/ListSpaces", {})
            with silent.accept()[0]:
                for _ in range(20):
                    node.call("Spaces/ListSpaces", {})
                node.process.terminate()
                assert node.process.wait(WAIT_SECONDS) == 0
    # The first export has not even timed out.
    assert "cannot send traces" not in node.log.read_text()


def test_a_collector_that_is_down_is_reported_once(tmp_path: Path) -> None:
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        options = f"--otlp-endpoint http://127.0.0.1:{closed.getsockname()[1]} --trace-one-in 1"
        with Site(tmp_path).node("alone", options, {"OTEL_BSP_SCHEDULE_DELAY": "10"}) as node:

            def failed_twice() -> bool:
                node.call("Spaces/ListSpaces", {})
                count = node.metrics().split("\nengram_trace_export_failures_total ")[1].split()[0]
                return int(count) >= 2

            wait("exports fail", failed_twice)
    assert node.log.read_text().count("cannot send traces") == 1
