"""Usage: stand_in.py SAMPLE DIRECTORY

Writes a stand-in for `wordnet/`: linked copies of the demo's sample, the same on every run.
"""

import json
import shutil
import sys
from collections.abc import Iterable
from pathlib import Path
from typing import Any

import numpy as np
from numpy.typing import NDArray

COPIES = 10
QUERIES = 1_000
NEAREST = 10
# One association in so many leads to the next copy.
CROSSING = 10


def read(path: Path) -> list[dict[str, Any]]:
    return [json.loads(line) for line in path.read_bytes().splitlines()]


def write(path: Path, rows: Iterable[dict[str, Any]]) -> None:
    path.write_text("".join(json.dumps(row) + "\n" for row in rows))


def normalised(vectors: NDArray[Any]) -> NDArray[np.float32]:
    wide = vectors.astype(np.float32)
    return np.asarray(wide / np.linalg.norm(wide, axis=1, keepdims=True), dtype=np.float32)


def copied(id: str, copy: int) -> str:
    return f"{id}.{copy}" if copy % COPIES else id


def main(sample: Path, out: Path) -> None:
    synsets, relations = read(sample / "memories.jsonl"), read(sample / "edges.jsonl")
    memories = [it | {"id": copied(it["id"], copy)} for copy in range(COPIES) for it in synsets]
    edges = (
        it | {"from": copied(it["from"], copy), "to": copied(it["to"], copy + (at % CROSSING == 0))}
        for copy in range(COPIES)
        for at, it in enumerate(relations)
    )
    write(out / "memories.jsonl", memories)
    write(out / "edges.jsonl", edges)

    # Each copy of a vector, and each query, is mixed with a random other vector.
    real, random = np.load(sample / "embeddings.f16.npy"), np.random.default_rng(1)
    mixed = [normalised(real + 0.7 * random.permutation(real)).astype("<f2") for _ in range(COPIES)]
    asked = random.choice(len(real), QUERIES, replace=False)
    vectors, queries = np.concatenate([real, *mixed[1:]]), mixed[0][asked]
    np.save(out / "embeddings.f16.npy", vectors)
    np.save(out / "queries.f16.npy", queries)

    def answer(row: int, cosines: NDArray[np.float32]) -> dict[str, Any]:
        best = np.argpartition(-cosines, NEAREST)[:NEAREST]
        best = best[np.argsort(-cosines[best])]
        ids = [memories[it]["id"] for it in best]
        return {
            "content": synsets[row]["content"],
            "nearest": ids,
            "cosine": cosines[best].tolist(),
        }

    write(out / "queries.jsonl", map(answer, asked, normalised(queries) @ normalised(vectors).T))
    shutil.copy(sample / "LICENSE", out)


if __name__ == "__main__":
    main(*map(Path, sys.argv[1:]))
