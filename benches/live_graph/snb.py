"""Linked copies of LDBC's social network, and reads that all three engines take as written."""

from pathlib import Path

from query import tables, workloads
from query.enlarge import enlarged
from runner.needs import data_directory

from . import power_law
from .graph import Graph, Network, all_bound
from .writes import WRITES

INDEXES = [("Person", "id"), ("Tag", "name"), ("Country", "name"), ("Post", "creationDate")]
# FalkorDB is much slower with a cycle in one pattern, and with a pattern after NOT.
READS = {
    "node-by-key": "MATCH (p:Person {id: $ordinary}) RETURN p.firstName, p.birthday, p.speaks",
    "node-by-property": "MATCH (t:Tag {name: $tag}) RETURN t.id, t.url",
    "node-range": """MATCH (m:Post)
        WHERE m.creationDate >= 1288000000000 AND m.creationDate < 1288100000000 RETURN m.id""",
    "top-nodes": """MATCH (m:Post)
        RETURN m.id, m.creationDate ORDER BY m.creationDate DESC, m.id LIMIT 10""",
    "group-nodes": "MATCH (n) RETURN n.browserUsed, count(*)",
    "distinct-values": "MATCH (m:Post) RETURN count(DISTINCT m.locationIP)",
    "text-scan": "MATCH (m:Comment) WHERE m.content CONTAINS 'album' RETURN count(*)",
    "count-edges": "MATCH ()-[r:HAS_TAG]->() RETURN count(r)",
    "filter-edges": """MATCH (:Forum)-[r:HAS_MEMBER]->()
        WHERE r.joinDate > 1285000000000 RETURN count(r)""",
    "group-edges": "MATCH (:Person)-[r:WORK_AT]->() RETURN r.workFrom, count(r)",
    "neighbours": """MATCH (:Person {id: $hub})-[r:KNOWS]-(f:Person)
        RETURN f.id, f.lastName, r.creationDate""",
    "hub-degree": "MATCH (:Country {name: $country})<-[r:IS_LOCATED_IN]-() RETURN count(r)",
    "hub-top-10": """MATCH (:Country {name: $country})<-[:IS_LOCATED_IN]-(m:Post)
        RETURN m.id, m.creationDate ORDER BY m.creationDate DESC, m.id LIMIT 10""",
    "two-hops": """MATCH (:Person {id: $hub})-[:KNOWS]-(f:Person)<-[:HAS_CREATOR]-(m:Post)
        RETURN f.id, m.id, m.creationDate ORDER BY m.creationDate DESC, m.id LIMIT 20""",
    "variable-length": """MATCH (:Person {id: $hub})-[:KNOWS*1..2]-(f:Person)
        WHERE f.id <> $hub RETURN count(DISTINCT f.id)""",
    "triangles": """MATCH (a:Person)-[:KNOWS]->(b:Person)-[:KNOWS]->(c:Person)
        WITH a, b, c MATCH (a)-[:KNOWS]->(c)
        RETURN count(a.id), count(DISTINCT b.id), count(DISTINCT c.id)""",
    "top-degrees": """MATCH (t:Tag)<-[r:HAS_INTEREST]-()
        RETURN t.id AS id, count(r) AS degree ORDER BY degree DESC, id LIMIT 10""",
    "compare-ends": """MATCH (m:Post)-[:HAS_CREATOR]->(p:Person)
        WHERE m.browserUsed = p.browserUsed RETURN count(*)""",
    "optional-match": """MATCH (p:Person)
        OPTIONAL MATCH (p)-[:STUDY_AT]->(u:University) RETURN p.gender, count(u.id)""",
    "without-edge": """MATCH (m:Post) OPTIONAL MATCH (m)<-[:REPLY_OF]-(c:Comment)
        WITH m, c.id AS reply WHERE reply IS NULL RETURN count(*)""",
}
# Here these two also start from a whole label.
SCANS = power_law.SCANS | {"triangles": True, "optional-match": True}


def build(size: int, directory: Path) -> Graph:
    """Takes the number of copies that comes nearest to `size` nodes."""
    original = workloads.snb(data_directory())
    nodes = sum(len(it.rows) for it in tables.read(original) if it.has_nodes)
    workload = enlarged(original, max(1, round(size / nodes)), directory)
    named = {it.name: it for it in tables.read(workload)}
    network = Network(named["Person"], named["KNOWS"], "birthday", "creationDate")
    # All copies share India, so its degree grows with the graph.
    names = {"country": "India", "tag": "Hamid_Karzai"}
    reads = all_bound(READS, hub=network.hub, ordinary=network.ordinary, **names)
    return Graph(workload, network, INDEXES, reads, WRITES)
