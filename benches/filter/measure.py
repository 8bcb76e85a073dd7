"""Latency and recall of several systems that take turns."""

import statistics
import time
import timeit
from collections.abc import Callable
from dataclasses import dataclass

from workload import Query

# The rows that were found, and the seconds that it took, for each query.
Search = Callable[[list[Query]], list[tuple[list[int], float]]]

QUERIES_PER_TURN = 20


@dataclass(frozen=True)
class Result:
    p50_ms: float
    recall: float

    def __str__(self) -> str:
        return f"{self.p50_ms:.2f} ({self.recall:.3f})"


def timed(search: Callable[[Query], list[int]]) -> Search:
    def one(query: Query) -> tuple[list[int], float]:
        start = time.perf_counter()
        rows = search(query)
        return rows, time.perf_counter() - start

    return lambda queries: [one(query) for query in queries]


def p50_ms(call: Callable[[], object], times: int) -> float:
    return 1_000 * statistics.median(timeit.repeat(call, number=1, repeat=times))


def in_turns(systems: list[Search], queries: list[Query], exact: list[set[int]]) -> list[Result]:
    answers: list[list[tuple[list[int], float]]] = [[] for _ in systems]
    for search in systems:
        search(queries[-QUERIES_PER_TURN:])
    for start in range(0, len(queries), QUERIES_PER_TURN):
        for search, found in zip(systems, answers, strict=True):
            found.extend(search(queries[start : start + QUERIES_PER_TURN]))
    wanted = sum(map(len, exact))
    return [
        Result(
            1_000 * statistics.median(seconds for _, seconds in found),
            sum(len(best & set(rows)) for (rows, _), best in zip(found, exact, strict=True))
            / wanted,
        )
        for found in answers
    ]
