"""Recall and spreads on WordNet, and search in generated passages and in conversations."""

import json
import random
import statistics
import tempfile
import time
from collections.abc import Callable, Hashable, Iterator, Sequence
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from typing import Any

import numpy as np
from conversations import SETS, long_conversation, questions
from corpora import MULTI_HOP, read
from live_graph.engine import BUSY_SECONDS_MAX, await_idle
from passages import passages, provider
from query.cluster import Cluster
from runner.needs import WORDNET

from .comparison import SPACE, Comparison, create_space, server_seconds

# Two vector indexes of the same data may miss different neighbours.
APPROXIMATE_EQUAL_MIN = 0.95
# Fewer unlinked vectors than this make no further window of the index.
WINDOW = 256
CALLS_PER_TURN = 40
FILTERS = {
    "Recall": None,
    "Recall, a third passes": {"pos": "v"},
    "Recall, 1.4 % pass": {"$label": "verb.body"},
}
MODES = ("keyword", "fused", "graph")
TURNS = 10_000
# Of a turn between people.
TURN_CHARACTERS = 200
# The calls in a turn, and their options.
SPREADS: dict[str, tuple[int, dict[str, Any]]] = {
    "Small spread": (CALLS_PER_TURN, {"hops": 3}),
    "Large spread": (4, {"hops": 10, "decay": 0.9, "normalization": "none"}),
}


def compare(
    comparison: Comparison,
    both: Sequence[Cluster],
    name: str,
    call: Callable[[Any, int], set[Hashable]],
    equal_min: float,
    per_turn: int = CALLS_PER_TURN,
) -> None:
    timers, answers = comparison.measure(both, call, per_turn)
    pairs = [it for it in zip(*answers, strict=True) if any(it)]
    shares = [len(ours & theirs) / max(len(ours), len(theirs)) for ours, theirs in pairs]
    comparison.show(name, timers, statistics.mean(shares or [0]), equal_min)


def settle(cluster: Cluster) -> None:
    describe = partial(cluster.run, "space", "describe", SPACE)
    deadline = time.monotonic() + BUSY_SECONDS_MAX
    while describe()["partitions"][0]["replicas"][0]["index_tail"] >= WINDOW:
        if time.monotonic() > deadline:
            raise RuntimeError(f"a vector index is unfinished after {BUSY_SECONDS_MAX} s")
        time.sleep(0.5)
    await_idle(partial(server_seconds, cluster))


def import_wordnet(cluster: Cluster, *options: str) -> None:
    files = (f"--{it}={WORDNET.path / it}.jsonl" for it in ("memories", "edges"))
    cluster.run("import", SPACE, *files, f"--report={cluster.scratch / 'rejected.jsonl'}", *options)


def query_vectors() -> Any:
    return np.load(WORDNET.path / "queries.f16.npy").astype(np.float32)


def recall(comparison: Comparison) -> None:
    vectors = query_vectors()

    def load(cluster: Cluster) -> None:
        import_wordnet(cluster, "--create", f"--embeddings={WORDNET.path / 'embeddings.f16.npy'}")
        settle(cluster)

    def call(filter: object, space: Any, number: int) -> set[Hashable]:
        hits = space.recall(vectors[number % len(vectors)], filter=filter)
        return {(it.id, it.memory.content) for it in hits}

    with comparison.clusters(1, load) as both:
        for name, filter in FILTERS.items():
            compare(comparison, both, name, partial(call, filter), APPROXIMATE_EQUAL_MIN)


@contextmanager
def added(
    comparison: Comparison, records: list[dict[str, Any]], *options: str
) -> Iterator[list[Cluster]]:
    """One node of each binary, with the records and their generated vectors."""
    with tempfile.TemporaryDirectory() as scratch, provider() as url:
        config, file = Path(scratch, "engram.toml"), Path(scratch, "records.jsonl")
        config.write_text(f'[embedders.mixed]\nurl = "{url}"\nmodel = "mixed"\n')
        file.write_text("".join(json.dumps(it) + "\n" for it in records))

        def load(cluster: Cluster) -> None:
            cluster.run("add", SPACE, *options, str(file), "--embedder=mixed")
            # The first search starts the build of the graph's arrays.
            cluster.database.space(SPACE).search(records[0]["text"], vector=query_vectors()[0])
            settle(cluster)

        with comparison.clusters(1, load, f"--config={config}") as both:
            yield both


def search(comparison: Comparison, size: int) -> None:
    vectors, texts = (
        query_vectors(),
        [it["text"] for name in MULTI_HOP for it in read(name, "queries")],
    )

    def call(mode: str, space: Any, number: int) -> set[Hashable]:
        text, vector = texts[number % len(texts)], vectors[number % len(vectors)]
        hits = space.search(text, mode=mode, vector=vector)
        return {(it.id, it.memory.content, it.score if mode == "keyword" else 0) for it in hits}

    with added(comparison, passages(size)) as both:
        for mode in MODES:
            equal_min = 1 if mode == "keyword" else APPROXIMATE_EQUAL_MIN
            compare(comparison, both, f"Search, {mode}", partial(call, mode), equal_min)


def conversation(comparison: Comparison) -> None:
    """Releases rank turns differently, so any answers pass."""
    vectors, turns = query_vectors(), long_conversation(TURNS)

    def call(texts: list[str], space: Any, number: int) -> set[Hashable]:
        hits = space.search(texts[number % len(texts)], vector=vectors[number % len(vectors)])
        return {it.id for it in hits}

    def by_person(turn: dict[str, Any]) -> dict[str, Any]:
        speaker = "Ann" if turn["role"] == "user" else "Bob"
        kept = {key: turn[key] for key in ("id", "session", "time")}
        return kept | {"speaker": speaker, "text": turn["text"][:TURN_CHARACTERS]}

    for chat, records in (("with an assistant", turns), ("of people", list(map(by_person, turns)))):
        with added(comparison, records, "--messages") as both:
            for name in SETS:
                asked = partial(call, [it["text"] for it in questions(name)])
                compare(comparison, both, f"Search, chat {chat}, questions of {name}", asked, 0)


def spread(comparison: Comparison, nodes: int) -> None:
    """Each node has the only replica of one partition."""
    lines = (WORDNET.path / "edges.jsonl").read_bytes().splitlines()
    seeds = [json.loads(it)["from"] for it in random.Random(1).choices(lines, k=10_000)]

    def call(options: dict[str, Any], space: Any, number: int) -> set[Hashable]:
        found = space.spread([seeds[number % len(seeds)]], limit=20, **options)
        return {(it.id, it.activation, found.total) for it in found.activated}

    def load(cluster: Cluster) -> None:
        create_space(cluster, f"--partitions={nodes}", "--replicas=1")
        import_wordnet(cluster)
        # The first spread in a partition starts the build of its arrays.
        cluster.database.space(SPACE).spread(set(seeds[:50]))
        settle(cluster)

    with comparison.clusters(nodes, load) as both:
        for name, (per_turn, options) in SPREADS.items():
            title = f"{name}, {nodes} nodes" if nodes > 1 else name
            compare(comparison, both, title, partial(call, options), 1, per_turn)
