"""The tools of `--cypher`, through the official client, which checks each result against its schema."""

import asyncio
import json

import pytest

from mcp_support import call, engram_json, refusal, stdio

FLAGS = ("--space", "s", "--read-only")


@pytest.fixture(scope="module")
def memory(tmp_path_factory):
    directory = tmp_path_factory.mktemp("cypher") / "memory"
    engram_json("space", "create", "s", "--partitions", 1, "--local", directory)
    graph = """CREATE (c:City {name: 'Oslo'}) WITH c UNWIND range(1, 500) AS n
        CREATE (:Person {n: n})-[:LIVES_IN {since: date('2020-01-02')}]->(c)"""
    engram_json("query", "s", graph, "--local", directory)
    return directory


def test_they_are_listed_only_on_request(memory):
    async def names(*flags):
        async with stdio(memory, *FLAGS, *flags) as client:
            return {tool.name for tool in (await client.list_tools()).tools}

    assert asyncio.run(names("--cypher")) - asyncio.run(names()) == {
        "cypher_query",
        "cypher_schema",
    }


def test_a_query_reads_within_a_page_and_cannot_write(memory):
    async def scenario():
        async with stdio(memory, *FLAGS, "--cypher", "--page-bytes", 4096) as client:
            query = "MATCH (:Person {n: $n})-[r]->(c) RETURN c.name AS city, r.since AS since"
            assert await call(client, "cypher_query", query=query, parameters={"n": 7}) == {
                "columns": ["city", "since"],
                "rows": [["Oslo", "2020-01-02"]],
                "truncated": False,
            }
            answer = await call(client, "cypher_query", query="MATCH (p:Person) RETURN p")
            assert answer["truncated"]
            assert f"first {len(answer['rows'])} of 500 rows" in answer["note"]
            assert len(json.dumps(answer, separators=(",", ":"))) <= 4096
            assert "READ_ONLY" in await refusal(client, "cypher_query", query="CREATE ()")
            assert "line 1, column 8" in await refusal(client, "cypher_query", query="RETURN )")

    asyncio.run(scenario())


def test_the_schema_has_labels_relations_and_properties_with_counts(memory):
    async def scenario():
        async with stdio(memory, *FLAGS, "--cypher") as client:
            return await call(client, "cypher_schema")

    assert asyncio.run(scenario()) == {
        "nodes": 501,
        "relationships": 500,
        "labels": [{"label": "Person", "count": 500}, {"label": "City", "count": 1}],
        "relations": [{"from": ["Person"], "type": "LIVES_IN", "to": ["City"], "count": 500}],
        "node_properties": [
            {"of": "Person", "name": "n", "count": 500, "example": "1"},
            {"of": "City", "name": "name", "count": 1, "example": '"Oslo"'},
        ],
        "relationship_properties": [
            {"of": "LIVES_IN", "name": "since", "count": 500, "example": '{"$date":"2020-01-02"}'}
        ],
        "truncated": False,
    }
