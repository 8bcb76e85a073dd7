"""The built-in model beside Python's onnxruntime: the same passages on the same cores, in turns."""

import argparse
import json
import os
import random
import subprocess
import time
from contextlib import ExitStack
from pathlib import Path
from statistics import median

import numpy as np
import onnxruntime
from minilm import Reference, cached_model
from numpy.typing import NDArray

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


def processor_seconds(pid: int) -> float:
    """User and system time of all threads of a process, on Linux."""
    fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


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
    clock = time.process_time if options.one_core else time.perf_counter
    texts, names = passages(options.texts * options.rounds), options.embedders
    first = {it: median(first_query_seconds(options.program, it) for _ in range(5)) for it in names}
    reference = Reference(cached_model())
    ours: dict[str, list[float]] = {name: [] for name in names}
    theirs: dict[int, list[float]] = {batch: [] for batch in BATCHES}
    cosines: dict[str, list[float]] = {name: [] for name in names}
    with ExitStack() as stack:
        engrams = {name: stack.enter_context(start(options.program, name)) for name in names}
        for engram in engrams.values():
            embed(engram, texts[:8])
        reference.embed(texts[:8], 8)
        for turn in range(options.rounds):
            part = texts[turn :: options.rounds]
            for batch, rates in theirs.items():
                begun = clock()
                expected = reference.embed(part, batch)
                rates.append(len(part) / (clock() - begun))
            # onnxruntime's threads spin for a while after a run.
            time.sleep(0.5)
            for name, engram in engrams.items():
                begun = processor_seconds(engram.pid)
                seconds, vectors = embed(engram, part)
                if options.one_core:
                    seconds = processor_seconds(engram.pid) - begun
                ours[name].append(len(part) / seconds)
                cosines[name] += (vectors.astype(np.float64) * expected).sum(axis=1).tolist()
        query = {it: median(embed(engrams[it], [QUERY])[0] for _ in range(21)) for it in names}

    tokens = sum(map(len, reference.tokenize(texts))) / len(texts)
    print(f"{len(texts)} passages of {tokens:.0f} tokens, {len(os.sched_getaffinity(0))} cores")
    for batch, rates in theirs.items():
        print(f"onnxruntime {onnxruntime.__version__}, batch {batch}: {median(rates):.1f} texts/s")
    for name, rates in ours.items():
        ratios = [rate / max(peer) for rate, *peer in zip(rates, *theirs.values(), strict=True)]
        print(f"Engram, {name}: {median(rates):.1f} texts/s")
        print("  over onnxruntime's best, by round:", ", ".join(f"{it:.2f}" for it in ratios))
        print(f"  cosine: least {min(cosines[name]):.7f}, median {median(cosines[name]):.7f}")
        print(f"  one query: {query[name] * 1e3:.1f} ms; with loading: {first[name] * 1e3:.0f} ms")


if __name__ == "__main__":
    main()
