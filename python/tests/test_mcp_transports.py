"""What the transports let in and put out, and a server in front of a node."""

import asyncio
import http.client
import json
import urllib.parse

import httpx2
from mcp import Client
from mcp.client.streamable_http import streamable_http_client

from mcp_support import NO_MODEL, call, engram, entity, http_server, stdio
from nodes import Node

HELLO = {
    "protocolVersion": "2025-11-25",
    "capabilities": {},
    "clientInfo": {"name": "test", "version": "1"},
}


def message(id, method, params):
    return json.dumps({"jsonrpc": "2.0", "id": id, "method": method, "params": params}).encode()


def status(url, headers=None, body=None):
    """The status of a request to the test's own server, whatever the headers name."""
    address = urllib.parse.urlsplit(url)
    connection = http.client.HTTPConnection(address.hostname, address.port, timeout=30)
    usual = {"Content-Type": "application/json", "Accept": "application/json, text/event-stream"}
    try:
        body = body or message(1, "initialize", HELLO)
        connection.request("POST", address.path, body, usual | (headers or {}))
        return connection.getresponse().status
    finally:
        connection.close()


def test_standard_output_carries_only_the_protocol(tmp_path):
    (tmp_path / "memory.jsonl").write_text(json.dumps(entity("a")) + "\ndamaged")
    lines = [
        message(1, "initialize", HELLO),
        b'{"jsonrpc": "2.0", "method": "notifications/initialized"}',
        message(2, "tools/call", {"name": "remember", "arguments": {"text": "x" * (4 << 20)}}),
        b"not JSON",
        message(3, "tools/call", {"name": "read_graph"}),
    ]
    flags = ["--local", tmp_path / "db", "--import", tmp_path / "memory.jsonl", *NO_MODEL]
    ended = engram("mcp", *flags, stdin=b"\n".join(lines) + b"\n", RUST_LOG="trace")
    assert ended.returncode == 0 and b"Imported" in ended.stderr
    answers = {item.get("id"): item for item in map(json.loads, ended.stdout.splitlines())}
    assert all(answer["jsonrpc"] == "2.0" for answer in answers.values())
    assert answers[1]["result"]["serverInfo"]["name"] == "engram"
    assert "error" in answers[2]
    assert answers[3]["result"]["structuredContent"]["entities"] == [entity("a")]


def test_http_keeps_out_web_pages_and_large_bodies(tmp_path):
    with http_server(tmp_path, *NO_MODEL) as (url, _):
        assert status(url) == 200
        assert status(url, {"Host": "localhost:1"}) == 200
        assert status(url, {"Host": "other.example"}) == 403
        assert status(url, {"Origin": "http://other.example"}) == 403
        assert status(url, {"Origin": "http://localhost:3000"}) == 403
        assert status(url, {"Content-Type": "text/plain"}) == 415
        assert status(url, body=b" " * ((4 << 20) + 1)) == 413
        assert status(url.replace("/mcp", "/sse")) == 404


def test_http_with_a_token(tmp_path):
    (tmp_path / "token").write_bytes(b"\xef\xbb\xbfdummy\r\n")
    flags = ["--http-token-file", tmp_path / "token", "--allow-host", "memory.example", *NO_MODEL]
    flags += ["--allow-origin", "http://localhost:3000"]
    token = {"Authorization": "Bearer dummy"}

    async def scenario(url):
        async with (
            httpx2.AsyncClient(headers=token, trust_env=False) as http_client,
            Client(streamable_http_client(url, http_client=http_client)) as client,
        ):
            assert await call(client, "read_graph") == {"entities": [], "relations": []}

    with http_server(tmp_path / "db", *flags) as (url, _):
        assert status(url) == 401
        assert status(url, {"Authorization": "Bearer other"}) == 401
        assert status(url, token | {"Host": "memory.example"}) == 200
        assert status(url, token | {"Host": "other.example"}) == 403
        assert status(url, token | {"Origin": "http://localhost:3000"}) == 200
        assert status(url, token | {"Origin": "http://localhost:3001"}) == 403
        asyncio.run(scenario(url))


def test_http_for_other_machines_needs_a_token(tmp_path):
    (tmp_path / "empty").write_text("\n")
    for flags in [
        ["--allow-host", "memory.example"],
        ["--http-token-file", tmp_path / "empty"],
    ]:
        ended = engram("mcp", "--local", tmp_path / "db", "--http", "0", *flags)
        assert ended.returncode == 2 and b"token" in ended.stderr
    assert not (tmp_path / "db").exists()


def test_the_tools_work_on_a_node(tmp_path):
    async def scenario(endpoint):
        async with stdio(None, "--endpoint", endpoint, *NO_MODEL) as client:
            await call(client, "create_entities", entities=[entity("Lock 3", "has oak gates")])
            assert (await call(client, "search", query="oak"))["hits"][0]["id"] == "entity:Lock 3"

    with Node(tmp_path / "data") as node:
        asyncio.run(scenario(node.address))
