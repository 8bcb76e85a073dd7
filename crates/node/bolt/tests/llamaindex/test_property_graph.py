"""LlamaIndex's Neo4jPropertyGraphStore, whose package has no tests, and the index on it."""

import pytest
from llama_index.core import Document, PropertyGraphIndex, Settings
from llama_index.core.embeddings import MockEmbedding
from llama_index.core.graph_stores.types import ChunkNode, EntityNode, Relation
from llama_index.core.indices.property_graph import (
    SimpleLLMPathExtractor,
    TextToCypherRetriever,
    VectorContextRetriever,
)
from llama_index.core.llms import CompletionResponse, MockLLM
from llama_index.core.node_parser import TokenTextSplitter
from llama_index.core.vector_stores import MetadataFilter, MetadataFilters, VectorStoreQuery
from llama_index.graph_stores.neo4j import Neo4jPropertyGraphStore

from bolt_nodes import AUTH

# The defaults would download a vocabulary.
Settings.tokenizer = str.split

ANN = EntityNode(
    name="Ann", label="Person", properties={"age": 30, "tags": ["a"]}, embedding=[1, 0, 0]
)
BOB = EntityNode(
    name="Bob", label="Person", properties={"age": 40, "nickname": None}, embedding=[0.6, 0.8, 0]
)
ACME = EntityNode(name="Acme", label="Large Company", embedding=[0, 0, 1])
KNOWS = ("Ann", "KNOWS", "Bob")
WORKS_AT = ("Bob", "WORKS AT", "Acme")


class ScriptedModel(MockLLM):
    def complete(self, prompt, formatted=False, **_):
        answers = {
            "Ann met Bob.": "(Ann, knows, Bob)",
            "Bob joined Acme.": "(Bob, works at, Acme)",
            "Who is oldest?": "MATCH (n:Person) RETURN n.name ORDER BY n.age DESC LIMIT 1",
        }
        [answer] = [answer for cue, answer in answers.items() if cue in prompt]
        return CompletionResponse(text=answer)


class NameEmbedding(MockEmbedding):
    def _get_text_embedding(self, text):
        # An entity's text begins with its name.
        return [1.0 if text.startswith(it) else 0.1 for it in ("Ann", "Bob", "Acme")]

    async def _aget_text_embedding(self, text):
        return self._get_text_embedding(text)

    _get_query_embedding = _get_text_embedding
    _aget_query_embedding = _aget_text_embedding


@pytest.fixture
def open_store(node, database):
    return lambda **options: Neo4jPropertyGraphStore(
        *AUTH, url=node.uri, database=database, telemetry_disabled=True, **options
    )


@pytest.fixture
def empty(open_store):
    with open_store() as store:
        yield store


@pytest.fixture
def store(empty):
    empty.upsert_nodes([ANN, BOB, ACME])
    empty.upsert_relations(
        [
            Relation(source_id=source, label=label, target_id=target, properties={"since": since})
            for (source, label, target), since in ((KNOWS, 2020), (WORKS_AT, 2024))
        ]
    )
    return empty


def names(triplets):
    return {(source.id, relation.label, target.id) for source, relation, target in triplets}


def test_a_new_store_has_an_empty_schema_and_its_indexes(empty):
    schema = empty.get_schema(refresh=True)
    assert (schema["node_props"], schema["relationships"]) == ({}, [])
    constraints = schema["metadata"]["constraint"]
    assert sorted(it["labelsOrTypes"] for it in constraints) == [["__Entity__"], ["__Node__"]]
    assert empty.structured_query("SHOW VECTOR INDEXES YIELD name") == [{"name": "entity"}]


def test_entities_are_read_and_updated(store):
    [ann] = store.get(ids=["Ann"])
    assert ann.properties == {"name": "Ann", "age": 30, "tags": ["a"]}
    # A null in an update leaves the property as it was.
    update = EntityNode(name="Ann", label="Pilot", properties={"age": 31, "tags": None})
    store.upsert_nodes([update])
    [ann] = store.get(properties={"age": 31})
    assert ann.properties == {"name": "Ann", "age": 31, "tags": ["a"]}
    [row] = store.structured_query("MATCH (n {id: 'Ann'}) RETURN labels(n) AS labels")
    assert set(row["labels"]) == {"__Node__", "__Entity__", "Person", "Pilot"}


def test_a_chunk_mentions_its_entities(empty):
    entity = EntityNode(name="Ann", properties={"triplet_source_id": "chunk"})
    empty.upsert_nodes([ChunkNode(id_="chunk", text="Ann met Bob.", embedding=[1, 1, 0]), entity])
    assert [it.text for it in empty.get(ids=["chunk"])] == ["Ann met Bob."]
    mentions = "MATCH (a:Chunk)-[:MENTIONS]->(b) RETURN a.id AS chunk, b.id AS entity"
    assert empty.structured_query(mentions) == [{"chunk": "chunk", "entity": "Ann"}]


def test_triplets_are_found_by_name_type_property_and_depth(store):
    assert names(store.get_triplets(entity_names=["Bob"])) == {KNOWS, WORKS_AT}
    assert names(store.get_triplets(relation_names=["WORKS AT"])) == {WORKS_AT}
    [(source, relation, _)] = store.get_triplets(properties={"age": 30})
    assert (source.label, relation.properties) == ("Person", {"since": 2020})
    assert names(store.get_rel_map([ANN], depth=1)) == {KNOWS}
    assert names(store.get_rel_map([ANN], depth=2)) == {KNOWS, WORKS_AT}


def test_vectors_are_searched_with_and_without_a_filter(store):
    def nearest(**options):
        query = VectorStoreQuery(query_embedding=[1.0, 0.0, 0.0], similarity_top_k=2, **options)
        nodes, scores = store.vector_query(query)
        return [(node.name, round(score, 2)) for node, score in zip(nodes, scores, strict=True)]

    assert nearest() == [("Ann", 1), ("Bob", 0.8)]
    older = MetadataFilters(filters=[MetadataFilter(key="age", operator=">", value=35)])
    assert nearest(filters=older) == [("Bob", 0.8)]


@pytest.mark.parametrize(
    ("selection", "left"),
    [
        ({"entity_names": ["Ann"]}, WORKS_AT),
        ({"ids": ["Acme"]}, KNOWS),
        ({"relation_names": ["KNOWS"]}, WORKS_AT),
        ({"properties": {"age": 30}}, WORKS_AT),
    ],
)
def test_deleting_leaves_the_rest(store, selection, left):
    store.delete(**selection)
    assert names(store.get_triplets()) == {left}


def test_the_schema_has_types_and_ranges(store, open_store):
    with open_store(enhanced_schema=True, apoc_sample=100) as reopened:
        lines = {it.strip() for it in reopened.get_schema_str().splitlines()}
    assert lines >= {
        "- `age`: INTEGER Min: 30, Max: 40",
        "- `since: INTEGER` Min: 2020, Max:  2020",
        "(:Person)-[:KNOWS]->(:Person)",
        "(:Person)-[:WORKS AT]->(:Large Company)",
    }


def test_more_entities_than_one_batch_are_stored(empty):
    count = 1_200
    empty.upsert_nodes(
        [EntityNode(name=str(n), label=f"Kind{n % 3}", embedding=[1, n, 0]) for n in range(count)]
    )
    empty.upsert_relations(
        [Relation(source_id=str(n - 1), label="NEXT", target_id=str(n)) for n in range(1, count)]
    )
    counts = "RETURN COUNT { (:Kind0) } AS nodes, COUNT { ()-[:NEXT]->() } AS relationships"
    assert empty.structured_query(counts) == [{"nodes": count // 3, "relationships": count - 1}]


def test_a_statement_in_batches_falls_back_on_an_implicit_transaction(store):
    store.structured_query("MATCH (n) CALL (n) { DETACH DELETE n } IN TRANSACTIONS OF 1 ROW")
    assert store.get() == []


def test_an_index_is_built_from_documents_and_searched(empty):
    model, embedding = ScriptedModel(), NameEmbedding(embed_dim=3)
    index = PropertyGraphIndex.from_documents(
        [Document(text="Ann met Bob."), Document(text="Bob joined Acme.")],
        property_graph_store=empty,
        llm=model,
        embed_model=embedding,
        kg_extractors=[SimpleLLMPathExtractor(model)],
        transformations=[TokenTextSplitter(tokenizer=str.split)],
    )
    assert names(empty.get_triplets()) == {("Ann", "Knows", "Bob"), ("Bob", "Works at", "Acme")}
    nearby = VectorContextRetriever(empty, embed_model=embedding, similarity_top_k=1)
    [found] = index.as_retriever(sub_retrievers=[nearby]).retrieve("Acme")
    assert "Bob -> Works at -> Acme" in found.text
    assert "Bob joined Acme." in found.text


def test_a_question_is_answered_with_generated_cypher(store):
    [found] = TextToCypherRetriever(store, llm=ScriptedModel()).retrieve("Who is oldest?")
    assert "[{'n.name': 'Bob'}]" in found.text
