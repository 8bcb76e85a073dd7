"""Retrieval quality of every search mode, and agreement of BM25 scores with the bm25s package."""

import argparse
import math
from pathlib import Path
from statistics import fmean
from typing import Any

from bm25_agreement import compare
from conversations import SETS, report_recall, report_relevance
from corpora import MULTI_HOP, read, with_triples
from node import MODES, Node, running
from runner.report import print_header, print_row

COLLECTIONS = (*MULTI_HOP, "scifact")
LIMIT = 10


def recall_at_5(found: list[str], gold: set[str]) -> float:
    return len(gold.intersection(found[:5])) / len(gold)


def ndcg_at_10(found: list[str], gold: set[str]) -> float:
    gains = [1 / math.log2(rank + 2) for rank in range(10)]
    gained = sum(gain for gain, id in zip(gains, found, strict=False) if id in gold)
    return gained / sum(gains[: len(gold)])


def report(node: Node, space: str, collection: str, records: list[dict[str, Any]]) -> None:
    node.add(space, records)
    is_multi_hop = collection in MULTI_HOP
    measure = recall_at_5 if is_multi_hop else ndcg_at_10
    queries = read(collection, "queries")

    def score(query: dict[str, Any], mode: str) -> float:
        hits = node.search(space, query["text"], mode, LIMIT)
        return 100 * measure([hit["id"] for hit in hits], set(query["gold"]))

    scores = {mode: [score(query, mode) for query in queries] for mode in MODES}
    gains = [ours - base for ours, base in zip(scores["graph"], scores["vector"], strict=True)]
    print_row(
        space,
        "recall@5" if is_multi_hop else "nDCG@10",
        *(f"{fmean(scores[mode]):.1f}" for mode in MODES),
        f"{fmean(gains):+.1f}",
        # The defaults were chosen on the first, third, fifth... question.
        f"{fmean(gains[1::2]):+.1f}",
    )


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binaries", type=Path, help="directory with engram and analyse")
    parser.add_argument("--keep", type=Path, help="directory that keeps the spaces for another run")
    parser.add_argument("--collections", nargs="+", choices=COLLECTIONS, default=COLLECTIONS)
    options = parser.parse_args()
    with running(options.binaries / "engram", options.keep) as node:
        print_header(
            "Retrieval quality",
            "collection",
            "measure, %",
            *MODES,
            "graph - vector",
            "same, held-out half",
        )
        for collection in options.collections:
            report(node, collection, collection, read(collection, "corpus"))
            if collection == "musique":
                report(node, "musique-triples", collection, with_triples(collection))
        compare(node, options.binaries / "analyse", options.collections[0])
        report_recall(node)
        report_relevance(node, [*SETS, *options.collections], [*SETS, "hotpotqa", "scifact"])


if __name__ == "__main__":
    main()
