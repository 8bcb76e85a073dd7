"""LightRAG's `Neo4JStorage`. Its package has no tests of it."""

import asyncio
import logging

import pytest
import pytest_asyncio
from lightrag.kg.neo4j_impl import Neo4JStorage
from lightrag.kg.shared_storage import finalize_share_data, initialize_share_data
from lightrag.utils import logger

pytestmark = pytest.mark.asyncio

NAMES = ["Harbour", "Harbour Master", "Lighthouse", "O'Neill's `Boat`", "北京大学", "Alone"]
EDGES = [(0, 1), (0, 2), (1, 3), (4, 3)]


def node(name, **more):
    return {"entity_id": name, "entity_type": "thing", "description": f"About {name}"} | more


def edge(weight):
    return {"weight": weight, "description": "near", "keywords": "a,b", "source_id": "chunk-1"}


@pytest_asyncio.fixture
async def open_storage(environment, new_name):
    """It creates its database. It logs failures and falls back to other statements, so a logged one fails."""
    complaints, opened = [], []
    handler = logging.Handler(logging.WARNING)
    handler.emit = lambda record: complaints.append(record.getMessage())
    logger.addHandler(handler)
    initialize_share_data()

    async def open_one(workspace="base"):
        opened.append(Neo4JStorage(new_name, {"max_graph_nodes": 1000}, None, workspace))
        await opened[-1].initialize()
        return opened[-1]

    yield open_one
    for storage in opened:
        await storage.finalize()
    finalize_share_data()
    logger.removeHandler(handler)
    assert complaints == []


@pytest_asyncio.fixture
async def storage(open_storage, server, new_name):
    server.create(new_name)
    storage = await open_storage()
    await storage.upsert_nodes_batch([(name, node(name)) for name in NAMES])
    await storage.upsert_edges_batch([(NAMES[a], NAMES[b], edge(a + b / 10)) for a, b in EDGES])
    return storage


async def test_it_creates_its_database_and_indexes_once(open_storage, new_name):
    await open_storage()
    again = await open_storage()
    listed = await again._driver.execute_query("SHOW INDEXES YIELD *", database_=new_name)
    kinds = {it["type"]: it["options"]["indexConfig"] for it in listed.records}
    assert len(listed.records) == 2
    assert kinds["FULLTEXT"]["fulltext.analyzer"] == "cjk"


async def test_nodes_are_read_back_and_updated(storage):
    assert await storage.has_node(NAMES[3])
    assert not await storage.has_node("Missing")
    assert await storage.has_nodes_batch(["Harbour", "Missing"]) == {"Harbour"}
    await storage.upsert_node("Harbour", {"entity_id": "Harbour", "rank": 2})
    assert await storage.get_node("Harbour") == node("Harbour", rank=2)
    assert await storage.get_node("Missing") is None
    assert await storage.get_nodes_batch(NAMES[3:]) == {it: node(it) for it in NAMES[3:]}
    assert await storage.get_all_labels() == sorted(NAMES)
    assert sorted(it["id"] for it in await storage.get_all_nodes()) == sorted(NAMES)


async def test_an_edge_has_no_direction(storage):
    await storage.upsert_edge("Lighthouse", "Harbour", {"weight": 9.0})
    assert await storage.has_edge("Lighthouse", "Harbour")
    assert not await storage.has_edge("Lighthouse", "Alone")
    assert await storage.get_edge("Harbour", "Lighthouse") == edge(9.0)
    pairs = [{"src": "Harbour Master", "tgt": "Harbour"}, {"src": "Alone", "tgt": "Harbour"}]
    assert await storage.get_edges_batch(pairs) == {("Harbour Master", "Harbour"): edge(0.1)}
    assert len(await storage.get_all_edges()) == 2 * len(EDGES)


async def test_degrees_and_neighbours(storage):
    assert await storage.node_degree("Harbour") == 2
    assert await storage.node_degrees_batch(["Lighthouse", "Alone"]) == {
        "Lighthouse": 1,
        "Alone": 0,
    }
    assert await storage.edge_degree("Harbour", "Lighthouse") == 3
    assert await storage.edge_degrees_batch([(NAMES[1], NAMES[3])]) == {(NAMES[1], NAMES[3]): 4}
    assert await storage.get_node_edges("Lighthouse") == [("Lighthouse", "Harbour")]
    assert await storage.get_node_edges("Alone") == []
    batch = await storage.get_nodes_edges_batch(["Lighthouse", "Alone"])
    assert batch == {"Lighthouse": [("Harbour", "Lighthouse")], "Alone": []}
    assert await storage.get_popular_labels(3) == ["Harbour", "Harbour Master", NAMES[3]]


@pytest.mark.parametrize(
    ("start", "depth", "most", "expected", "edges", "is_truncated"),
    [
        ("Lighthouse", 2, 10, [0, 1, 2], 2, False),
        ("Lighthouse", 9, 10, [0, 1, 2, 3, 4], 4, False),
        ("Lighthouse", 9, 2, [0, 2], 1, True),
        ("Missing", 2, 10, [], 0, False),
        ("*", 1, 10, [0, 1, 2, 3, 4, 5], 4, False),
        ("*", 1, 3, [0, 1, 3], 2, True),
    ],
)
async def test_a_part_of_the_graph(storage, start, depth, most, expected, edges, is_truncated):
    graph = await storage.get_knowledge_graph(start, depth, most)
    assert sorted(NAMES.index(it.labels[0]) for it in graph.nodes) == expected
    assert (len(graph.edges), graph.is_truncated) == (edges, is_truncated)
    ids = {it.id for it in graph.nodes}
    assert all({it.source, it.target} <= ids for it in graph.edges)


async def test_labels_are_searched_in_the_full_text_index(storage):
    assert await storage.search_labels("harb") == ["Harbour", "Harbour Master"]
    assert await storage.search_labels("mast") == ["Harbour Master"]
    assert await storage.search_labels("(boat)") == [NAMES[3]]
    assert await storage.search_labels("北京") == ["北京大学"]
    # Its fallback would find this, in the middle of a word.
    assert await storage.search_labels("house") == []
    await storage.upsert_node("Harbinger", node("Harbinger"))
    await storage.delete_node("Harbour")
    assert await storage.search_labels("harb") == ["Harbinger", "Harbour Master"]


async def test_removals(storage):
    await storage.remove_edges([("Lighthouse", "Harbour")])
    assert await storage.node_degree("Lighthouse") == 0
    await storage.remove_nodes(["Harbour Master", "Alone"])
    assert await storage.node_degree("Harbour") == 0
    assert len(await storage.get_all_labels()) == len(NAMES) - 2


async def test_workspaces_stay_apart(storage, open_storage):
    other = await open_storage("other")
    await other.upsert_node("Harbour", node("Harbour", rank=7))
    assert await other.search_labels("harb") == ["Harbour"]
    assert (await storage.drop())["status"] == "success"
    assert await storage.get_all_labels() == []
    assert await other.get_node("Harbour") == node("Harbour", rank=7)


async def test_concurrent_upserts_make_no_duplicates(storage):
    async def upsert(number):
        name = f"New {number % 4}"
        await storage.upsert_node(name, node(name))
        await storage.upsert_edge("Alone", name, edge(1.0))

    await asyncio.gather(*map(upsert, range(16)))
    assert len(await storage.get_all_nodes()) == len(NAMES) + 4
    assert await storage.node_degree("Alone") == 4
