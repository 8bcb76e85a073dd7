"""Qdrant Edge in a process of its own, with its vectors on disk. Answers each line of input."""

import json
import sys
import time
from itertools import islice
from pathlib import Path

import numpy as np
import qdrant_edge as qdrant

BATCH = 1_000


def load(directory: Path, memories: Path, embeddings: Path) -> None:
    vectors = np.load(embeddings, mmap_mode="r")
    shape = qdrant.EdgeVectorParams(vectors.shape[1], qdrant.Distance.Cosine, on_disk=True)
    directory.mkdir()
    shard = qdrant.EdgeShard.create(str(directory), qdrant.EdgeConfig(vectors=shape))
    preparing = 0.0
    with memories.open() as lines:
        for start in range(0, len(vectors), BATCH):
            began = time.process_time()
            rows = [json.loads(line) for line in islice(lines, BATCH)]
            batch = zip(rows, vectors[start : start + BATCH].tolist(), strict=True)
            points = [
                qdrant.Point(int(row["id"]), vector, {"text": row["content"], **row["properties"]})
                for row, vector in batch
            ]
            preparing += time.process_time() - began
            for name in rows[0]["properties"] if start == 0 else ():
                # No query here has a filter, and links for filters would double the time.
                kind = qdrant.IntegerIndexParams(enable_hnsw=False)
                shard.update(qdrant.UpdateOperation.create_field_index(name, kind))
            shard.update(qdrant.UpdateOperation.upsert_points(points))
    shard.optimize()
    shard.close()
    # Like Engram's command line, reading the files does not count.
    print(time.process_time() - preparing)


def serve(directory: Path) -> None:
    shard = qdrant.EdgeShard.load(str(directory))
    for line in sys.stdin:
        effort, vectors = json.loads(line)
        answers = []
        for vector in vectors:
            began = time.perf_counter()
            request = qdrant.QueryRequest(
                limit=10,
                query=qdrant.Query.Nearest(vector),
                params=qdrant.SearchParams(hnsw_ef=effort),
                with_payload=False,
            )
            rows = [int(point.id) for point in shard.query(request)]
            answers.append((rows, time.perf_counter() - began))
        print(json.dumps(answers), flush=True)
    shard.close()


if __name__ == "__main__":
    paths = [Path(argument) for argument in sys.argv[2:]]
    if sys.argv[1] == "load":
        load(*paths)
    else:
        serve(*paths)
