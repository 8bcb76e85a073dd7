"""The queries of each workload, their cases, and the comparison of answers."""

import json
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

from . import load

Rows = list[list[Any]]


@dataclass(frozen=True)
class Case:
    parameters: dict[str, Any]
    # None where the answer is not known.
    rows: Rows | None
    ordered: bool = True
    # The positions of the columns whose lists have no defined order.
    unordered_lists: list[int] = field(default_factory=list)

    def canonical(self, rows: Rows) -> list[str]:
        """Rows as JSON, which tells 1 from 1.0 and true, with what has no defined order sorted."""

        def cell(at: int, value: Any) -> Any:
            is_set = at in self.unordered_lists and isinstance(value, list)
            return sorted(value, key=json.dumps) if is_set else value

        lines = [json.dumps([cell(at, value) for at, value in enumerate(row)]) for row in rows]
        return lines if self.ordered else sorted(lines)

    def difference(self, rows: Rows, expected: Rows) -> str | None:
        found, wanted = self.canonical(rows), self.canonical(expected)
        for number, (one, other) in enumerate(zip(found, wanted, strict=False), start=1):
            if one != other:
                return f"row {number} is {one:.300}, not {other:.300}"
        return None if len(found) == len(wanted) else f"{len(found)} rows, not {len(wanted)}"


@dataclass(frozen=True)
class Query:
    name: str
    text: str
    columns: list[str]
    cases: list[Case]


@dataclass(frozen=True)
class Workload:
    name: str
    # The directory of the graph's files.
    graph: Path
    # Names the labels and types of snb's files. In lsqb, the names of the files do.
    manifest: Path | None
    queries: list[Query]

    def import_arguments(self) -> list[str]:
        if self.manifest:
            return load.snb_arguments(self.manifest, self.graph)
        return load.lsqb_arguments(self.graph)

    def on(self, name: str, graph: Path) -> "Workload":
        """The same queries and parameters on another graph, whose answers are not known."""
        queries = [
            replace(query, cases=[replace(case, rows=None) for case in query.cases])
            for query in self.queries
        ]
        return Workload(name, graph, self.manifest, queries)


def snb(data: Path) -> Workload:
    root = data / "cypher/snb"
    queries: dict[str, Query] = {}
    for line in (root / "expected.jsonl").read_bytes().splitlines():
        case = json.loads(line)
        name, columns = case["query"], case["columns"]
        if name not in queries:
            text = (root / f"queries/{name}.cypher").read_text()
            queries[name] = Query(name, text, columns, [])
        lists = [columns.index(it) for it in case.get("unordered_lists", ())]
        queries[name].cases.append(Case(case["parameters"], case["rows"], case["ordered"], lists))
    return Workload("snb", data / "graphs/ldbc-snb", root / "load.json", list(queries.values()))


def lsqb(data: Path, graph: str) -> Workload:
    root = data / "cypher/lsqb"
    queries = []
    for name, count in json.loads((root / "expected.json").read_text())[graph].items():
        text = (root / f"queries/{name}.cypher").read_text()
        queries.append(Query(name, text, ["count"], [Case({}, [[count]])]))
    return Workload(f"lsqb-{graph.replace('.', '-')}", root / graph, None, queries)
