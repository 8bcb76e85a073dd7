"""The power-law graph in numpy arrays, for sizes at which lists of rows are too slow."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import numpy as np
from numpy.typing import NDArray
from query.workloads import Rows

from .power_law import EDGE_HEADER, ITEM_HEADER, SOURCE_EXPONENT, TARGET_EXPONENT, WORDS

EDGES_PER_NODE = {"LINKS": 8, "CITES": 2}
ROWS_PER_WRITE = 1 << 18

Numbers = NDArray[np.integer[Any]]
# A row of bytes for each text, in which zeros are padding.
Texts = NDArray[np.uint8]

SPELLED_WORDS: Texts = np.array(WORDS, dtype="S").view(np.uint8).reshape(len(WORDS), -1)


def digits(numbers: Numbers) -> Texts:
    powers = 10 ** np.arange(len(str(numbers.max())), dtype=np.int32)[::-1]
    leading = numbers[:, None] // powers
    return np.where((leading > 0) | (powers == 1), leading % 10 + ord("0"), 0).astype(np.uint8)


def write(
    path: Path, header: list[str], count: int, parts: Callable[[slice], Sequence[Texts | bytes]]
) -> None:
    with path.open("wb") as file:
        file.write("|".join(header).encode() + b"\n")
        for start in range(0, count, ROWS_PER_WRITE):
            size = min(ROWS_PER_WRITE, count - start)
            columns = [
                np.tile(np.frombuffer(it, np.uint8), (size, 1)) if isinstance(it, bytes) else it
                for it in (*parts(slice(start, start + size)), b"\n")
            ]
            file.write(np.hstack(columns).tobytes().replace(b"\0", b""))


@dataclass(frozen=True)
class Edges:
    sources: Numbers
    targets: Numbers
    strengths: Numbers
    reasons: Numbers

    def line(self, rows: slice) -> list[Texts | bytes]:
        numbers = (digits(it[rows]) for it in (self.sources, self.targets, self.strengths))
        return [*(part for it in numbers for part in (it, b"|")), SPELLED_WORDS[self.reasons[rows]]]


def draw_edges(count: int, ranked: Numbers, chance: np.random.Generator) -> Edges:
    """Exactly so many, in random order, without loops and parallel edges."""
    size, pairs = len(ranked), np.empty(0, np.int64)

    def ends(exponent: float, count: int) -> Numbers:
        ranks = chance.uniform(1, size ** (exponent + 1), count) ** (1 / (exponent + 1))
        return ranked[ranks.astype(np.int64) - 1]

    while (missing := count - len(pairs)) > 0:
        drawn = missing + count // 20
        sources, targets = ends(SOURCE_EXPONENT, drawn), ends(TARGET_EXPONENT, drawn)
        pairs = np.sort(np.append(pairs, (sources * size + targets)[sources != targets]))
        pairs = pairs[np.append(True, pairs[1:] != pairs[:-1])]
    chance.shuffle(pairs)
    sources, targets = (it.astype(np.int32) for it in np.divmod(pairs[:count], size))
    strengths, reasons = (chance.integers(0, it, count, np.int16) for it in (1000, len(WORDS)))
    return Edges(sources, targets, strengths, reasons)


def top(ids: Numbers, values: Numbers) -> Rows:
    return [[int(ids[at]), int(values[at])] for at in np.lexsort((ids, -values))[:10]]


def groups(keys: Numbers, values: Numbers, name: Callable[[int], str]) -> Rows:
    counts = enumerate(np.bincount(keys))
    return [[name(key), int(it), int(values[keys == key].max())] for key, it in counts if it]


class ArrayGraph:
    def __init__(self, size: int, seed: int) -> None:
        chance = np.random.default_rng(seed)
        self.ids: Numbers = np.arange(size, dtype=np.int32)
        self.kinds: Numbers = chance.exponential(5, size).astype(np.int32)
        self.scores: Numbers = chance.integers(0, 1_000_000, size, np.int32)
        self.words: Numbers = chance.integers(0, len(WORDS), (size, 6), np.int8)
        ranked = chance.permutation(size)
        self.edges = {
            type: draw_edges(it * size, ranked, chance) for type, it in EDGES_PER_NODE.items()
        }
        self.hub, self.ordinary = int(ranked[0]), int(ranked[size // 3])
        # No edge is drawn at the last rank. Writes link it to the hub, with a strength of -1.
        self.stranger, self.is_linked = int(ranked[-1]), False

    def item_line(self, rows: slice) -> list[Texts | bytes]:
        id, kind, score = (digits(it[rows]) for it in (self.ids, self.kinds, self.scores))
        summary = [part for it in self.words[rows].T for part in (b" ", SPELLED_WORDS[it])]
        return [id, b"|item-", id, b"|kind-", kind, b"|", score, b"|", *summary[1:]]

    def write(self, directory: Path) -> None:
        directory.mkdir()
        write(directory / "Item.csv", ITEM_HEADER, len(self.ids), self.item_line)
        for type, edges in self.edges.items():
            path = directory / f"Item_{type.lower()}_Item.csv"
            write(path, EDGE_HEADER, len(edges.sources), edges.line)

    def answer(self, read: str) -> Rows | None:
        """The rows of one of the power-law graph's reads, unless it follows several edges."""
        ids, kinds, scores, node = self.ids, self.kinds, self.scores, self.ordinary
        links, cites = self.edges["LINKS"], self.edges["CITES"]

        def count(passes: Any) -> Rows:
            return [[int(np.count_nonzero(passes))]]

        def at_hub() -> Numbers:
            loaded = links.sources[links.targets == self.hub]
            return np.append(loaded, self.stranger) if self.is_linked else loaded

        def has_phrase() -> Any:
            first, second = (self.words == WORDS.index(it) for it in ("cedar", "jade"))
            return (first[:, :-1] & second[:, 1:]).any(axis=1)

        def cited_by_kind() -> Rows:
            citing = kinds[cites.sources[scores[cites.sources] < 10000]]
            present = np.unique(kinds[scores < 10000])
            return [[f"kind-{it}", int((citing == it).sum())] for it in present]

        answers: dict[str, Callable[[], Rows]] = {
            "node-by-key": lambda: [[f"item-{node}", int(scores[node])]],
            "node-by-property": lambda: [[node, int(scores[node])]],
            "node-range": lambda: [[int(it)] for it in ids[(scores >= 5000) & (scores < 6000)]],
            "top-nodes": lambda: top(ids, scores),
            "group-nodes": lambda: groups(kinds, scores, "kind-{}".format),
            "distinct-values": lambda: count(np.bincount(scores)),
            "text-scan": lambda: count(has_phrase()),
            "count-edges": lambda: [[len(links.sources) + self.is_linked]],
            "filter-edges": lambda: count(links.strengths > 700),
            "group-edges": lambda: groups(cites.reasons, cites.strengths, lambda it: WORDS[it]),
            "neighbours": lambda: [
                [f"item-{links.sources[at] + links.targets[at] - node}", int(links.strengths[at])]
                for at in np.flatnonzero((links.sources == node) | (links.targets == node))
            ],
            "hub-degree": lambda: [[len(at_hub())]],
            "hub-top-10": lambda: top(at_hub(), scores[at_hub()]),
            "top-degrees": lambda: top(ids, np.bincount(cites.targets, minlength=len(ids))),
            "compare-ends": lambda: count(kinds[cites.sources] == kinds[cites.targets]),
            "optional-match": cited_by_kind,
            "without-edge": lambda: count(np.bincount(cites.sources, minlength=len(ids)) == 0),
        }
        return answers[read]() if read in answers else None
