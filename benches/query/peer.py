"""A workload's graph in Ladybug, in this process."""

from collections import defaultdict
from decimal import Decimal
from pathlib import Path
from typing import Any

import ladybug
from runner.timing import Timer

from . import tables
from .tables import Table
from .workloads import Rows, Workload

TYPES = {"STRING": "STRING", "STRING[]": "STRING[]", "INT": "INT64", "LONG": "INT64"}
COPY_OPTIONS = "header=false, delim='|', auto_detect=false"
BUFFER_POOL_BYTES = 2 << 30


def properties(table: Table) -> dict[int, tuple[str, str]]:
    """The name and type of each property, by the position of its column."""
    columns = (column.split(":") for column in table.header)
    return {at: (name, TYPES[kind]) for at, (name, kind) in enumerate(columns) if kind in TYPES}


def cells(row: list[str], columns: dict[int, tuple[str, str]]) -> list[str]:
    return [
        f"[{row[at].replace(';', ',')}]" if kind.endswith("[]") and row[at] else row[at]
        for at, (_, kind) in columns.items()
    ]


def plain(value: Any) -> Any:
    """Ladybug sums integers to decimals, and the adapted queries return structures for lists."""
    if isinstance(value, dict | list):
        return [plain(it) for it in (value.values() if isinstance(value, dict) else value)]
    return int(value) if isinstance(value, Decimal) else value


class Ladybug:
    """A node has one label there, so each gets its most specific: City, not Place."""

    def __init__(self, workload: Workload, directory: Path, threads: int, seconds: float) -> None:
        directory.mkdir()
        self.file = directory / "rows.csv"
        self.database = ladybug.Database(
            directory / "database", buffer_pool_size=BUFFER_POOL_BYTES, max_num_threads=threads
        )
        self.connection = ladybug.Connection(self.database)
        # By id space and id.
        self.labels: dict[tuple[str, str], str] = {}
        self.statements: dict[str, Any] = {}
        # Times the statements of the load, without our conversion of the files.
        self.loading = Timer()
        types = defaultdict(list)
        for table in tables.read(workload):
            if table.has_nodes:
                self.load_nodes(table)
            else:
                types[table.name].append(table)
        for name, some in types.items():
            self.load_relationships(name, some)
        self.load("CHECKPOINT")
        self.connection.set_query_timeout(int(seconds * 1000))

    def load(self, statement: str) -> None:
        self.loading.call(lambda: self.connection.execute(statement))

    def load_nodes(self, table: Table) -> None:
        (space,), columns = table.id_spaces, properties(table)
        at = table.header.index(":LABEL") if ":LABEL" in table.header else None
        by_label = defaultdict(list)
        for row in table.rows:
            label = table.name if at is None else row[at].capitalize()
            self.labels[space, row[0]] = label
            by_label[label].append([row[0], *cells(row, columns)])
        schema = ", ".join(["id INT64 PRIMARY KEY", *map(" ".join, columns.values())])
        for label, rows in by_label.items():
            self.load(f"CREATE NODE TABLE {label}({schema})")
            self.copy(label, rows, COPY_OPTIONS)

    def load_relationships(self, name: str, some: list[Table]) -> None:
        columns, by_ends = properties(some[0]), defaultdict(list)
        for table in some:
            start, end = table.id_spaces
            for row in table.rows:
                ends = self.labels[start, row[0]], self.labels[end, row[1]]
                by_ends[ends].append(row[:2] + cells(row, columns))
        schema = [f"FROM {start} TO {end}" for start, end in by_ends]
        schema += map(" ".join, columns.values())
        self.load(f"CREATE REL TABLE {name}({', '.join(schema)})")
        for (start, end), rows in by_ends.items():
            self.copy(name, rows, f"{COPY_OPTIONS}, from='{start}', to='{end}'")

    def copy(self, name: str, rows: list[list[str]], options: str) -> None:
        tables.write(self.file, rows)
        self.load(f"COPY {name} FROM '{self.file}' ({options})")

    def query(self, text: str, parameters: dict[str, Any]) -> Rows:
        """Prepares each text once: planning a long pattern takes longer than running it."""
        if text not in self.statements:
            self.statements[text] = ladybug.PreparedStatement(self.connection, text, parameters)
        try:
            rows: Rows = self.connection.execute(self.statements[text], parameters).get_all()
        except RuntimeError as error:
            if "Interrupted" in str(error):
                raise TimeoutError from error
            raise
        return rows

    def close(self) -> None:
        self.statements.clear()
        self.connection.close()
        self.database.close()
