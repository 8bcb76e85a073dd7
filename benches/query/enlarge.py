"""A larger graph from linked copies of a workload's graph.

Each copy has its own ids, and the first keeps the original ones, so the workload's parameters still
apply. Links between the copies make neighbourhoods grow with the graph:

- Each friendship also joins a person to the friend's twin in another copy, which doubles degrees.
- Half of the places, organisations and tags are shared: all copies refer to those of the first.
"""

from collections.abc import Iterator
from pathlib import Path

from . import tables
from .tables import Table
from .workloads import Workload

# Above every id of the workloads.
ID_STEP = 10**14
ACTIVITY = {"Person", "Forum", "Post", "Comment"}


def shifted(id: str, copy: int) -> str:
    return str(int(id) + copy * ID_STEP)


def nodes(table: Table, copy: int) -> Iterator[list[str]]:
    for id, *cells in table.rows:
        # Queries look countries and tags up by name, and expect to find one.
        yield [shifted(id, copy)] + [
            f"{cell}_{copy}" if copy and column == "name:STRING" else cell
            for column, cell in zip(table.header[1:], cells, strict=True)
        ]


def relationships(table: Table, copy: int, copies: int) -> Iterator[list[str]]:
    start_space, end_space = table.id_spaces
    may_share = start_space in ACTIVITY and end_space not in ACTIVITY
    for number, (start, end, *cells) in enumerate(table.rows):
        is_shared = may_share and int(end) % 2 == 0
        yield [shifted(start, copy), shifted(end, 0 if is_shared else copy), *cells]
        if table.name == "KNOWS" and copies > 1:
            other = (copy + 1 + number % (copies - 1)) % copies
            yield [shifted(start, copy), shifted(end, other), *cells]


def enlarged(workload: Workload, copies: int, scratch: Path) -> Workload:
    name = f"{workload.name}-x{copies}"
    for table in tables.read(workload):
        rows = [table.header]
        for copy in range(copies):
            rows += nodes(table, copy) if table.has_nodes else relationships(table, copy, copies)
        tables.write(scratch / name / table.path.relative_to(workload.graph), rows)
    return workload.on(name, scratch / name)
