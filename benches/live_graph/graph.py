"""What describes a graph of this benchmark: its files, its indexes and its statements."""

import random
import re
from collections import Counter
from dataclasses import dataclass, field
from typing import Any

from query.tables import Table
from query.workloads import Workload


@dataclass(frozen=True)
class Statement:
    text: str
    parameters: dict[str, Any] = field(default_factory=dict)


@dataclass(frozen=True)
class Write:
    text: str
    # A read that shows the effect.
    check: str
    # These run untimed around each round, so that edges do not pile up.
    before: str = ""
    after: str = ""


class Network:
    """The nodes of one label and the edges of one type between them, which the writes change."""

    def __init__(self, nodes: Table, edges: Table, node_key: str, edge_key: str) -> None:
        self.label, self.type = nodes.name, edges.name
        # The names of two integer properties. No loaded edge has a negative value.
        self.node_key, self.edge_key = node_key, edge_key
        self.edges = {(int(row[0]), int(row[1])) for row in edges.rows}
        degrees = Counter(end for edge in self.edges for end in edge)
        # By falling degree.
        self.ids = sorted((int(row[0]) for row in nodes.rows), key=lambda id: -degrees[id])
        self.hub, self.ordinary = self.ids[0], self.ids[len(self.ids) // 3]
        self.strangers = [id for id in self.ids if self.are_apart(self.hub, id)]

    def are_apart(self, one: int, other: int) -> bool:
        return one != other and self.edges.isdisjoint([(one, other), (other, one)])

    def new_edges(self, count: int, seed: int) -> list[dict[str, int]]:
        chance, pairs = random.Random(seed), set[tuple[int, int]]()
        while len(pairs) < count:
            one, other = chance.sample(self.ids, 2)
            if self.are_apart(one, other):
                pairs.add((one, other))
        return [{"source": one, "target": other} for one, other in sorted(pairs)]


@dataclass(frozen=True)
class Graph:
    workload: Workload
    network: Network
    # The labels and properties by which statements find nodes.
    indexes: list[tuple[str, str]]
    reads: dict[str, Statement]
    writes: dict[str, Write]


def bound(text: str, **values: object) -> Statement:
    """Gives the statement only the parameters that it uses, because Ladybug refuses others."""
    named = re.findall(r"\$(\w+)", text)
    return Statement(text, {key: it for key, it in values.items() if key in named})


def all_bound(texts: dict[str, str], **values: object) -> dict[str, Statement]:
    return {name: bound(text, **values) for name, text in texts.items()}
