"""Recall and spreads on WordNet, and search in generated passages."""

import json
import random
import statistics
import tempfile
import time
from collections.abc import Callable, Hashable, Sequence
from functools import partial
from pathlib import Path
from typing import Any

import numpy as np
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


def search(comparison: Comparison, size: int) -> None:
    vectors, texts = (
        query_vectors(),
        [it["text"] for name in MULTI_HOP for it in read(name, "queries")],
    )

    def call(mode: str, space: Any, number: int) -> set[Hashable]:
        text, vector = texts[number % len(texts)], vectors[number % len(vectors)]
        hits = space.search(text, mode=mode, vector=vector)
        return {(it.id, it.memory.content, it.score if mode == "keyword" else 0) for it in hits}

    with tempfile.TemporaryDirectory() as scratch, provider() as url:
        config, file = Path(scratch, "engram.toml"), Path(scratch, "passages.jsonl")
        config.write_text(f'[embedders.mixed]\nurl = "{url}"\nmodel = "mixed"\n')
        file.write_text("".join(json.dumps(it) + "\n" for it in passages(size)))

        def load(cluster: Cluster) -> None:
            cluster.run("add", SPACE, str(file), "--embedder=mixed")
            # The first search starts the build of the graph's arrays.
            call("graph", cluster.database.space(SPACE), 0)
            settle(cluster)

        with comparison.clusters(1, load, f"--config={config}") as both:
            for mode in MODES:
                equal_min = 1 if mode == "keyword" else APPROXIMATE_EQUAL_MIN
                compare(comparison, both, f"Search, {mode}", partial(call, mode), equal_min)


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
