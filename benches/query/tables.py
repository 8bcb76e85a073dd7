"""A workload's files as tables: cells between `|`, under a header in Neo4j's form."""

import re
from dataclasses import dataclass
from pathlib import Path

from .workloads import Workload


@dataclass
class Table:
    path: Path
    # The first label of the nodes, or the type of the relationships.
    name: str
    header: list[str]
    rows: list[list[str]]

    @property
    def id_spaces(self) -> list[str]:
        """One for a table of nodes and two for one of relationships, as in `id:ID(Person)`."""
        return re.findall(r"ID\((\w+)\)", "|".join(self.header))

    @property
    def has_nodes(self) -> bool:
        return len(self.id_spaces) == 1


def read(workload: Workload) -> list[Table]:
    """The tables of nodes come first."""
    tables = []
    for argument in workload.import_arguments():
        if found := re.fullmatch(r"--(?:memories|edges)=(\w+)=(.+)", argument):
            path = Path(found[2])
            lines = path.read_text(encoding="utf-8").split("\n")
            header, *rows = (line.split("|") for line in lines if line)
            tables.append(Table(path, found[1], header, rows))
    return sorted(tables, key=lambda table: not table.has_nodes)


def write(path: Path, rows: list[list[str]]) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text("".join("|".join(row) + "\n" for row in rows), encoding="utf-8")
