"""The values that calls take and return."""

from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from typing import Any, Literal, Protocol, TypedDict


class SupportsArray(Protocol):
    """A numpy array, or anything that numpy converts."""

    def __array__(self) -> Any: ...


Vector = Sequence[float] | SupportsArray
Properties = Mapping[str, Any]
"""Any JSON values, by name."""
Filter = Mapping[str, Any] | str | None
"""Values to match, which are escaped, or an expression, which is sent as it is."""
Consistency = Literal["linearizable", "session", "stale"]
Direction = Literal["out", "in", "both"]
Durability = Literal["majority", "local"]
Metric = Literal["cosine", "dot", "l2"]
Quantization = Literal["int8", "int8_on_disk"]
SearchMode = Literal["vector", "keyword", "fused", "graph"]
Point = str | datetime
"""A tag, a cursor or a time. A time without a zone is local."""
Retention = timedelta | Literal["forever"] | None
"""How long a space keeps its changes. None: not at all."""
MergeChoice = Literal["ours", "theirs", "newer", "longer"]
"""The side that wins a conflict. The target of the merge is "ours", and wins a tie."""


@dataclass(slots=True)
class Memory:
    """A vertex of the graph. The server sets `version` and the times in milliseconds."""

    id: str = ""
    content: str = ""
    labels: list[str] = field(default_factory=list)
    properties: dict[str, Any] = field(default_factory=dict)
    embedding: Vector | None = None
    embedding_model: str = ""
    confidence: float = 1.0
    expires_at: datetime | None = None
    version: int = 0
    created_millis: int = 0
    updated_millis: int = 0


@dataclass(slots=True)
class Edge:
    """An association. `evidence` is the sum of the confidences of its observations."""

    from_id: str
    to_id: str
    relation: str
    weight: float = 1.0
    evidence: float = 1.0
    properties: dict[str, Any] = field(default_factory=dict)
    updated_millis: int = 0


@dataclass(slots=True)
class OutEdge:
    """An association that leaves the memory being written."""

    to_id: str
    relation: str
    weight: float = 1.0
    confidence: float = 1.0
    properties: dict[str, Any] = field(default_factory=dict)


@dataclass(slots=True)
class Document:
    """A text to chunk, embed and link. Without an id, one is derived from its contents."""

    text: str
    id: str = ""
    title: str = ""
    labels: Sequence[str] = ()
    properties: Properties | None = None
    format: Literal["text", "markdown"] = "text"
    single_hit: bool = False
    """A search returns the document once instead of each of its chunks."""
    origin: str = ""
    entities: Sequence[str] = ()
    """Names to link to, instead of those found in the text."""
    triples: Sequence[tuple[str, str, str]] = ()


@dataclass(slots=True)
class Written:
    id: str
    version: int
    created: bool
    truncated: bool
    """The content is stored whole, but only its beginning is searched."""


@dataclass(slots=True)
class Added:
    id: str
    chunks: int
    unchanged: bool


@dataclass(slots=True)
class Replaced:
    removed: int
    skipped: list[int]
    """Positions of the edges that exist with another source, and were left unchanged."""


@dataclass(slots=True)
class Page:
    memories: list[Memory]
    next_page_token: str
    """Empty on the last page."""
    cursor: str = ""
    """A watch from the first page's cursor has every change that the listing lacks."""


@dataclass(slots=True)
class Step:
    """A memory on a path, and the association that led to it."""

    id: str
    relation: str
    weight: float
    """The association's weight; in a spread, the activation that arrived by it."""
    reversed: bool


@dataclass(slots=True)
class Explanation:
    vector: float | None
    keyword: float | None
    relevance: float
    activation: float
    path: list[Step]
    episodes: list[str] = field(default_factory=list)
    """For a semantic memory: those of its episodes that still exist."""
    support: int = 0
    """For a semantic memory: the number of its episodes, forgotten ones included."""
    signals: dict[str, float] = field(default_factory=dict)
    """What each signal of a conversation added to a message's rank, and the factor `recency`."""


@dataclass(slots=True)
class Hit:
    """A result of `recall` or `search`. A greater score is better."""

    id: str
    score: float
    memory: Memory
    """Without its embedding. With `with_content=False` it has only the id."""
    explanation: Explanation | None = None
    relevance: float | None = None
    """Of a `search`: how well it matches the question, from 0 to 1, comparable across questions."""

    @property
    def speaker(self) -> str | None:
        """Who said it, if it is a message: the speaker's name, or else the role."""
        name: str | None = self._message.get("speaker") or self._message.get("role")
        return name

    @property
    def session(self) -> str | None:
        """The name of its session, if it is a message."""
        return self._message.get("session")

    @property
    def time(self) -> datetime | None:
        """When it was said, or else the start of its validity, or else when it was stored."""
        stated = (self._message.get("time"), self.memory.properties.get("engram_valid_from"))
        for millis in (*stated, self.memory.created_millis or None):
            if isinstance(millis, int):
                with suppress(OverflowError):
                    return datetime.fromtimestamp(0, UTC) + timedelta(milliseconds=millis)
        return None

    @property
    def _message(self) -> dict[str, Any]:
        marks = self.memory.properties.get("engram")
        return marks if isinstance(marks, dict) and "turn" in marks else {}


@dataclass(slots=True)
class Passage:
    id: str
    score: float
    truncated: bool


@dataclass(slots=True)
class Context:
    text: str
    """The passages, best first but messages as spoken, each under a line that begins "[ID]"."""
    tokens: int
    passages: list[Passage]


@dataclass(slots=True)
class Neighbors:
    edges: list[Edge]
    truncated: bool


@dataclass(slots=True)
class Neighborhood:
    hops: dict[str, int]
    """The distance of each member, nearest first."""
    truncated: bool
    complete_hops: int
    missing: list[str]


@dataclass(slots=True)
class Path:
    steps: list[Step]
    strength: float


@dataclass(slots=True)
class Activated:
    id: str
    activation: float
    score: float
    """What orders the result: the activation, combined with the similarity if there is a query."""
    similarity: float | None
    path: list[Step]
    memory: Memory


@dataclass(slots=True)
class Spread:
    activated: list[Activated]
    total: int
    """Activated memories, including those beyond the limit."""
    missing_seeds: list[str]
    confidence: float
    """1 unless activation was lost with unreachable partitions."""
    excluded_partitions: list[int]
    error_bound: float | None
    reinforced: int
    refractory: int = 0
    """Memories that sent nothing because of the space's refractory period."""


@dataclass(slots=True)
class Rejection:
    position: int
    """Index of the item in the input."""
    code: str
    reason: str


@dataclass(slots=True)
class BulkReport:
    memories: int = 0
    edges: int = 0
    truncated: int = 0
    """Memories of which only the beginning is searched."""
    rejected: list[Rejection] = field(default_factory=list)


@dataclass(slots=True)
class Reembedding:
    state: str
    """`idle`, `embedding`, `switching` or `cancelling`."""
    embedder: str
    target: str
    embedded: int
    total: int
    failure: str


@dataclass(frozen=True, slots=True)
class PowerLaw:
    """Multiplies a weight by `(1 + age / scale) ** -exponent`."""

    scale: timedelta
    exponent: float


Decay = timedelta | PowerLaw | None
"""How weights fade: with a half-life, by a power law, or not at all."""


class SpaceSettings(TypedDict, total=False):
    """Settings of a new space. Without `dimension`, it gets the built-in embedder and keywords."""

    dimension: int
    embedder: str | None
    keywords: bool
    metric: Metric
    partitions: int
    replicas: int
    embedding_model: str
    decay: Decay
    quantization: Quantization | None
    local_fallback: bool
    m: int
    ef_construction: int
    history: Retention
    refractory: timedelta | None


@dataclass(slots=True)
class SpaceInfo:
    name: str
    dimension: int
    embedder: str | None
    keywords: bool
    metric: str
    partitions: int
    replicas: int
    embedding_model: str
    decay: Decay
    quantization: str | None
    local_fallback: bool
    m: int
    ef_construction: int
    history: Retention = None
    refractory: timedelta | None = None


@dataclass(slots=True)
class SpaceDescription:
    settings: SpaceInfo
    memories: int
    edges: int
    index_bytes: int
    purging: bool


@dataclass(slots=True)
class Change:
    """An entry of the change feed."""

    kind: str
    """`memory_created`, `memory_updated`, `memory_forgotten`, `memory_left_filter`,
    `memory_purged`, `edge_changed`, `edge_removed`, `edge_purged` or `merge_conflict`."""
    id: str
    """Of the memory, or of the association's source. Empty after a purge."""
    memory: Memory | None
    """After the change."""
    edge: Edge | None
    """After the change, without decay. A removed one has only its ends and its relation."""
    id_hash: str
    """Stands for `id`, also after a purge. Key a copy by it."""
    to_hash: str
    partition: int
    sequence: int
    millis: int
    writer: str
    origin: str
    """`write`, `merge` or `revert`."""
    ours_writer: str
    """In a conflict, who last changed the memory in the target."""
    theirs_writer: str
    resolved: bool


@dataclass(slots=True)
class Tag:
    name: str
    cursor: str
    millis: int


@dataclass(slots=True)
class Branch:
    name: str
    """SPACE@BRANCH."""
    parent: str
    cursor: str
    """The point in the parent at which it was forked."""
    millis: int


@dataclass(slots=True)
class HistoryDescription:
    retention: Retention
    changes: int
    bytes: int
    oldest: datetime | None
    """The earliest time that can be read."""
    tags: list[Tag]
    branches: list[Branch]
    """Also the branches of branches, each after its parent."""
    branch: Branch | None
    """Set if this space is a branch."""
    merging_from: str


@dataclass(slots=True)
class Difference:
    """A memory or an association in two revisions. None on the side that lacks it."""

    base: Memory | Edge | None
    target: Memory | Edge | None


@dataclass(slots=True)
class MergeConflict:
    """A memory or an association that both sides changed. None on a side that lacks it."""

    id: str
    fields: list[str]
    resolved: bool
    base: Memory | None
    ours: Memory | None
    theirs: Memory | None
    ours_writer: str
    theirs_writer: str
    base_edge: Edge | None = None
    ours_edge: Edge | None = None
    theirs_edge: Edge | None = None


@dataclass(slots=True)
class MergeReport:
    state: str
    """`merged`, `conflicts` or `blocked`."""
    memories: int
    """Written or forgotten. Too low if the cluster finished the job without the call."""
    edges: int
    conflict_count: int
    open_conflict_count: int
    conflicts: list[MergeConflict]
    """Up to 1,000, the open ones first."""
    dropped_edge_count: int
    """Associations that one side added and of which the other side forgot an end."""
    dropped_edges: list[Edge]
    """The ends and relations of up to 1,000 of them."""
