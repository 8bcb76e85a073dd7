"""The statements that load a workload into typed tables, as Ladybug and NeuG have them."""

from collections import defaultdict
from collections.abc import Iterator
from pathlib import Path

from . import tables
from .tables import Table
from .workloads import Workload

TYPES = {"STRING": "STRING", "STRING[]": "STRING[]", "INT": "INT64", "LONG": "INT64"}
COPY_OPTIONS = "header=false, delim='|', auto_detect=false"

Columns = dict[int, tuple[str, str]]


def cells(row: list[str], columns: Columns) -> list[str]:
    return [
        f"[{row[at].replace(';', ',')}]" if kind.endswith("[]") and row[at] else row[at]
        for at, (_, kind) in columns.items()
    ]


class Loader:
    """A node has one label there, so each gets its most specific: City, not Place."""

    def __init__(self, file: Path, types: dict[str, str] = TYPES, options: str = COPY_OPTIONS):
        self.file, self.types, self.options = file, types, options
        # By id space and id.
        self.labels: dict[tuple[str, str], str] = {}

    def statements(self, workload: Workload) -> Iterator[str]:
        """Each must run before the next is taken, because they share one file."""
        types = defaultdict(list)
        for table in tables.read(workload):
            if table.has_nodes:
                yield from self.nodes(table)
            else:
                types[table.name].append(table)
        for name, some in types.items():
            yield from self.relationships(name, some)
        self.file.unlink()
        yield "CHECKPOINT"

    def properties(self, table: Table) -> Columns:
        """The name and type of each property, by the position of its column."""
        columns = enumerate(column.split(":") for column in table.header)
        return {at: (name, self.types[kind]) for at, (name, kind) in columns if kind in self.types}

    def nodes(self, table: Table) -> Iterator[str]:
        (space,), columns = table.id_spaces, self.properties(table)
        at = table.header.index(":LABEL") if ":LABEL" in table.header else None
        by_label = defaultdict(list)
        for row in table.rows:
            label = table.name if at is None else row[at].capitalize()
            self.labels[space, row[0]] = label
            by_label[label].append([row[0], *cells(row, columns)])
        schema = ", ".join(["id INT64 PRIMARY KEY", *map(" ".join, columns.values())])
        for label, rows in by_label.items():
            yield f"CREATE NODE TABLE {label}({schema})"
            yield self.copy(label, rows, self.options)

    def relationships(self, name: str, some: list[Table]) -> Iterator[str]:
        columns, by_ends = self.properties(some[0]), defaultdict(list)
        for table in some:
            start, end = table.id_spaces
            for row in table.rows:
                ends = self.labels[start, row[0]], self.labels[end, row[1]]
                by_ends[ends].append(row[:2] + cells(row, columns))
        schema = [f"FROM {start} TO {end}" for start, end in by_ends]
        schema += map(" ".join, columns.values())
        yield f"CREATE REL TABLE {name}({', '.join(schema)})"
        for (start, end), rows in by_ends.items():
            yield self.copy(name, rows, f"{self.options}, from='{start}', to='{end}'")

    def copy(self, name: str, rows: list[list[str]], options: str) -> str:
        tables.write(self.file, rows)
        return f"COPY {name} FROM '{self.file}' ({options})"
