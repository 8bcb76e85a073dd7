"""The built-in model beside Python's onnxruntime: the same passages on the same cores, in turns."""

import argparse
import json
import os
import random
import subprocess
import time
from pathlib import Path
from statistics import median

import numpy as np
import onnxruntime
from minilm import Reference, cached_model
from numpy.typing import NDArray

# onnxruntime is measured with each of these, and its best counts.
BATCHES = (1, 4, 32)
QUERY = "Who approved the harbour budget?"


def passages(count: int) -> list[str]:
    texts = []
    for corpus in sorted(Path(os.environ["ENGRAM_DATA"]).glob("retrieval/*/corpus.jsonl")):
        with corpus.open(encoding="utf-8") as lines:
            texts += [f"{row['title']}\n{row['text']}" for row in map(json.loads, lines)]
    return random.Random(1).sample(texts, count)


def embed(engram: subprocess.Popen[str], texts: list[str]) -> tuple[float, NDArray[np.float32]]:
    """Seconds and vectors."""
    assert engram.stdin and engram.stdout
    print(json.dumps(texts), file=engram.stdin, flush=True)
    seconds, vectors = json.loads(engram.stdout.readline())
    return seconds, np.array(vectors, dtype=np.float32)


def start(program: Path) -> subprocess.Popen[str]:
    return subprocess.Popen([program], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)


def first_query_seconds(program: Path) -> float:
    with start(program) as engram:
        return embed(engram, [QUERY])[0]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", type=Path, help="the example embed_texts")
    parser.add_argument("--texts", type=int, default=128, help="passages in each round")
    parser.add_argument("--rounds", type=int, default=3)
    options = parser.parse_args()
    texts = passages(options.texts * options.rounds)
    first = median(first_query_seconds(options.program) for _ in range(5))
    reference = Reference(cached_model())
    ours: list[float] = []
    theirs: dict[int, list[float]] = {batch: [] for batch in BATCHES}
    cosine = 1.0
    with start(options.program) as engram:
        embed(engram, texts[:8])
        reference.embed(texts[:8], 8)
        for turn in range(options.rounds):
            part = texts[turn :: options.rounds]
            # onnxruntime's threads spin for a while after a run.
            time.sleep(0.5)
            seconds, vectors = embed(engram, part)
            ours.append(len(part) / seconds)
            for batch, rates in theirs.items():
                begun = time.perf_counter()
                expected = reference.embed(part, batch)
                rates.append(len(part) / (time.perf_counter() - begun))
                cosine = min(cosine, (vectors.astype(np.float64) * expected).sum(axis=1).min())
        time.sleep(0.5)
        query = median(embed(engram, [QUERY])[0] for _ in range(21))

    tokens = sum(map(len, reference.tokenize(texts))) / len(texts)
    print(f"{len(texts)} passages of {tokens:.0f} tokens, {len(os.sched_getaffinity(0))} cores")
    print(f"Engram: {median(ours):.1f} texts/s")
    for batch, rates in theirs.items():
        print(f"onnxruntime {onnxruntime.__version__}, batch {batch}: {median(rates):.1f} texts/s")
    ratios = [rate / max(peer) for rate, *peer in zip(ours, *theirs.values(), strict=True)]
    print("Engram / onnxruntime's best, by round:", ", ".join(f"{it:.2f}" for it in ratios))
    print(f"least cosine: {cosine:.7f}")
    print(f"one query: {query * 1e3:.1f} ms; in a new process, with loading: {first * 1e3:.0f} ms")


if __name__ == "__main__":
    main()
