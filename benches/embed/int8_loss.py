"""What int8 costs in retrieval: exact cosine search with Engram's vectors and with fp32 vectors."""

import argparse
import json
import os
import random
from pathlib import Path
from typing import Any

import numpy as np
from minilm import Reference, cached_model
from numpy.typing import NDArray
from runner.report import print_header, print_row
from throughput import INT8, embed, start

SETS = ("hotpotqa", "musique", "2wiki", "scifact")
MEASURES = ("recall@5", "nDCG@10")


def rows(path: Path) -> list[dict[str, Any]]:
    with path.open(encoding="utf-8") as lines:
        return [json.loads(line) for line in lines]


def sample(folder: Path, questions: int, size: int) -> tuple[list[str], list[str], list[list[int]]]:
    """Questions, passages, and the places of each question's evidence among the passages.

    The passages are the evidence, and then those that share the rarest words with a question:
    random ones would be too easy to tell from the evidence.
    """
    corpus = {row["id"]: f"{row['title']}\n{row['text']}" for row in rows(folder / "corpus.jsonl")}
    asked = rows(folder / "queries.jsonl")
    asked = random.Random(1).sample(asked, min(questions, len(asked)))
    holders: dict[str, list[int]] = {}
    for place, text in enumerate(corpus.values()):
        for word in words(text):
            holders.setdefault(word, []).append(place)
    overlap = np.zeros((len(asked), len(corpus)))
    for scores, question in zip(overlap, asked, strict=True):
        for word in sorted(words(question["text"]) & holders.keys()):
            scores[holders[word]] += np.log(len(corpus) / len(holders[word]))
    ids = list(corpus)
    evidence = dict.fromkeys(key for question in asked for key in question["gold"])
    rivals = (ids[place] for place in np.argsort(-overlap, axis=1, kind="stable").T.ravel())
    kept = list(evidence | dict.fromkeys(rivals))[: max(size, len(evidence))]
    gold = [[kept.index(key) for key in question["gold"]] for question in asked]
    return [question["text"] for question in asked], [corpus[key] for key in kept], gold


def words(text: str) -> set[str]:
    return {word.strip(".,;:?!()\"'") for word in text.lower().split()}


def measure(vectors: NDArray[np.float32], gold: list[list[int]]) -> NDArray[np.float64]:
    """MEASURES in points, for each question. The vectors of the questions come first."""
    ranked = np.argsort(-vectors[: len(gold)] @ vectors[len(gold) :].T, axis=1)[:, :10]
    gains = 1 / np.log2(np.arange(10) + 2)
    found = [(np.isin(top, own), len(own)) for top, own in zip(ranked, gold, strict=True)]
    shares = [[hit[:5].sum() / n, gains @ hit / gains[:n].sum()] for hit, n in found]
    return np.asarray(100 * np.array(shares), dtype=np.float64)


def report(name: str, pairs: NDArray[np.float64]) -> None:
    before, after = pairs
    margins = 1.96 * (after - before).std(axis=0, ddof=1) / np.sqrt(len(before))
    columns = zip(before.mean(axis=0), after.mean(axis=0), margins, strict=True)
    shown = (f"{a:.2f} -> {b:.2f} ({b - a:+.2f} ± {error:.2f})" for a, b, error in columns)
    print_row(name, *shown)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", type=Path, help="the example embed_texts")
    parser.add_argument("--questions", type=int, default=100, help="of each set")
    parser.add_argument("--passages", type=int, default=400, help="of each set")
    options = parser.parse_args()
    results = []
    with start(options.program, INT8) as engram:
        embed(engram, ["This downloads the model."])
        reference = Reference(cached_model())
        print_header("Loss with int8", "Set", *MEASURES)
        for name in SETS:
            folder = Path(os.environ["ENGRAM_DATA"], "retrieval", name)
            questions, passages, gold = sample(folder, options.questions, options.passages)
            texts = questions + passages
            sides = (reference.embed(texts, 1), embed(engram, texts)[1])
            results.append(np.array([measure(vectors, gold) for vectors in sides]))
            report(f"{name}, {len(questions)} questions, {len(passages)} passages", results[-1])
    report("all, fp32 -> int8 (difference, 95 % interval)", np.concatenate(results, axis=1))


if __name__ == "__main__":
    main()
