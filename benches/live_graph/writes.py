"""The writes on a graph's network: those that are timed, and those that precede each read."""

from .graph import Network, Statement, Write, bound

BATCH = 1000

# `spelled` replaces Node, EDGE, node_key and edge_key. New edges get negative values.
LINK = """MATCH (a:Node {id: $stranger}), (b:Node {id: $hub})
    CREATE (a)-[:EDGE {edge_key: -1}]->(b)"""
UNLINK = "MATCH (:Node {id: $stranger})-[r:EDGE]->(:Node {id: $hub}) DELETE r"
SET = "MATCH (n:Node {id: $ordinary}) SET n.node_key = $value"
# With a comma for the second MATCH, or a WITH, Ladybug takes ten times as long or fails.
PAIRS = "UNWIND $pairs AS p MATCH (a:Node {id: p.source}) MATCH (b:Node {id: p.target}) "
MERGE = PAIRS + "MERGE (a)-[r:EDGE]->(b) ON CREATE SET r.edge_key = -1"
UNMERGE = PAIRS + "MATCH (a)-[r:EDGE]->(b) DELETE r"

# Remainders keep the sums exact in FalkorDB, which adds in floating point.
NODE_SUMS = "MATCH (n:Node) RETURN count(*), sum(n.id % 9973), sum(n.node_key % 9973)"
EDGE_SUMS = """MATCH (a:Node)-[r:EDGE]->(b:Node)
    RETURN count(r), sum(r.edge_key % 9973), sum((a.id % 997) * (b.id % 991))"""
HUB_SUMS = """MATCH (:Node {id: $hub})-[r:EDGE]-(n:Node)
    RETURN count(r), sum(r.edge_key % 9973), sum(n.id % 9973)"""
PAIR_SUMS = PAIRS + "MATCH (a)-[r:EDGE]->(b) RETURN count(r), min(r.edge_key)"

WRITES = {
    "create-node": Write("CREATE (:Node {id: $fresh, node_key: $value})", NODE_SUMS),
    "create-1000-nodes": Write("UNWIND $batch AS i CREATE (:Node {id: i, node_key: 7})", NODE_SUMS),
    "set-property": Write(SET, NODE_SUMS),
    "set-neighbours": Write(
        "MATCH (:Node {id: $hub})-[:EDGE]->(n:Node) SET n.node_key = n.node_key + 1", NODE_SUMS
    ),
    "set-edges": Write(
        "MATCH (:Node {id: $hub})-[r:EDGE]->(:Node) SET r.edge_key = r.edge_key + 1", HUB_SUMS
    ),
    "create-hub-edge": Write(LINK, HUB_SUMS, after=UNLINK),
    "merge-1000-edges": Write(MERGE, PAIR_SUMS, after=UNMERGE),
    "delete-1000-edges": Write(UNMERGE, PAIR_SUMS, before=MERGE),
    "delete-hub": Write("MATCH (n:Node {id: $victim}) DETACH DELETE n", EDGE_SUMS),
}


def spelled(text: str, network: Network, **values: object) -> Statement:
    text = text.replace(":Node", f":{network.label}").replace(":EDGE", f":{network.type}")
    text = text.replace("node_key", network.node_key).replace("edge_key", network.edge_key)
    return bound(text, hub=network.hub, ordinary=network.ordinary, **values)


def in_round(text: str, network: Network, number: int) -> Statement:
    fresh = -(number + 1) * (BATCH + 1)
    return spelled(
        text,
        network,
        value=number,
        fresh=fresh,
        batch=list(range(fresh + 1, fresh + 1 + BATCH)),
        stranger=network.strangers[1 + number],
        pairs=network.new_edges(BATCH, number),
        # The largest hub stays, for the reads that are compared at the end.
        victim=network.ids[1 + number],
    )


def before_read(network: Network, number: int) -> list[Statement]:
    """Changes a node, and adds or removes an edge of the hub, so a stale answer is a wrong one."""
    texts = SET, UNLINK if number % 2 else LINK
    return [spelled(it, network, value=number, stranger=network.strangers[0]) for it in texts]
