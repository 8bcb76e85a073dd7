"""A chain of nodes with a vector and a text each, for the similarity scan and the restarts."""

from typing import Any

from query.indexes import Vectors

BATCH = 250
CREATE = """UNWIND $rows AS row CREATE (n:Chunk {key: row.key, text: 'a chunk named c' + row.key})
    WITH n, row CALL db.create.setNodeVectorProperty(n, 'embedding', row.vector)"""
CHAIN = """UNWIND $keys AS key MATCH (a:Chunk {key: key - 1}), (b:Chunk {key: key})
    CREATE (a)-[:NEXT {position: key}]->(b)"""
TOUCH = "MATCH (n:Chunk {key: 0})-[r:NEXT]->() SET n.seen = $value, r.seen = $value"


def load(database: Any, vectors: Vectors) -> Any:
    """Returns the new space, `chunks`."""
    space = database.space("chunks", create=True)
    for first in range(0, len(vectors), BATCH):
        keys = list(range(first, min(first + BATCH, len(vectors))))
        space.query(CREATE, {"rows": [{"key": it, "vector": vectors[it].tolist()} for it in keys]})
        space.query(CHAIN, {"keys": keys})
    return space
