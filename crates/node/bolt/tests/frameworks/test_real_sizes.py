"""The frameworks with embeddings of the usual sizes, which their own tests do not have."""

import logging
from datetime import UTC, datetime

import numpy as np
import pytest
from graphiti_core.driver.neo4j_driver import Neo4jDriver
from graphiti_core.edges import EntityEdge
from graphiti_core.nodes import EntityNode
from graphiti_core.search import search_utils
from graphiti_core.search.search_filters import SearchFilters
from langchain_core.embeddings import DeterministicFakeEmbedding
from langchain_neo4j import Neo4jVector


def test_langchain_adds_more_texts_than_one_commit_holds(environment):
    texts = [f"passage {number} " + "word " * 200 for number in range(1_100)]
    store = Neo4jVector.from_texts(texts, DeterministicFakeEmbedding(size=1_536))
    assert store.query("MATCH (n:Chunk) RETURN count(n) AS count") == [{"count": len(texts)}]
    store.query("CALL db.awaitIndexes()")
    for text in texts[::100]:
        [(document, score)] = store.similarity_search_with_score(text, k=1)
        assert (document.page_content, score) == (text, pytest.approx(1))


@pytest.mark.asyncio
async def test_graphiti_stores_and_finds_a_fact_of_3072_components(environment, caplog):
    caplog.set_level(logging.WARNING)
    login = [environment[f"NEO4J_{it}"] for it in ("URI", "USER", "PASSWORD")]
    driver = Neo4jDriver(*login)
    try:
        # The driver builds them too, all at once.
        await driver.build_indices_and_constraints()
        assert caplog.messages == [], "no statement was repeated after a conflict"
        vector = np.random.default_rng(1).normal(size=3_072).tolist()
        ann, bob = (EntityNode(name=it, group_id="g", name_embedding=vector) for it in "AB")
        fact = EntityEdge(
            source_node_uuid=ann.uuid,
            target_node_uuid=bob.uuid,
            name="KNOWS",
            fact="Ann has known Bob (the baker) since 2020",
            fact_embedding=vector,
            group_id="g",
            created_at=datetime.now(UTC),
        )
        for it in (ann, bob, fact):
            await it.save(driver)
        filters = SearchFilters()
        near = await search_utils.edge_similarity_search(driver, vector, None, None, filters, ["g"])
        matching = await search_utils.edge_fulltext_search(driver, "A (baker)?", filters, ["g"])
        elsewhere = await search_utils.edge_fulltext_search(driver, "baker", filters, ["h"])
        assert [[it.uuid for it in found] for found in (near, matching, elsewhere)] == [
            [fact.uuid],
            [fact.uuid],
            [],
        ]
    finally:
        await driver.close()
