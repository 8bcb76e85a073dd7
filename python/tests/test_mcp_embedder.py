"""The server starts without its model, takes it up when it can, and outlasts its failure."""

import asyncio
import contextlib
import json
import re
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

from mcp import Client, StdioServerParameters

from mcp_support import binary, call, engram, engram_json, entity, eventually, refusal, stdio

MEANINGS = [("boat", "vessel", "barge"), ("tea", "drink", "coffee")]


class Mock(BaseHTTPRequestHandler):
    """A model hub that never answers, and a provider that knows a few synonyms."""

    def do_GET(self):
        self.server.asked.set()
        self.server.closing.wait()

    def do_POST(self):
        if self.server.hangs:
            return self.do_GET()
        self.server.authorization = self.headers["Authorization"]
        texts = json.loads(self.rfile.read(int(self.headers["Content-Length"])))["input"]
        data = [
            {"index": index, "embedding": [sum(map(text.count, it)) + 0.01 for it in MEANINGS]}
            for index, text in enumerate(texts)
        ]
        body = json.dumps({"data": data}).encode()
        self.send_response(200 if self.server.works else 404)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        pass


@contextlib.contextmanager
def mock():
    with ThreadingHTTPServer(("127.0.0.1", 0), Mock) as server:
        server.works, server.asked, server.closing = True, threading.Event(), threading.Event()
        server.hangs = False
        server.url = f"http://127.0.0.1:{server.server_port}"
        threading.Thread(target=server.serve_forever, args=[0.02]).start()
        try:
            yield server
        finally:
            server.closing.set()
            server.shutdown()


def configure(directory, provider):
    settings = f'[embedders.mock]\nurl = "{provider.url}/v1"\nmodel = "mock"\n'
    (directory / "engram.toml").write_text(settings)


async def best(client, query):
    """The id of the nearest memory, if the space has vectors."""
    result = await client.call_tool("search", {"query": query, "mode": "vector"})
    hits = [] if result.is_error else result.structured_content["hits"]
    return hits[0]["id"] if hits else None


def test_the_tools_work_while_the_model_does_not_arrive(tmp_path):
    async def scenario(hub):
        env = {"HF_ENDPOINT": hub.url, "ENGRAM_MODEL_CACHE_DIR": str(tmp_path / "models")}
        # The second start still knows that the space is meant to get the model.
        for name in ["Lock 3", "Lock 4"]:
            hub.asked.clear()
            async with stdio(tmp_path / "db", env=env) as client:
                assert await asyncio.to_thread(hub.asked.wait, 30)
                await call(client, "create_entities", entities=[entity(name, "has oak gates")])
                await call(client, "remember", text=f"{name} leaks.")
                assert (await call(client, "open_nodes", names=[name]))["entities"]
                hits = (await call(client, "search", query=f"{name} gates"))["hits"]
                assert hits[0]["id"] == f"entity:{name}"

    with mock() as hub:
        asyncio.run(scenario(hub))


def test_entities_are_stored_while_the_embedder_is_down_and_indexed_later(tmp_path):
    async def scenario(provider):
        provider.works = False
        async with stdio(tmp_path, "--embedder", "mock") as client:
            await call(client, "create_entities", entities=[entity("Kettle", "makes tea")])

        async def finds(query, id):
            return await best(client, query) == id

        provider.works = True
        async with stdio(tmp_path) as client:
            await eventually(lambda: finds("drink", "entity:Kettle"))

            provider.works = False
            await call(client, "create_entities", entities=[entity("Heron", "a barge")])
            additions = [
                {"entityName": name, "contents": ["green"]} for name in ["Kettle", "Heron"]
            ]
            await call(client, "add_observations", observations=additions)
            graph = await call(client, "read_graph")
            assert graph["entities"] == [
                entity("Kettle", "makes tea", "green"),
                entity("Heron", "a barge", "green"),
            ]
            assert "only keywords" in (await call(client, "search", query="tea"))["warning"]
            assert "EMBEDDER_FAILED" in await refusal(client, "remember", text="a note")

        provider.works = True
        async with stdio(tmp_path) as client:
            await eventually(lambda: finds("vessel", "entity:Heron"))
            await eventually(lambda: finds("coffee", "entity:Kettle"))
            assert await call(client, "read_graph") == graph

    with mock() as provider:
        configure(tmp_path, provider)
        asyncio.run(scenario(provider))
    assert engram_json("count", "memory", "--local", tmp_path)["count"] == 2
    ended = engram("mcp", "--local", tmp_path, "--embedder", "none")
    assert ended.returncode == 2 and b"its embedder is mock" in ended.stderr


def test_an_embedder_that_hangs_fails_no_graph_tool_and_no_search(tmp_path):
    entities = [entity(f"barge {number}") for number in range(32)]

    async def scenario():
        async with stdio(tmp_path, "--deadline", "3s") as client:
            searches = [call(client, "search", query="barge") for _ in range(30)]
            create = call(client, "create_entities", entities=entities)
            created, *found = await asyncio.gather(create, *searches)
            assert created == {"entities": entities}
            assert all("only keywords" in answer["warning"] for answer in found)
            assert (await call(client, "read_graph"))["entities"] == entities

    with mock() as provider:
        configure(tmp_path, provider)
        engram_json("space", "create", "memory", "--embedder", "mock", "--local", tmp_path)
        provider.hangs = True
        asyncio.run(scenario())


async def test_the_guides_configuration_passes_a_providers_key(tmp_path):
    guide = (Path(__file__).parents[2] / "docs" / "guides" / "mcp.md").read_text()
    (example,) = map(json.loads, re.findall(r'^\{.*"env".*', guide, re.MULTILINE))
    ((variable, key),) = example["env"].items()
    arguments = [str(tmp_path) if word.startswith("~") else word for word in example["args"]]
    with mock() as provider:
        settings = f'url = "{provider.url}/v1"\nmodel = "mock"\napi_key_env = "{variable}"\n'
        (tmp_path / "engram.toml").write_text(f"[embedders.{arguments[-1]}]\n{settings}")
        server = StdioServerParameters(command=binary(), args=arguments, env=example["env"])
        async with Client(server, read_timeout_seconds=60) as client:
            await call(client, "remember", text="The barge leaves.", id="barge")
            await eventually(lambda: best(client, "boat"))
        assert provider.authorization == f"Bearer {key}"
