"""The nine tools answer as a model of the reference server does, and its file imports."""

import asyncio
import json
import random

import pytest

from mcp_support import (
    NO_MODEL,
    Reference,
    call,
    engram,
    engram_json,
    entity,
    reference_text,
    relation,
    stdio,
)

NAMES = ["a", "A", "", " ", 'q" or label = "x', "two\nlines", "名前", "entity:a", "n" * 600, "\0\\"]
KINDS = ["knows", "Knows", "", "is part of", "é" * 100, "engram:mentions"]
TEXTS = ["tea", "TEA at four", "", "- dash", "one\n- two", "  in\r\n  dented\n", "ΟΔΟΣ", "😀"]
QUERIES = ["tea", "A", "", "\n", "οδος", "knows", "at f", "(", "- ", "nothing"]


def random_call(rng):
    def some(make, most=3):
        return [make() for _ in range(rng.randint(0, most))]

    def name():
        return rng.choice(NAMES)

    def texts():
        return some(lambda: rng.choice(TEXTS))

    def any_entity():
        return entity(name(), *texts(), kind=rng.choice(KINDS))

    def any_relation():
        return relation(name(), rng.choice(KINDS), name())

    additions = some(lambda: {"entityName": name(), "contents": texts()})
    deletions = some(lambda: {"entityName": name(), "observations": texts()})
    return rng.choice(
        [
            ("create_entities", {"entities": some(any_entity, 5)}),
            ("create_relations", {"relations": some(any_relation, 12)}),
            ("add_observations", {"observations": additions}),
            ("delete_entities", {"entityNames": some(name, 2)}),
            ("delete_observations", {"deletions": deletions}),
            ("delete_relations", {"relations": some(any_relation, 25)}),
            ("read_graph", {}),
            ("search_nodes", {"query": rng.choice(QUERIES)}),
            ("open_nodes", {"names": some(name)}),
        ]
    )


@pytest.mark.parametrize("seed", [1, 2])
def test_random_calls_give_the_results_of_the_reference(tmp_path, seed):
    rng, model = random.Random(seed), Reference()

    async def scenario():
        async with stdio(tmp_path, *NO_MODEL) as client:
            for step in range(200):
                tool, arguments = random_call(rng)
                result = await client.call_tool(tool, arguments)
                try:
                    expected = getattr(model, tool)(**arguments)
                    text = reference_text(tool, expected)
                except LookupError as error:
                    expected, text = None, str(error)
                assert result.structured_content == expected, (step, tool, arguments)
                assert result.is_error == (expected is None)
                assert [block.text for block in result.content] == [text]
        async with stdio(tmp_path) as client:
            assert await call(client, "read_graph") == model.read_graph()
            # Each relation whose ends exist is one association, and there are no others.
            for name in model.entities:
                id = "entity:" + name if len(name) < 500 else name
                found = await call(client, "related", id=id, direction="out", limit=100)
                ends = [item["to"] for item in model.relations if item["from"] == name]
                actual = [item["properties"]["name"] for item in found["related"]]
                assert sorted(actual) == sorted(end for end in ends if end in model.entities)

    asyncio.run(scenario())


GRAPH = {
    "entities": [entity("Écluse 3", "rebuilt in 1932", "007"), entity("Canal Trust")],
    "relations": [relation("Canal Trust", "owns", "Écluse 3"), relation("Weir", "feeds", "Sea")],
}
LINES = [
    json.dumps({"type": kind} | item, ensure_ascii=False, separators=(",", ":"))
    for kind, key in [("entity", "entities"), ("relation", "relations")]
    for item in GRAPH[key]
]


def test_a_file_imports_however_it_was_saved(tmp_path):
    files = {
        "plain": "\n".join(LINES).encode(),
        "bom": ("\r\n".join(LINES) + "\r\n\r\n").encode("utf-8-sig"),
        "utf-16": "\r\n".join(LINES).encode("utf-16"),
        "joined": "".join(LINES).encode(),
    }

    async def scenario():
        for name, data in files.items():
            (tmp_path / name).write_bytes(data)
            flags = ["--space", name, "--import", f"~/{name}", *NO_MODEL]
            async with stdio("~/db", *flags, env={"HOME": str(tmp_path)}) as client:
                assert await call(client, "read_graph") == GRAPH, name

    asyncio.run(scenario())
    assert len(engram_json("space", "list", "--local", tmp_path / "db")["spaces"]) == len(files)


def test_importing_again_does_not_bring_back_what_was_deleted(tmp_path):
    file, database = tmp_path / "memory.jsonl", tmp_path / "db"
    file.write_text("\n".join(LINES), encoding="utf-8")

    async def scenario():
        async with stdio(database, "--import", file, *NO_MODEL) as client:
            await call(client, "delete_entities", entityNames=["Canal Trust"])
            graph = await call(client, "read_graph")
        async with stdio(database, "--import", file) as client:
            assert await call(client, "read_graph") == graph

        more = json.dumps(entity("Écluse 3", "007", "has oak gates"))
        file.write_text(f'{more}\n{{"type":"entity","na\n{LINES[3]}', encoding="utf-8")
        ended = engram("mcp", "--local", database, "--import", file)
        assert (ended.returncode, ended.stdout) == (0, b"")
        assert b"line 2: skipped a record" in ended.stderr
        assert b"added 0 entities, 1 observations and 0 relations; skipped 1" in ended.stderr
        graph["entities"][0]["observations"].append("has oak gates")
        async with stdio(database) as client:
            assert await call(client, "read_graph") == graph

    asyncio.run(scenario())


def test_a_file_that_cannot_be_imported_creates_nothing(tmp_path):
    (tmp_path / "table.csv").write_text("name,type\na,b\n")
    for name, cause in [("table.csv", b"no entity and no relation"), ("missing", b"No such file")]:
        ended = engram("mcp", "--local", tmp_path / "db", "--import", tmp_path / name)
        assert (ended.returncode, ended.stdout) == (2, b"")
        assert cause in ended.stderr
    assert not (tmp_path / "db").exists()
