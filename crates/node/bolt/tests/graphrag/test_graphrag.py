"""neo4j-graphrag's own end-to-end tests, and its pipeline from texts to a search."""

import asyncio
import json
from pathlib import Path

import pytest
from neo4j_graphrag.components.resolver import FuzzyMatchResolver
from neo4j_graphrag.embeddings import Embedder
from neo4j_graphrag.experimental.pipeline.kg_builder import SimpleKGPipeline
from neo4j_graphrag.indexes import create_vector_index
from neo4j_graphrag.llm import LLMInterface, LLMResponse
from neo4j_graphrag.retrievers import VectorCypherRetriever

from bolt_nodes import node_of_layout
from upstream import assert_only_known_failures, run_tests

HERE = Path(__file__).parent
LEFT_OUT = [
    # These need other databases and a real model.
    "pinecone_e2e",
    "qdrant_e2e",
    "weaviate_e2e",
    # Cypher 25's SEARCH, which the library sends only to Neo4j 2026.
    "test_search_clause_e2e.py",
    # Each test sets the address to localhost:7687 itself.
    "experimental/pipeline/config",
]
EMPLOYMENTS = {
    "Ann works at Acme.": ("Ann", "Acme"),
    "Bob works at Acme.": ("Bob", "Acme"),
    "Acme employs Ann.": ("Ann", "Acme"),
    "Eve works at Initech.": ("Eve", "Initech"),
    "Eve works at Initech Inc.": ("Eve", "Initech Inc."),
}
WORKS_AT = "MATCH (a:Person)-[:WORKS_AT]->(b:Company) RETURN a.name, b.name ORDER BY a.name"


class Extractor(LLMInterface):
    """Numbers the entities of every text from 0, as real models do."""

    def invoke(self, input, *_, **__):
        [(person, company)] = [names for text, names in EMPLOYMENTS.items() if text in input]
        nodes = [
            {"id": "0", "label": "Person", "properties": {"name": person}},
            {"id": "1", "label": "Company", "properties": {"name": company}},
        ]
        works_at = {"type": "WORKS_AT", "start_node_id": "0", "end_node_id": "1", "properties": {}}
        return LLMResponse(content=json.dumps({"nodes": nodes, "relationships": [works_at]}))

    async def ainvoke(self, input, *_, **__):
        return self.invoke(input)


class NameEmbedder(Embedder):
    def embed_query(self, text):
        return [float(name in text) for name in ("Ann", "Bob", "Eve")]


def build(driver, texts):
    pipeline = SimpleKGPipeline(
        Extractor("mock"), driver, NameEmbedder(), schema="FREE", from_file=False, on_error="RAISE"
    )
    for text in texts:
        asyncio.run(pipeline.run_async(text=text))


@pytest.fixture
def default_database(driver):
    """The writer clears its temporary ids in the default database, whichever it has written."""
    driver.execute_query("MATCH (n) DETACH DELETE n")
    return lambda text: [it.values() for it in driver.execute_query(text).records]


def test_the_pipeline_builds_one_graph_from_several_texts(driver, default_database):
    rows = default_database
    build(driver, list(EMPLOYMENTS)[:4])
    assert rows(WORKS_AT) == [["Ann", "Acme"], ["Bob", "Acme"], ["Eve", "Initech"]]
    assert rows("MATCH (n) WHERE n.__tmp_internal_id IS NOT NULL RETURN count(n)") == [[0]]
    sources = """MATCH (n:__Entity__)
                 RETURN n.name, COUNT { (n)-[:FROM_CHUNK]->(:Chunk) } ORDER BY n.name"""
    assert rows(sources) == [["Acme", 3], ["Ann", 2], ["Bob", 1], ["Eve", 1], ["Initech", 1]]

    create_vector_index(driver, "chunks", "Chunk", "embedding", 3, "cosine")
    driver.execute_query("CALL db.awaitIndexes()")
    colleagues = """MATCH (node)<-[:FROM_CHUNK]-(:Company)<-[:WORKS_AT]-(person)
                    RETURN person.name AS name ORDER BY name"""
    retriever = VectorCypherRetriever(driver, "chunks", colleagues, NameEmbedder())
    found = retriever.get_search_results(query_text="Who works with Bob?", top_k=1)
    assert [it["name"] for it in found.records] == ["Ann", "Bob"]


def test_entities_with_similar_names_are_merged(driver, default_database):
    rows = default_database
    build(driver, list(EMPLOYMENTS)[3:])
    assert len(rows(WORKS_AT)) == 2
    asyncio.run(FuzzyMatchResolver(driver).run())
    assert rows(WORKS_AT) in ([["Eve", "Initech"]], [["Eve", "Initech Inc."]])
    assert rows("MATCH (n:Company) RETURN COUNT { (n)-[:FROM_CHUNK]->() }") == [[2]]


def test_its_own_tests_pass(tmp_path, capsys):
    arguments = ["tests/e2e", "-pnode_address", *(f"--ignore=tests/e2e/{it}" for it in LEFT_OUT)]
    with node_of_layout(tmp_path) as node:
        settings = {"NEO4J_URI": f"neo4j://{node.bolt}"}
        cases, failures = run_tests(HERE, "neo4j_graphrag", arguments, settings, tmp_path, capsys)
    assert_only_known_failures(HERE, failures)
    assert cases == 89
