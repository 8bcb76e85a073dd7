"""The calls that clients repeat. Each checks its answer, and can be pickled."""

from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Any, Protocol

from query.workloads import Case, Rows

from ..graph import Statement

HOPS, SPREAD_RESULTS = 3, 10
# A prime, so that consecutive numbers give all keys in a scattered order.
KEY_STEP = 1_000_003
CREATED = -1


class WrongAnswer(RuntimeError):
    pass


class Call(Protocol):
    def __call__(self, space: Any, number: int) -> int:
        """No two calls get the same number. Returns a count of the call's own choice."""


def check(rows: Rows, expected: Rows, is_ordered: bool = True) -> None:
    if reason := Case({}, None, is_ordered).difference(rows, expected):
        raise WrongAnswer(reason)


@dataclass
class Read:
    statement: Statement
    # The first answer, with which all later ones must agree.
    expected: Rows | None = None

    def __call__(self, space: Any, number: int) -> int:
        rows = space.query(self.statement.text, self.statement.parameters).rows
        if self.expected is None:
            self.expected = rows
        check(rows, self.expected, "ORDER BY" in self.statement.text)
        return 1


@dataclass
class Spread:
    """Counts the activated nodes."""

    seeds: list[str]
    # The first answer for each seed.
    expected: dict[str, Rows] = field(default_factory=dict)

    def __call__(self, space: Any, number: int) -> int:
        seed = self.seeds[number % len(self.seeds)]
        found = space.spread(
            [seed], hops=HOPS, limit=SPREAD_RESULTS, with_content=False, require_complete=True
        )
        if found.missing_seeds:
            raise WrongAnswer(f"{seed} was not found")
        rows = [[found.total], *([it.id, it.activation] for it in found.activated)]
        check(rows, self.expected.setdefault(seed, rows))
        return int(found.total)


@dataclass
class ByKey:
    """A statement that returns the value of the node with `$key`. Counts the new keys."""

    text: str
    keys: Sequence[int]
    values: Sequence[int]
    # Whether every other key is new. These are negative.
    creates: bool = False

    def __call__(self, space: Any, number: int) -> int:
        is_new, at = self.creates and number % 2 == 1, number * KEY_STEP % len(self.keys)
        key, value = (-number, CREATED) if is_new else (self.keys[at], self.values[at])
        if (rows := space.query(self.text, {"key": key}).rows) != [[value]]:
            raise WrongAnswer(f"the key {key} gave {rows}, not {value}")
        return int(is_new)
