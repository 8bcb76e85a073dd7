"""The results of Cypher statements, and the values that Python has no type for."""

from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Any, Literal

from engram_graph.errors import InvalidError


@dataclass(slots=True)
class _Entity:
    id: str
    """What `elementId()` returns. For a node, the id of its memory."""
    number: int
    """What `id()` returns."""
    properties: dict[str, Any]

    def __getitem__(self, name: str) -> Any:
        return self.properties[name]

    def __iter__(self) -> Iterator[str]:
        return iter(self.properties)

    def get(self, name: str, default: Any = None) -> Any:
        """Returns a property, or `default` if it is absent."""
        return self.properties.get(name, default)


@dataclass(slots=True)
class Node(_Entity):
    """A memory. `node["name"]` is a property."""

    labels: list[str]
    content: str = ""

    def __hash__(self) -> int:
        return hash(self.id)


@dataclass(slots=True)
class Relationship(_Entity):
    """An association. `relationship["since"]` is a property."""

    type: str
    start: str
    """The id of the node at which it starts."""
    end: str

    def __hash__(self) -> int:
        return hash(self.id)


@dataclass(slots=True)
class GraphPath:
    """Relationship i joins the nodes i and i + 1, in either direction."""

    nodes: list[Node]
    relationships: list[Relationship]


@dataclass(frozen=True, slots=True)
class Duration:
    """A duration that a `timedelta` cannot hold, such as one with months or nanoseconds."""

    months: int = 0
    days: int = 0
    seconds: int = 0
    nanoseconds: int = 0


@dataclass(frozen=True, slots=True)
class Temporal:
    """A date or time as ISO 8601 text. Results have it for years outside 1 to 9999."""

    kind: Literal["date", "time", "localtime", "datetime", "localdatetime"]
    text: str


@dataclass(frozen=True, slots=True)
class SpatialPoint:
    """With the SRID 4326 or 4979, `x` is the longitude and `y` the latitude."""

    srid: int
    x: float
    y: float
    z: float | None = None


class Record(tuple[Any, ...]):
    """A row. It unpacks as a tuple, and takes a column's name or position as its index."""

    _positions: dict[str, int]

    def __getitem__(self, key: Any) -> Any:
        return super().__getitem__(self._positions[key] if isinstance(key, str) else key)

    def keys(self) -> list[str]:
        """Returns the names of the columns, so that `dict(record)` works."""
        return list(self._positions)


@dataclass(slots=True)
class PlanOperator:
    depth: int
    """0 for the last step, and one more for each of its inputs."""
    name: str
    details: str
    estimated_rows: float
    rows: int | None
    """With PROFILE, the rows that it produced."""


@dataclass(slots=True)
class QueryResult:
    """Iterating over it, or indexing it, gives records."""

    columns: list[str]
    rows: list[list[Any]]
    changes: dict[str, int] = field(default_factory=dict)
    """Counts such as `nodes_created`. Zeros are left out."""
    plan: list[PlanOperator] = field(default_factory=list)
    """With EXPLAIN or PROFILE, each operator before its inputs."""

    def _records(self, rows: list[list[Any]]) -> Iterator[Record]:
        positions = {name: at for at, name in enumerate(self.columns)}
        for row in rows:
            record = Record(row)
            record._positions = positions
            yield record

    def __iter__(self) -> Iterator[Record]:
        return self._records(self.rows)

    def __len__(self) -> int:
        return len(self.rows)

    def __getitem__(self, position: int) -> Record:
        return next(self._records([self.rows[position]]))

    def single(self) -> Record:
        """Returns the only record, and raises if there are none or several."""
        if len(self.rows) != 1:
            raise InvalidError("NOT_ONE_ROW", f"the result has {len(self.rows)} rows, not one")
        return self[0]

    def column(self, key: str | int = 0) -> list[Any]:
        """Returns the values of one column, by its name or position."""
        at = self.columns.index(key) if isinstance(key, str) else key
        return [row[at] for row in self.rows]
