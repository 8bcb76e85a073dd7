"""A generated graph whose degrees follow a power law, and its reads."""

import itertools
import random
from pathlib import Path

from query import tables
from query.tables import Table
from query.workloads import Workload

from .graph import Graph, Network, all_bound
from .writes import WRITES

EDGES_PER_NODE = {"LINKS": 4, "CITES": 1}
# A node is drawn in proportion to its rank to the power of these.
SOURCE_EXPONENT, TARGET_EXPONENT = -0.5, -0.9
WORDS = ("amber", "birch", "cedar", "delta", "ember", "fjord", "grove", "heath", "inlet", "jade")
ITEM_HEADER = ["id:ID(Item)", "name:STRING", "kind:STRING", "score:LONG", "summary:STRING"]
EDGE_HEADER = [":START_ID(Item)", ":END_ID(Item)", "strength:LONG", "reason:STRING"]

INDEXES = [("Item", "id"), ("Item", "name"), ("Item", "score")]
# FalkorDB is much slower with a cycle in one pattern, and with a pattern after NOT.
READS = {
    "node-by-key": "MATCH (n:Item {id: $ordinary}) RETURN n.name, n.score",
    "node-by-property": "MATCH (n:Item {name: $name}) RETURN n.id, n.score",
    "node-range": "MATCH (n:Item) WHERE n.score >= 5000 AND n.score < 6000 RETURN n.id",
    "top-nodes": "MATCH (n:Item) RETURN n.id, n.score ORDER BY n.score DESC, n.id LIMIT 10",
    "group-nodes": "MATCH (n:Item) RETURN n.kind, count(*), max(n.score)",
    "distinct-values": "MATCH (n:Item) RETURN count(DISTINCT n.score)",
    "text-scan": "MATCH (n:Item) WHERE n.summary CONTAINS 'cedar jade' RETURN count(*)",
    "count-edges": "MATCH ()-[r:LINKS]->() RETURN count(r)",
    "filter-edges": "MATCH ()-[r:LINKS]->() WHERE r.strength > 700 RETURN count(r)",
    "group-edges": "MATCH ()-[r:CITES]->() RETURN r.reason, count(r), max(r.strength)",
    "neighbours": "MATCH (:Item {id: $ordinary})-[r:LINKS]-(m:Item) RETURN m.name, r.strength",
    "hub-degree": "MATCH (:Item {id: $hub})<-[r:LINKS]-() RETURN count(r)",
    "hub-top-10": """MATCH (:Item {id: $hub})<-[:LINKS]-(m:Item)
        RETURN m.id, m.score ORDER BY m.score DESC, m.id LIMIT 10""",
    "two-hops": """MATCH (:Item {id: $hub})<-[:CITES]-(m:Item)-[:LINKS]->(k:Item)
        RETURN count(m.id), count(DISTINCT k.id)""",
    "variable-length": """MATCH (n:Item {id: $hub})-[:CITES*1..3]->(m:Item)
        WHERE m.id <> $hub RETURN count(DISTINCT m.id)""",
    "triangles": """MATCH (a:Item {id: $hub})-[:LINKS]->(b:Item)-[:LINKS]->(c:Item)
        WITH a, b, c MATCH (c)-[:LINKS]->(a) RETURN count(b.id), count(DISTINCT c.id)""",
    "top-degrees": """MATCH (n:Item)<-[r:CITES]-()
        RETURN n.id AS id, count(r) AS degree ORDER BY degree DESC, id LIMIT 10""",
    "compare-ends": "MATCH (a:Item)-[:CITES]->(b:Item) WHERE a.kind = b.kind RETURN count(*)",
    "optional-match": """MATCH (n:Item) WHERE n.score < 10000
        OPTIONAL MATCH (n)-[:CITES]->(m:Item) RETURN n.kind, count(m.id)""",
    "without-edge": """MATCH (n:Item) OPTIONAL MATCH (n)-[:CITES]->(m:Item)
        WITH n, m.id AS cited WHERE cited IS NULL RETURN count(*)""",
}
# The reads that scan a whole label or type and aggregate, and whether they join both ends of an edge.
# An index gives optional-match its nodes.
SCANS = {
    "group-nodes": False,
    "distinct-values": False,
    "text-scan": False,
    "filter-edges": False,
    "group-edges": False,
    "top-degrees": False,
    "compare-ends": True,
    "without-edge": True,
}


def items(count: int, chance: random.Random, directory: Path) -> Table:
    def row(id: int) -> list[str]:
        kind, score = int(chance.expovariate(0.2)), chance.randrange(1_000_000)
        summary = " ".join(chance.choices(WORDS, k=6))
        return [str(id), f"item-{id}", f"kind-{kind}", str(score), summary]

    return Table(directory / "Item.csv", "Item", ITEM_HEADER, [row(id) for id in range(count)])


def edges(type: str, ranked: list[int], chance: random.Random, directory: Path) -> Table:
    """Leaves out loops and parallel edges, which the engines count differently."""

    def ends(exponent: float) -> list[int]:
        weights = itertools.accumulate((rank + 1) ** exponent for rank in range(len(ranked)))
        count = EDGES_PER_NODE[type] * len(ranked)
        return chance.choices(ranked, cum_weights=list(weights), k=count)

    pairs = dict.fromkeys(zip(ends(SOURCE_EXPONENT), ends(TARGET_EXPONENT), strict=True))
    rows = [
        [str(source), str(target), str(chance.randrange(1000)), chance.choice(WORDS)]
        for source, target in pairs
        if source != target
    ]
    return Table(directory / f"Item_{type.lower()}_Item.csv", type, EDGE_HEADER, rows)


def build(size: int, seed: int, directory: Path) -> Graph:
    chance = random.Random(seed)
    nodes, ranked = items(size, chance, directory), chance.sample(range(size), size)
    links, cites = (edges(type, ranked, chance, directory) for type in EDGES_PER_NODE)
    for table in nodes, links, cites:
        tables.write(table.path, [table.header, *table.rows])
    network = Network(nodes, links, "score", "strength")
    ordinary = network.ordinary
    reads = all_bound(READS, hub=network.hub, ordinary=ordinary, name=f"item-{ordinary}")
    workload = Workload(f"power-law-{size}", directory, None, [])
    return Graph(workload, network, INDEXES, reads, WRITES)
