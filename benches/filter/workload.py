"""WordNet with added owner properties, and filters on them at fixed selectivities."""

import json
import math
from dataclasses import dataclass
from pathlib import Path
from typing import Literal

import numpy as np
from numpy.typing import NDArray

Vectors = NDArray[np.float32]
Operator = Literal["=", "!=", ">=", "<"]

LIMIT = 10
# One memory in so many passes a filter.
GROUPS = (1, 10, 100, 1_000, 10_000)
KINDS = ("equality", "range", "negation", "conjunction")


@dataclass(frozen=True)
class Condition:
    column: str
    operator: Operator
    value: int


@dataclass(frozen=True)
class Query:
    vector: Vectors
    conditions: list[Condition]


def normalised(vectors: Vectors) -> Vectors:
    return np.asarray(vectors / np.linalg.norm(vectors, axis=1, keepdims=True), dtype=np.float32)


class Workload:
    """With a scale above 1, each further copy of a vector is mixed with a random other one."""

    def __init__(self, wordnet: Path, scale: float) -> None:
        self.random = np.random.default_rng(1)
        real = normalised(np.load(wordnet / "embeddings.f16.npy").astype(np.float32))
        copies, self.size = math.ceil(scale), round(len(real) * scale)
        mixed = [normalised(real + 0.7 * self.random.permutation(real)) for _ in range(copies - 1)]
        self.vectors: Vectors = np.concatenate([real, *mixed])[: self.size]
        self.questions = normalised(np.load(wordnet / "queries.f16.npy").astype(np.float32))
        with (wordnet / "memories.jsonl").open(encoding="utf-8") as lines:
            contents = [json.loads(line)["content"] for line in lines] * copies
        self.contents: list[str] = contents[: self.size]
        owners = self.random.permutation(self.size)
        self.columns = {"created": self.random.permutation(self.size)}
        for groups in GROUPS:
            self.columns[f"owner{groups}"] = owners % groups
            self.columns[f"archived{groups}"] = (owners % groups != 0).astype(np.int64)

    def properties(self, row: int) -> dict[str, int]:
        return {name: int(column[row]) for name, column in self.columns.items()}

    def queries(self, kind: str, groups: int, count: int) -> list[Query]:
        return [Query(vector, self._conditions(kind, groups)) for vector in self.questions[:count]]

    def each_for_another_owner(self, groups: int, count: int) -> list[Query]:
        conditions = ([Condition(f"owner{groups}", "=", owner)] for owner in range(count))
        return list(map(Query, self.questions, conditions))

    def _conditions(self, kind: str, groups: int) -> list[Condition]:
        match kind:
            case "equality":
                return self._owner(groups)
            case "range":
                return self._window(groups)
            case "negation":
                return [Condition(f"archived{groups}", "!=", 1)]
            case "conjunction":
                return self._owner(max(groups // 10, 1)) + self._window(min(groups, 10))
            case _:
                return []

    def _owner(self, groups: int) -> list[Condition]:
        return [Condition(f"owner{groups}", "=", int(self.random.integers(groups)))]

    def _window(self, groups: int) -> list[Condition]:
        width = self.size // groups
        start = int(self.random.integers(self.size - width + 1))
        return [Condition("created", ">=", start), Condition("created", "<", start + width)]

    def nearest(self, queries: list[Query]) -> list[set[int]]:
        """The exact answers."""
        compare = {"=": np.equal, "!=": np.not_equal, ">=": np.greater_equal, "<": np.less}
        answers = []
        scores = np.stack([query.vector for query in queries]) @ self.vectors.T
        for query, score in zip(queries, scores, strict=True):
            passes = np.ones(self.size, dtype=bool)
            for test in query.conditions:
                passes &= compare[test.operator](self.columns[test.column], test.value)
            rows = np.flatnonzero(passes)
            if len(rows) > LIMIT:
                rows = rows[np.argpartition(-score[rows], LIMIT)[:LIMIT]]
            answers.append(set(rows.tolist()))
        return answers
