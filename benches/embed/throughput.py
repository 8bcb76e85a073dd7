"""The built-in model beside Python's onnxruntime: the same passages on the same cores, in turns."""

import argparse
import json
import os
import random
import subprocess
import time
from collections import defaultdict
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from statistics import median

import numpy as np
import onnxruntime
from minilm import Reference, cached_model
from numpy.typing import NDArray
from runner.report import print_header, print_row
from runner.timing import Timer, milliseconds, processor_seconds, turns

# onnxruntime is measured with each of these, and its best counts.
BATCHES = (1, 4, 32)
INT8 = "builtin:int8"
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


def start(program: Path, embedder: str) -> subprocess.Popen[str]:
    pipe = subprocess.PIPE
    return subprocess.Popen([program, embedder], stdin=pipe, stdout=pipe, text=True)


def first_query_seconds(program: Path, embedder: str) -> float:
    with start(program, embedder) as engram:
        return embed(engram, [QUERY])[0]


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", type=Path, help="the example embed_texts")
    parser.add_argument("--texts", type=int, default=128, help="passages in each round")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--embedders", nargs="+", default=[INT8, "builtin"])
    parser.add_argument(
        "--one-core", action="store_true", help="compare processor time, for a busy machine"
    )
    return parser.parse_args()


def main() -> None:
    options = parse_options()
    if options.one_core:
        os.sched_setaffinity(0, {max(os.sched_getaffinity(0))})
    texts, names = passages(options.texts * options.rounds), options.embedders
    first = {it: median(first_query_seconds(options.program, it) for _ in range(5)) for it in names}
    reference = Reference(cached_model())
    theirs = {batch: Timer() for batch in BATCHES}
    vectors: dict[str | int, list[NDArray[np.float32]]] = defaultdict(list)
    with ExitStack() as stack:
        engrams = {name: stack.enter_context(start(options.program, name)) for name in names}
        for engram in engrams.values():
            embed(engram, texts[:8])
        reference.embed(texts[:8], 8)
        ours = {name: Timer(partial(processor_seconds, it.pid)) for name, it in engrams.items()}
        for number, side in turns([*theirs, *ours], options.rounds):
            part = texts[number :: options.rounds]
            if side in theirs:
                found = theirs[side].call(partial(reference.embed, part, side))
                # onnxruntime's threads spin for a while after a run.
                time.sleep(0.5)
            else:
                with ours[side].turn() as walls:
                    seconds, found = embed(engrams[side], part)
                    walls.append(seconds)
            vectors[side].append(found)
        query = {it: median(embed(engrams[it], [QUERY])[0] for _ in range(21)) for it in names}

    tokens = sum(map(len, reference.tokenize(texts))) / len(texts)
    print(f"{len(texts)} passages of {tokens:.0f} tokens, {len(os.sched_getaffinity(0))} cores")

    def rates(timer: Timer) -> list[str]:
        return [f"{options.texts / it:.1f}" for it in (timer.wall, timer.processor)]

    def by_round(timer: Timer) -> list[float]:
        return timer.processors if options.one_core else timer.walls

    best = np.min([by_round(it) for it in theirs.values()], axis=0)
    expected = np.concatenate(vectors[BATCHES[-1]]).astype(np.float64)
    columns = ["Passages/s", "Per processor second", "Times onnxruntime, by round"]
    columns += ["Cosine: least, median", "One query, ms", "With loading, ms"]
    print_header("Embedding", "", *columns)
    for name, timer in ours.items():
        ratios = ", ".join(f"{it:.2f}" for it in best / by_round(timer))
        cosines = (np.concatenate(vectors[name]) * expected).sum(axis=1)
        agreement = f"{min(cosines):.7f}, {median(cosines):.7f}"
        print_row(name, *rates(timer), ratios, agreement, *milliseconds(query[name], first[name]))
    for batch, timer in theirs.items():
        print_row(f"onnxruntime {onnxruntime.__version__}, batch {batch}", *rates(timer))


if __name__ == "__main__":
    main()
