"""The official client drives every tool, and the options that confine them."""

import asyncio
import json
import warnings
from itertools import chain

import pytest
from mcp import MCPError

from mcp_support import (
    GRAPH_URI,
    NO_MODEL,
    call,
    connect,
    engram,
    engram_json,
    entity,
    refusal,
    relation,
    stdio,
)

READING = {"read_graph", "search_nodes", "open_nodes", "search", "context", "related"}
READING |= {"list", "read_session"}
WRITING = {"create_entities", "create_relations", "add_observations", "remember", "forget"} | {
    "delete_entities",
    "delete_observations",
    "delete_relations",
}
LOCK = entity("Lock 3", "rebuilt in 1932", kind="lock")
TRUST = entity("Canal Trust", "a charity", kind="organisation")
OWNS = relation("Canal Trust", "owns", "Lock 3")


@pytest.mark.parametrize("mode", ["auto", "legacy"])
@pytest.mark.parametrize("transport", ["stdio", "http"])
def test_every_tool(tmp_path, transport, mode):
    async def scenario():
        async with connect(transport, tmp_path, *NO_MODEL, mode=mode) as client:
            assert client.protocol_version == {"auto": "2026-07-28", "legacy": "2025-11-25"}[mode]
            tools = (await client.list_tools()).tools
            assert {tool.name for tool in tools} == READING | WRITING
            assert {tool.name for tool in tools if tool.annotations.read_only_hint} == READING
            await use_the_graph(client)
            await use_text(client)
            await delete_everything(client)

    asyncio.run(scenario())


async def use_the_graph(client):
    entities = [LOCK, TRUST]
    assert await call(client, "create_entities", entities=entities) == {"entities": entities}
    assert await call(client, "create_relations", relations=[OWNS]) == {"relations": [OWNS]}
    addition = {"entityName": "Lock 3", "contents": ["rebuilt in 1932", "has oak gates"]}
    assert await call(client, "add_observations", observations=[addition]) == {
        "results": [{"entityName": "Lock 3", "addedObservations": ["has oak gates"]}]
    }
    lock = entity("Lock 3", "rebuilt in 1932", "has oak gates", kind="lock")
    graph = {"entities": [lock, TRUST], "relations": [OWNS]}
    assert await call(client, "read_graph") == graph
    assert await call(client, "search_nodes", query="OAK") == graph | {"entities": [lock]}
    assert await call(client, "open_nodes", names=["Canal Trust"]) == graph | {"entities": [TRUST]}
    assert [item.uri for item in (await client.list_resources()).resources] == [GRAPH_URI]
    (resource,) = (await client.read_resource(GRAPH_URI)).contents
    assert (resource.mime_type, json.loads(resource.text)) == ("application/json", graph)


async def use_text(client):
    note = {
        "text": "The dredging budget was approved in May.",
        "labels": ["work"],
        "properties": {"year": 2030},
        "links": [{"to": "entity:Lock 3", "relation": "concerns"}],
    }
    stored = await call(client, "remember", **note)
    assert await call(client, "remember", **note) == stored | {"unchanged": True}
    assert await call(client, "add", **note) == stored | {"unchanged": True}

    hit = (await call(client, "search", query="who approved the budget?"))["hits"][0]
    assert (hit["id"], hit["content"]) == (stored["id"], note["text"])
    assert (hit["labels"], hit["properties"]) == (["work"], {"year": 2030})
    assert (await call(client, "search", query="gate"))["hits"][0]["id"] == "entity:Lock 3"
    filtered = await call(client, "search", query="budget gates", filter="property.year = 2030")
    assert [hit["id"] for hit in filtered["hits"]] == [stored["id"]]

    context = await call(client, "context", query="dredging", tokens=200)
    assert context["text"].startswith(f"[{stored['id']}]\n{note['text']}\n(stored 20")
    assert context["ids"][0] == stored["id"] and 0 < context["tokens"] <= 200

    async def around_the_lock():
        related = (await call(client, "related", id="Lock 3"))["related"]
        return {(item["id"], item["relation"], item["direction"]) for item in related}

    owner = ("entity:Canal Trust", "owns", "in")
    assert await around_the_lock() == {owner, (stored["id"], "concerns", "in")}
    forgotten = await call(client, "forget", ids=[stored["id"], "nothing"])
    assert forgotten == {"forgotten": [stored["id"]], "missing": ["nothing"]}
    assert (await call(client, "search", query="dredging"))["hits"] == []
    assert await around_the_lock() == {owner}


async def delete_everything(client):
    deletion = {"entityName": "Lock 3", "observations": ["has oak gates"]}
    assert (await call(client, "delete_observations", deletions=[deletion]))["success"]
    assert (await call(client, "search", query="gate"))["hits"] == []
    assert (await call(client, "delete_relations", relations=[OWNS]))["success"]
    assert (await call(client, "related", id="Lock 3"))["related"] == []
    assert (await call(client, "delete_entities", entityNames=["Canal Trust"]))["success"]
    assert await call(client, "read_graph") == {"entities": [LOCK], "relations": []}
    await call(client, "create_relations", relations=[OWNS])
    await call(client, "forget", ids=["entity:Lock 3"])
    assert await call(client, "read_graph") == {"entities": [], "relations": []}
    assert json.loads((await client.read_resource(GRAPH_URI)).contents[0].text)["entities"] == []


def test_the_command_line_sees_entities_and_relations_beside_the_server(tmp_path):
    async def scenario():
        async with stdio(tmp_path, *NO_MODEL) as client:
            # The association must appear once its ends do.
            await call(client, "create_relations", relations=[OWNS])
            await call(client, "create_entities", entities=[LOCK, TRUST])
            hits = engram_json("search", "memory", "charity", "--local", tmp_path)["hits"]
            assert [hit["id"] for hit in hits] == ["entity:Canal Trust", "entity:Lock 3"]
            found = engram_json("neighbors", "memory", "entity:Canal Trust", "--local", tmp_path)
            edges = [(edge["relation"], edge["to"]) for edge in found["edges"]]
            assert edges == [("owns", "entity:Lock 3")]

    asyncio.run(scenario())


def test_bad_calls_name_their_cause_and_change_nothing(tmp_path):
    huge = [{"entityName": "Lock 3", "contents": ["x" * (1 << 20)]}]
    calls = [
        ("create_entities", {"entities": [{"name": "a", "observations": []}]}, "entityType"),
        ("create_entities", {"entities": [entity("a"), entity("n" * 70_000)]}, "limit is 65536"),
        ("add_observations", {"observations": huge}, "limit is 1048576"),
        ("read_graph", {"cursor": "two"}, "nextCursor"),
        ("search", {"query": "a", "filters": "x"}, "unknown field `filters`"),
        ("search", {"query": "a", "filter": "label ="}, "filter"),
        ("search", {"query": "a", "limit": 101}, "1 to 100"),
        ("search", {"query": "a", "space": "elsewhere"}, "no such space"),
        ("related", {"id": "nothing"}, "no memory or entity"),
        ("remember", {"text": " "}, "empty"),
        ("remember", {"text": "a", "id": "entity:Lock 3"}, "knowledge graph"),
        ("remember", {"text": "a", "links": [{"to": "b", "relation": "r"}]}, "nothing was stored"),
    ]

    async def scenario():
        async with stdio(tmp_path, *NO_MODEL) as client:
            await call(client, "create_entities", entities=[LOCK])
            for tool, arguments, cause in calls:
                assert cause in await refusal(client, tool, **arguments)
            with pytest.raises(MCPError, match="no tool"):
                await client.call_tool("recollect", {})
            with pytest.raises(MCPError, match="only resource"):
                await client.read_resource("memory://other")
            graph = await call(client, "read_graph", cursor=None)
            assert graph == {"entities": [LOCK], "relations": []}
            assert engram_json("count", "memory", "--local", tmp_path)["count"] == 1

    asyncio.run(scenario())


async def pages(client, tool, **arguments):
    found = []
    while True:
        result = await client.call_tool(tool, arguments)
        assert not result.is_error and len(result.content[0].text.encode()) <= 4096
        found.append(result.structured_content)
        if "nextCursor" not in found[-1]:
            return found
        arguments["cursor"] = found[-1]["nextCursor"]


def test_large_answers_come_in_bounded_pages(tmp_path):
    barges = [entity(f"barge {number}", "carries coal " * 15) for number in range(60)]
    log = entity("log", *(f"entry {number} " + "é" * 50 for number in range(100)))
    relations = [relation("log", "lists", barge["name"]) for barge in barges]

    async def scenario():
        async with stdio(tmp_path, *NO_MODEL, "--page-bytes", 4096) as client:
            await call(client, "create_entities", entities=[*barges, log])
            await call(client, "create_relations", relations=relations)

            found = await pages(client, "read_graph")
            entities = [item for page in found for item in page["entities"]]
            assert entities[:60] == barges
            parts = [item["observations"] for item in entities[60:]]
            assert len(parts) > 1 and list(chain(*parts)) == log["observations"]
            assert [item for page in found for item in page["relations"]] == relations
            assert found[0]["relations"]

            found = await pages(client, "search_nodes", query="coal")
            assert [item for page in found for item in page["entities"]] == barges
            assert [item for page in found for item in page["relations"]] == relations

            ids = sorted(f"entity:{barge['name']}" for barge in barges)
            found = await pages(client, "search", query="coal", mode="keyword", limit=25)
            assert sorted(hit["id"] for page in found for hit in page["hits"]) == ids
            found = await pages(client, "related", id="log")
            assert sorted(item["id"] for page in found for item in page["related"]) == ids
            assert found[0]["memory"]["truncated"]
            assert (await call(client, "context", query="entry", tokens=10**9))["tokens"] <= 1024

    asyncio.run(scenario())


@pytest.mark.parametrize("transport", ["stdio", "http"])
def test_a_read_only_server_neither_lists_nor_runs_writes(tmp_path, transport):
    missing = engram("mcp", "--local", tmp_path / "new", "--read-only")
    assert missing.returncode == 2 and not (tmp_path / "new").exists()

    async def scenario():
        async with stdio(tmp_path, *NO_MODEL) as client:
            await call(client, "create_entities", entities=[LOCK])
        async with connect(transport, tmp_path, "--read-only") as client:
            assert {tool.name for tool in (await client.list_tools()).tools} == READING
            for tool in WRITING:
                with pytest.raises(MCPError, match="read-only"):
                    await client.call_tool(tool, {"entityNames": ["Lock 3"]})
            assert (await call(client, "read_graph"))["entities"] == [LOCK]

    asyncio.run(scenario())


def test_a_fixed_space_confines_every_tool(tmp_path):
    calls = {
        "search": {"query": "tide"},
        "context": {"query": "tide"},
        "related": {"id": "tide"},
        "list": {"kind": "documents"},
        "read_session": {"session": "tide"},
        "remember": {"text": "ebb"},
        "forget": {"ids": ["tide"]},
    }

    async def scenario():
        async with stdio(tmp_path, *NO_MODEL) as free:
            await call(free, "remember", text="The tide turns at noon.", id="tide")
            async with stdio(tmp_path, *NO_MODEL, "--space", "team") as fixed:
                for tool in (await fixed.list_tools()).tools:
                    assert "space" not in tool.input_schema["properties"]
                for tool, arguments in calls.items():
                    assert "fixed space" in await refusal(fixed, tool, space="memory", **arguments)
                assert (await call(fixed, "search", query="tide"))["hits"] == []
                await call(fixed, "create_entities", entities=[LOCK])
            assert (await call(free, "read_graph"))["entities"] == []
            hits = (await call(free, "search", query="rebuilt", space="team"))["hits"]
            assert [hit["id"] for hit in hits] == ["entity:Lock 3"]

    asyncio.run(scenario())


def test_subscribers_hear_of_changes(tmp_path):
    async def scenario():
        async with (
            stdio(tmp_path, *NO_MODEL) as client,
            client.listen(resource_subscriptions=[GRAPH_URI]) as events,
        ):
            await call(client, "create_entities", entities=[LOCK])
            assert (await asyncio.wait_for(anext(events), 30)).uri == GRAPH_URI

        messages = asyncio.Queue()
        async with stdio(tmp_path, mode="legacy", message_handler=messages.put) as client:
            with warnings.catch_warnings(action="ignore"):
                await client.subscribe_resource(GRAPH_URI)
            await call(client, "create_entities", entities=[TRUST])
            assert (await asyncio.wait_for(messages.get(), 30)).params.uri == GRAPH_URI

    asyncio.run(scenario())


def test_conversations_versions_and_questions_without_an_answer(tmp_path):
    async def scenario():
        async with stdio(tmp_path, *NO_MODEL) as client:

            async def found(query, **options):
                answer = await call(client, "search", query=query, **options)
                return [hit["id"] for hit in answer["hits"]]

            turns = [{"role": "user", "content": "My kettle leaks"}, {"content": None}]
            stored = await call(client, "remember", messages=turns, session="s")
            assert stored["ids"] == [*await found("kettle"), ""]
            assert (await call(client, "remember", messages=turns, session="s"))["unchanged"]
            assert "two calls" in await refusal(client, "remember", messages=turns, text="a")

            versions = []
            for town in ("Lisbon", "Oslo", "Lisbon"):
                links = [{"to": id, "relation": "supersedes"} for id in versions[-1:]]
                said = await call(client, "remember", text=f"I live in {town}", links=links)
                versions.append(said["id"])
                assert await found("Where do I live?") == versions[-1:]
            assert set(await found("live", valid_at="any")) == set(versions)
            assert "Nothing" in (await call(client, "search", query="volcano"))["note"]

    asyncio.run(scenario())
