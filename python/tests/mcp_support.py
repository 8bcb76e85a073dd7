"""Starts `engram mcp` for the tests, and models the reference memory server."""

import asyncio
import contextlib
import copy
import json
import os
import subprocess

from mcp import Client, StdioServerParameters

GRAPH_URI = "memory://knowledge-graph"
# No test downloads a model.
NO_MODEL = ("--embedder", "none")


def binary():
    return os.environ["ENGRAM_BINARY"]


def environment(**extra):
    kept = {key: value for key, value in os.environ.items() if not key.startswith("ENGRAM_")}
    return kept | extra


def engram(*arguments, stdin=b"", **variables):
    """Runs a command to its end."""
    command = [binary(), *map(str, arguments)]
    env = environment(**variables)
    return subprocess.run(
        command, input=stdin, capture_output=True, env=env, timeout=60, check=False
    )


def engram_json(*arguments):
    ended = engram(*arguments, "--output", "json")
    assert ended.returncode == 0, ended.stderr
    return json.loads(ended.stdout)


def stdio(directory, *flags, mode="auto", env=None, **options):
    """A client of its own server. Without a directory, the flags name the database."""
    target = ["--local", str(directory)] if directory else []
    arguments = ["mcp", *target, *map(str, flags)]
    server = StdioServerParameters(command=binary(), args=arguments, env=environment(**env or {}))
    return Client(server, mode=mode, read_timeout_seconds=60, **options)


@contextlib.contextmanager
def http_server(directory, *flags):
    """Yields the URL and the process of a server on a free loopback port."""
    command = [binary(), "mcp", "--local", str(directory), "--http", "0", *map(str, flags)]
    pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.PIPE}
    with subprocess.Popen(command, env=environment(), text=True, **pipes) as process:
        try:
            line = process.stderr.readline()
            assert line.startswith("Serving MCP at http://127.0.0.1:"), line
            yield line.split()[-1], process
        finally:
            process.terminate()
        assert process.stdout.read() == ""


@contextlib.asynccontextmanager
async def connect(transport, directory, *flags, mode="auto"):
    if transport == "stdio":
        async with stdio(directory, *flags, mode=mode) as client:
            yield client
    else:
        with http_server(directory, *flags) as (url, _):
            async with Client(url, mode=mode, read_timeout_seconds=60) as client:
                yield client


async def call(client, tool, /, **arguments):
    """The structured result of a call that must succeed."""
    result = await client.call_tool(tool, arguments)
    assert not result.is_error, result.content[0].text
    return result.structured_content


async def refusal(client, tool, /, **arguments):
    """The text of a call that must fail."""
    result = await client.call_tool(tool, arguments)
    assert result.is_error, result.structured_content
    return result.content[0].text


async def eventually(condition):
    """Waits for work that the server does in the background."""
    async with asyncio.timeout(40):
        while not await condition():
            await asyncio.sleep(0.05)


def entity(name, *observations, kind="thing"):
    return {"name": name, "entityType": kind, "observations": list(observations)}


def relation(source, kind, target):
    return {"from": source, "to": target, "relationType": kind}


class Reference:
    """What the reference server does. Each method returns the structured result."""

    def __init__(self):
        self.entities = {}
        self.relations = []

    def create_entities(self, entities):
        new = []
        for item in entities:
            if item["name"] not in self.entities:
                self.entities[item["name"]] = copy.deepcopy(item)
                new.append(item)
        return {"entities": new}

    def create_relations(self, relations):
        known = len(self.relations)
        for item in relations:
            if item not in self.relations:
                self.relations.append(item)
        return {"relations": self.relations[known:]}

    def add_observations(self, observations):
        for item in observations:
            if item["entityName"] not in self.entities:
                raise LookupError(f"Entity with name {item['entityName']} not found")
        results = []
        for item in observations:
            known = self.entities[item["entityName"]]["observations"]
            new = [text for text in item["contents"] if text not in known]
            known.extend(new)
            results.append({"entityName": item["entityName"], "addedObservations": new})
        return {"results": results}

    def delete_entities(self, entityNames):
        for name in entityNames:
            self.entities.pop(name, None)
        self.relations = [it for it in self.relations if not _touches(it, entityNames)]
        return _deleted("Entities")

    def delete_observations(self, deletions):
        for item in deletions:
            if found := self.entities.get(item["entityName"]):
                kept = [text for text in found["observations"] if text not in item["observations"]]
                found["observations"] = kept
        return _deleted("Observations")

    def delete_relations(self, relations):
        self.relations = [item for item in self.relations if item not in relations]
        return _deleted("Relations")

    def read_graph(self):
        return {"entities": list(self.entities.values()), "relations": self.relations}

    def search_nodes(self, query):
        def matches(item):
            texts = [item["name"], item["entityType"], *item["observations"]]
            return any(query.lower() in text.lower() for text in texts)

        return self.open_nodes([name for name, item in self.entities.items() if matches(item)])

    def open_nodes(self, names):
        found = {name: item for name, item in self.entities.items() if name in names}
        relations = [item for item in self.relations if _touches(item, found)]
        return {"entities": list(found.values()), "relations": relations}


def reference_text(tool, result):
    """The text block that the reference server sends with a result."""
    if tool.startswith("delete_"):
        return result["message"]
    if tool.startswith(("create_", "add_")):
        (result,) = result.values()
    return json.dumps(result, indent=2, ensure_ascii=False)


def _touches(item, names):
    return item["from"] in names or item["to"] in names


def _deleted(what):
    return {"success": True, "message": f"{what} deleted successfully"}
