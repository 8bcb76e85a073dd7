"""Compares keyword scores with those of the bm25s package on the same tokens."""

import json
import re
import subprocess
from pathlib import Path

import bm25s
import numpy as np
from corpora import read
from node import Node

SPACE = "bm25"
LIMIT = 10
# Longer passages could be chunked, and their statistics would then differ.
CHARACTERS_MAX = 500
TOLERANCE = 1e-5
# Words with punctuation, single letters and other languages add terms that plain BM25 lacks.
PLAIN_QUESTION = re.compile(r"(?=.*\bthe\b)([A-Za-z0-9]{2,} )+[A-Za-z0-9]{2,}\??")


def analyse(program: Path, texts: list[str]) -> list[list[str]]:
    lines = "".join(json.dumps(text) + "\n" for text in texts)
    done = subprocess.run([program], input=lines.encode(), stdout=subprocess.PIPE, check=True)
    return [json.loads(line) for line in done.stdout.splitlines()]


def compare(node: Node, program: Path, collection: str) -> None:
    records = [it for it in read(collection, "corpus") if len(it["text"]) <= CHARACTERS_MAX]
    node.add(SPACE, records)
    rows = {record["id"]: row for row, record in enumerate(records)}
    reference = bm25s.BM25(method="lucene", k1=1.2, b=0.75, dtype="float64")
    texts = [f"{record['title']}\n{record['text']}" for record in records]
    reference.index(analyse(program, texts), show_progress=False)

    queries = [query["text"] for query in read(collection, "queries")]
    queries = [query for query in queries if PLAIN_QUESTION.fullmatch(query)]
    differences: list[float] = []
    for query, tokens in zip(queries, analyse(program, queries), strict=True):
        expected = reference.get_scores(sorted(set(tokens)))
        best = np.sort(expected[expected > 0])[::-1][:LIMIT]
        # Each hit has its own score, and no better passage is missing.
        for hit, at_rank in zip(node.search(SPACE, query, "keyword", LIMIT), best, strict=True):
            own = expected[rows[hit["id"]]]
            differences.append(max(abs(hit["score"] / wanted - 1) for wanted in (own, at_rank)))
    print(
        f"\nBM25 beside bm25s {bm25s.__version__}, {len(records)} passages of {collection}:"
        f" {len(differences)} scores differ by at most {max(differences):.1e} (relative)"
    )
    if max(differences) > TOLERANCE:
        raise SystemExit(f"the scores differ by more than {TOLERANCE}")
