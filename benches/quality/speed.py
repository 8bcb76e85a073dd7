"""Latency of search beside a plain recall and in a conversation, and the cost of adding a directory again."""

import argparse
import json
import math
import time
import uuid
from functools import partial
from pathlib import Path
from typing import Any

import numpy as np
from conversations import SETS, long_conversation, questions
from corpora import MULTI_HOP, data_directory, read
from node import MODES, Node, running
from passages import passages, provider, real_passages
from runner import timing
from runner.report import print_header, print_row
from runner.timing import Timer, milliseconds

LIMIT = 10
QUERIES_PER_TURN = 20
# Fewer unlinked vectors than this make no further window of the index.
WINDOW = 256
TURNS = 10_000
FILES = 400
PASSAGES_PER_FILE = 5
CHANGED_FILES = FILES // 20
TIMES = ("p50, ms", "p99, ms", "Processor ms")

Call = tuple[str, bytes]


def times(timer: Timer) -> list[str]:
    return milliseconds(timer.wall, timer.p99, timer.processor)


def load(node: Node, size: int) -> None:
    space = f"passages-{size}"
    node.add(space, passages(size), "--embedder=mixed")
    wait_for_index(node, space)


def wait_for_index(node: Node, space: str) -> None:
    describe = ("space", "describe", space)
    while node.run(*describe)["partitions"][0]["replicas"][0]["index_tail"] >= WINDOW:
        time.sleep(0.5)


def calls(size: int, kind: str) -> list[Call]:
    """The multi-hop questions, each with one of WordNet's held-out vectors."""
    texts = [query["text"] for collection in MULTI_HOP for query in read(collection, "queries")]
    vectors = np.load(data_directory() / "wordnet" / "queries.f16.npy").astype(float).round(5)

    def call(text: str, vector: list[float]) -> Call:
        request: dict[str, Any] = {"space": f"passages-{size}", "limit": LIMIT}
        if kind == "recall":
            request |= {"vector": {"components": vector}}
        else:
            request |= {"query": text, "vector": vector, "mode": kind}
        method = "Memories/Recall" if kind == "recall" else "Text/Search"
        return method, json.dumps(request).encode()

    return list(map(call, texts, vectors.tolist()))


def ask(node: Node, timer: Timer, turn: list[Call]) -> None:
    for answer in timer.run(partial(node.post, *call) for call in turn):
        if not json.loads(answer)["hits"]:
            raise RuntimeError(f"{turn[0][0]} found nothing")


def latency(node: Node, sizes: list[int]) -> None:
    for size in sizes:
        load(node, size)
    kinds = ("recall", *MODES)
    cases = {(size, kind): calls(size, kind) for size in sizes for kind in kinds}
    timers = {case: Timer(node.clock) for case in cases}
    # The cases take turns, and each starts elsewhere, so that none finds the processor's caches
    # warm from another's run of the same question. The first pass is not counted.
    count = len(cases[sizes[0], "recall"])
    rounds = math.ceil(count / QUERIES_PER_TURN)
    for number, (place, case) in timing.turns(enumerate(cases), 2 * rounds):
        if number == rounds:
            timers[case].reset()
        first = number * QUERIES_PER_TURN + place * count // len(cases)
        turn = [cases[case][at % count] for at in range(first, first + QUERIES_PER_TURN)]
        ask(node, timers[case], turn)

    print_header("Search speed", "Passages", "Mode", *TIMES, "p50 over recall's")
    for (size, kind), it in timers.items():
        print_row(f"{size:,}", kind, *times(it), f"{it.wall / timers[size, 'recall'].wall:.2f}")


def conversation(node: Node) -> None:
    """One long conversation, and as many passages."""
    node.add_messages("turns", long_conversation(TURNS), "--embedder=mixed")
    node.add(f"passages-{TURNS}", passages(TURNS), "--embedder=mixed")
    for space in ("turns", f"passages-{TURNS}"):
        wait_for_index(node, space)
    asked = [json.loads(body) for _, body in calls(TURNS, "graph")]
    texts = [query["text"] for name in SETS for query in questions(name)]
    count = min(len(asked), len(texts))
    cases = {
        "passages": asked,
        "turns": [it | {"space": "turns"} for it in asked],
        "turns, own questions": [
            asked[at] | {"space": "turns", "query": texts[at]} for at in range(count)
        ],
    }
    timers = {case: Timer(node.clock) for case in cases}
    for number, case in timing.turns(cases, 2 * count):
        if number == count:
            timers[case].reset()
        ask(node, timers[case], [("Text/Search", json.dumps(cases[case][number % count]).encode())])
    print_header("Search in a conversation", "Space", *TIMES, "p50 over the passages'")
    for case, timer in timers.items():
        print_row(case, *times(timer), f"{timer.wall / timers['passages'].wall:.2f}")

    print_header("Appending a turn", "Turns in the session", *TIMES)
    appended = {size: Timer(node.clock) for size in (10, TURNS)}
    for size in appended:
        turns = [{"text": f"turn {at} of {size}"} for at in range(size)]
        node.add_messages(f"session-{size}", turns, "--embedder=none", "--session=s")
    request = {"session": "s", "append": True, "messages": [{"text": "yes"}]}
    for _, size in timing.turns(appended, 200):
        body = json.dumps(request | {"space": f"session-{size}"}).encode()
        appended[size].call(partial(node.post, "Conversations/AddMessages", body))
    for size, timer in appended.items():
        print_row(size, *times(timer))


def write_file(directory: Path, number: int, records: list[dict[str, Any]]) -> None:
    # The mark keeps an earlier run's vectors from answering.
    mark = uuid.uuid4().hex[:8]
    sections = (f"## {record['title']}\n\n{record['text']}\n" for record in records)
    (directory / f"{number}.md").write_text(f"# Notes {mark}\n\n" + "\n".join(sections))


def adding_again(node: Node) -> None:
    """With the built-in model. A changed file gets entirely new text."""
    directory = node.scratch / "files"
    directory.mkdir(exist_ok=True)
    real = real_passages()
    texts = [real[at : at + PASSAGES_PER_FILE] for at in range(0, len(real), PASSAGES_PER_FILE)]
    node.add("warm-up", real[:1])
    node.search("warm-up", "loads the model", "vector", 1)

    def add(step: str, space: str) -> None:
        timer = Timer(node.clock)
        added = timer.call(partial(node.run, "add", space, directory))
        counts = (str(added[key]) for key in ("chunks_written", "embedded", "cache_hits"))
        print_row(step, f"{timer.wall:.2f}", f"{timer.processor:.2f}", *counts)

    columns = ("seconds", "processor seconds", "chunks written", "embedded", "cache hits")
    print_header("Adding again", f"{FILES} files", *columns)
    for number in range(FILES):
        write_file(directory, number, texts[number])
    add("first time", "files")
    for number in range(CHANGED_FILES):
        write_file(directory, number * FILES // CHANGED_FILES, texts[FILES + number])
    add(f"after {CHANGED_FILES} changed", "files")
    add("to a second space", "files-again")
    for space in ("files", "files-again"):
        node.run("space", "drop", space, "--yes")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binaries", type=Path, help="directory with engram")
    parser.add_argument("--keep", type=Path, help="directory that keeps the spaces for another run")
    parser.add_argument("--sizes", nargs="+", type=int, default=[10_000, 100_000])
    parser.add_argument("--only", choices=("latency", "conversation", "add"))
    options = parser.parse_args()
    with provider() as url:
        config = f'[embedders.mixed]\nurl = "{url}"\nmodel = "mixed"\n'
        with running(options.binaries / "engram", options.keep, config) as node:
            if options.only in (None, "latency"):
                latency(node, options.sizes)
            if options.only in (None, "conversation"):
                conversation(node)
            if options.only in (None, "add"):
                adding_again(node)


if __name__ == "__main__":
    main()
