"""The statements that Spring Boot, cypher-shell and LangChain.js send. The programs do not run."""

import pytest
from neo4j import Query
from neo4j.exceptions import ClientError

pytestmark = pytest.mark.short

HEALTH = """CALL dbms.components() YIELD versions, name, edition WHERE name = 'Neo4j Kernel'
            RETURN edition, versions[0] as version"""

CREATE_INDEX = """CALL db.index.vector.createNodeIndex(
    $index, 'Chunk', 'embedding', toInteger($dimensions), 'cosine')"""
FIND_INDEX = """SHOW INDEXES YIELD name, type, labelsOrTypes, properties, options
    WHERE type = 'VECTOR' AND (name = $index OR (labelsOrTypes[0] = 'Chunk' AND
    properties[0] = 'embedding')) RETURN name, labelsOrTypes, properties, options"""
ADD_VECTORS = """UNWIND $data AS row
    CALL {
      WITH row
      MERGE (c:`Chunk` {id: row.id})
      WITH c, row
      CALL db.create.setVectorProperty(c, 'embedding', row.embedding) YIELD node
      SET c.`text` = row.text
      SET c += row.metadata
    } IN TRANSACTIONS OF 1000 ROWS"""
NEAREST = "CALL db.index.vector.queryNodes($index, $k, $embedding) YIELD node, score"
NORMALIZED = """WITH collect({node: node, score: score}) AS nodes, max(score) AS max
    UNWIND nodes AS n RETURN n.node AS node, (n.score / max) AS score"""
HYBRID = f"""CALL {{
      {NEAREST} {NORMALIZED}
      UNION
      CALL db.index.fulltext.queryNodes('keyword', $query, {{limit: $k}}) YIELD node, score
      {NORMALIZED}
    }}
    WITH node, max(score) AS score ORDER BY score DESC LIMIT toInteger($k)"""
RETRIEVAL = """RETURN node.text AS text, score,
    node {.*, text: Null, embedding: Null, id: Null} AS metadata"""


def test_spring_boot_finds_the_database_healthy(session, database):
    result = session.run(HEALTH)
    edition, version = result.single(strict=True)
    assert (edition, version.split(".")[0]) == ("community", "5")
    assert result.consume().database == database


@pytest.mark.parametrize("name", [None, "neo4j", "system"])
def test_cypher_shell_connects(driver, name):
    metadata = {"app": "cypher-shell_v5.26.0", "type": "system"}
    with driver.session(database=name) as session:
        ping = session.run(Query("CALL db.ping()", metadata))
        assert ping.data() == [{"success": True}]
        assert ping.consume().database == (name or "neo4j")
        # It takes a failure to mean that no license has to be accepted.
        with pytest.raises(ClientError, match="ProcedureNotFound"):
            session.run(Query("CALL dbms.licenseAgreementDetails()", metadata)).consume()
        [[versions]] = session.run(Query("CALL dbms.components() YIELD versions", metadata))
        assert versions[0].startswith("5.")


def test_the_vector_store_of_langchain_js_works_with_floats(session):
    """JavaScript sends every number as a float."""

    def run(text, **parameters):
        return session.run(text, parameters | {"index": "vector"}).data()

    assert run(FIND_INDEX) == []
    run(CREATE_INDEX, dimensions=2.0)
    [index] = run(FIND_INDEX)
    assert index["options"]["indexConfig"]["vector.dimensions"] == 2
    run("CREATE FULLTEXT INDEX keyword FOR (n:`Chunk`) ON EACH [n.`text`]")
    run("CREATE CONSTRAINT IF NOT EXISTS FOR (n:Chunk) REQUIRE n.id IS UNIQUE;")
    vectors = {"east": [1.0, 0.0], "north": [0.0, 1.0], "west": [-1.0, 0.0]}
    data = [
        {"id": text, "text": text, "embedding": vector, "metadata": {"page": 1.0}}
        for text, vector in vectors.items()
    ]
    run(ADD_VECTORS, data=data)

    search = {"k": 2.0, "embedding": [1.0, 0.0], "query": "west"}
    nearest = run(f"{NEAREST} {RETRIEVAL}", **search)
    assert [it["text"] for it in nearest] == ["east", "north"]
    assert nearest[0]["metadata"] == {"page": 1.0, "text": None, "embedding": None, "id": None}
    assert {it["text"] for it in run(f"{HYBRID} {RETRIEVAL}", **search)} == {"east", "west"}

    run("MATCH (n:`Chunk`) CALL { WITH n DETACH DELETE n } IN TRANSACTIONS OF 10000 ROWS;")
    run("DROP INDEX vector")
    assert run(FIND_INDEX) == []


def test_the_graph_of_langchain_js_imports_a_document(session):
    nodes = """MERGE (d:Document {id: $document.metadata.id}) SET d += $document.metadata WITH d
        UNWIND $data AS row
        MERGE (source:`__Entity__` {id: row.id}) SET source += row.properties
        MERGE (d)-[:MENTIONS]->(source)
        WITH source, row CALL apoc.create.addLabels(source, [row.type]) YIELD node
        RETURN distinct 'done' AS result"""
    relationships = """UNWIND $data AS row
        CALL apoc.merge.node([row.source_label], {id: row.source}, {}, {}) YIELD node as source
        CALL apoc.merge.node([row.target_label], {id: row.target}, {}, {}) YIELD node as target
        CALL apoc.merge.relationship(source, row.type, {}, row.properties, target) YIELD rel
        RETURN distinct 'done'"""
    schema = """CALL apoc.meta.data() YIELD label, other, elementType, type, property
        WHERE type = "RELATIONSHIP" AND elementType = "node" UNWIND other AS other_node
        RETURN label, property, toString(other_node)"""
    people = [{"id": name, "type": "Person", "properties": {}} for name in ("Ann", "Bob")]
    session.run(nodes, data=people, document={"metadata": {"id": "text"}}).consume()
    ends = {"source": "Ann", "source_label": "Person", "target": "Bob", "target_label": "Person"}
    created = session.run(relationships, data=[ends | {"type": "KNOWS", "properties": {}}])
    assert created.consume().counters.nodes_created == 0
    patterns = set(map(tuple, session.run(schema)))
    assert patterns >= {("Person", "KNOWS", "Person"), ("Document", "MENTIONS", "Person")}


def test_ids_survive_as_floats(session):
    ids = session.run("UNWIND range(1, 50) AS n CREATE (a)-[r:TO]->() RETURN id(a), id(r)").values()
    pairs = [[float(it) for it in pair] for pair in ids]
    assert all(0 <= it < 2**53 for pair in pairs for it in pair)
    find = """UNWIND $pairs AS pair MATCH (a)-[r]->() WHERE id(a) = pair[0] AND id(r) = pair[1]
              RETURN count(*)"""
    assert session.run(find, pairs=pairs).value() == [50]
