"""Finds the tables in what a benchmark prints: Markdown tables, and JSON documents."""

import json
import re
from collections import Counter
from collections.abc import Iterable, Iterator
from typing import Any, TypedDict

# A heading, a Markdown table, or a JSON document that is indented or on one line.
BLOCK = re.compile(
    r"^#+ (?P<heading>.+)$"
    r"|^(?P<table>\|.*\n\|[-:| ]+$(?:\n\|.*)*)"
    r"|^(?:\w+ )?(?P<json>[{\[]\n(?: .*\n)+[}\]]|\{.*\})$",
    re.MULTILINE,
)


class Table(TypedDict):
    title: str
    columns: list[str]
    rows: list[list[str]]


def row_text(cells: Iterable[object]) -> str:
    return "| " + " | ".join(str(it).replace("|", r"\|") for it in cells) + " |"


def row_cells(line: str) -> list[str]:
    return [it.strip().replace(r"\|", "|") for it in re.split(r"(?<!\\)\|", line)[1:-1]]


def markdown(table: Table) -> str:
    rule = ["---"] * len(table["columns"])
    return "\n".join(map(row_text, [table["columns"], rule, *table["rows"]]))


def leaves(value: Any, path: tuple[str, ...] = ()) -> Iterator[list[str]]:
    """Yields a row for each value of a JSON document: its path, and the value."""
    if isinstance(value, dict | list):
        for key, inner in value.items() if isinstance(value, dict) else enumerate(value, start=1):
            yield from leaves(inner, (*path, str(key)))
    elif isinstance(value, float):
        yield [".".join(path), f"{value:,.0f}" if abs(value) >= 1_000 else f"{value:.4g}"]
    elif value is not None:
        yield [".".join(path), str(value)]


def parse(text: str) -> list[Table]:
    """Titles each table with the heading above it, and numbers a title that repeats."""
    tables: list[Table] = []
    heading, seen = "Figures", Counter[str]()
    for block in BLOCK.finditer(text):
        if block["heading"]:
            heading = block["heading"]
            continue
        if block["table"]:
            columns, _, *rows = map(row_cells, block["table"].splitlines())
            rows = [row + [""] * (len(columns) - len(row)) for row in rows]
        else:
            try:
                document = json.loads(block["json"])
            except ValueError:
                continue
            # benches/src/report.rs prints its figures in both forms.
            if list(document) == ["figures"]:
                continue
            columns, rows = ["Figure", "Value"], list(leaves(document))
        seen[heading] += 1
        title = heading if seen[heading] == 1 else f"{heading} {seen[heading]}"
        tables.append(Table(title=title, columns=columns, rows=rows))
    return tables
