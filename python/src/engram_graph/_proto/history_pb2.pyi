from engram_graph._proto import engram_pb2 as _engram_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class MergeChoice(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    MERGE_CHOICE_UNSPECIFIED: _ClassVar[MergeChoice]
    MERGE_CHOICE_OURS: _ClassVar[MergeChoice]
    MERGE_CHOICE_THEIRS: _ClassVar[MergeChoice]
    MERGE_CHOICE_NEWER: _ClassVar[MergeChoice]
    MERGE_CHOICE_LONGER: _ClassVar[MergeChoice]
MERGE_CHOICE_UNSPECIFIED: MergeChoice
MERGE_CHOICE_OURS: MergeChoice
MERGE_CHOICE_THEIRS: MergeChoice
MERGE_CHOICE_NEWER: MergeChoice
MERGE_CHOICE_LONGER: MergeChoice

class WatchRequest(_message.Message):
    __slots__ = ("space", "filter", "with_embedding")
    SPACE_FIELD_NUMBER: _ClassVar[int]
    FROM_FIELD_NUMBER: _ClassVar[int]
    FILTER_FIELD_NUMBER: _ClassVar[int]
    WITH_EMBEDDING_FIELD_NUMBER: _ClassVar[int]
    space: str
    filter: str
    with_embedding: bool
    def __init__(self, space: _Optional[str] = ..., filter: _Optional[str] = ..., with_embedding: _Optional[bool] = ..., **kwargs) -> None: ...

class WatchResponse(_message.Message):
    __slots__ = ("changes", "cursor")
    CHANGES_FIELD_NUMBER: _ClassVar[int]
    CURSOR_FIELD_NUMBER: _ClassVar[int]
    changes: _containers.RepeatedCompositeFieldContainer[Change]
    cursor: str
    def __init__(self, changes: _Optional[_Iterable[_Union[Change, _Mapping]]] = ..., cursor: _Optional[str] = ...) -> None: ...

class Change(_message.Message):
    __slots__ = ("kind", "id", "id_hash", "to_hash", "memory", "edge", "partition", "sequence", "millis", "writer", "origin", "ours_writer", "theirs_writer", "resolved")
    class Kind(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
        __slots__ = ()
        KIND_UNSPECIFIED: _ClassVar[Change.Kind]
        MEMORY_CREATED: _ClassVar[Change.Kind]
        MEMORY_UPDATED: _ClassVar[Change.Kind]
        MEMORY_FORGOTTEN: _ClassVar[Change.Kind]
        MEMORY_LEFT_FILTER: _ClassVar[Change.Kind]
        MEMORY_PURGED: _ClassVar[Change.Kind]
        EDGE_CHANGED: _ClassVar[Change.Kind]
        EDGE_REMOVED: _ClassVar[Change.Kind]
        EDGE_PURGED: _ClassVar[Change.Kind]
        MERGE_CONFLICT: _ClassVar[Change.Kind]
    KIND_UNSPECIFIED: Change.Kind
    MEMORY_CREATED: Change.Kind
    MEMORY_UPDATED: Change.Kind
    MEMORY_FORGOTTEN: Change.Kind
    MEMORY_LEFT_FILTER: Change.Kind
    MEMORY_PURGED: Change.Kind
    EDGE_CHANGED: Change.Kind
    EDGE_REMOVED: Change.Kind
    EDGE_PURGED: Change.Kind
    MERGE_CONFLICT: Change.Kind
    class Origin(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
        __slots__ = ()
        ORIGIN_UNSPECIFIED: _ClassVar[Change.Origin]
        WRITE: _ClassVar[Change.Origin]
        MERGE: _ClassVar[Change.Origin]
        REVERT: _ClassVar[Change.Origin]
    ORIGIN_UNSPECIFIED: Change.Origin
    WRITE: Change.Origin
    MERGE: Change.Origin
    REVERT: Change.Origin
    KIND_FIELD_NUMBER: _ClassVar[int]
    ID_FIELD_NUMBER: _ClassVar[int]
    ID_HASH_FIELD_NUMBER: _ClassVar[int]
    TO_HASH_FIELD_NUMBER: _ClassVar[int]
    MEMORY_FIELD_NUMBER: _ClassVar[int]
    EDGE_FIELD_NUMBER: _ClassVar[int]
    PARTITION_FIELD_NUMBER: _ClassVar[int]
    SEQUENCE_FIELD_NUMBER: _ClassVar[int]
    MILLIS_FIELD_NUMBER: _ClassVar[int]
    WRITER_FIELD_NUMBER: _ClassVar[int]
    ORIGIN_FIELD_NUMBER: _ClassVar[int]
    OURS_WRITER_FIELD_NUMBER: _ClassVar[int]
    THEIRS_WRITER_FIELD_NUMBER: _ClassVar[int]
    RESOLVED_FIELD_NUMBER: _ClassVar[int]
    kind: Change.Kind
    id: str
    id_hash: str
    to_hash: str
    memory: _engram_pb2.Memory
    edge: _engram_pb2.Edge
    partition: int
    sequence: int
    millis: int
    writer: str
    origin: Change.Origin
    ours_writer: str
    theirs_writer: str
    resolved: bool
    def __init__(self, kind: _Optional[_Union[Change.Kind, str]] = ..., id: _Optional[str] = ..., id_hash: _Optional[str] = ..., to_hash: _Optional[str] = ..., memory: _Optional[_Union[_engram_pb2.Memory, _Mapping]] = ..., edge: _Optional[_Union[_engram_pb2.Edge, _Mapping]] = ..., partition: _Optional[int] = ..., sequence: _Optional[int] = ..., millis: _Optional[int] = ..., writer: _Optional[str] = ..., origin: _Optional[_Union[Change.Origin, str]] = ..., ours_writer: _Optional[str] = ..., theirs_writer: _Optional[str] = ..., resolved: _Optional[bool] = ...) -> None: ...

class GetCursorRequest(_message.Message):
    __slots__ = ("revision",)
    REVISION_FIELD_NUMBER: _ClassVar[int]
    revision: str
    def __init__(self, revision: _Optional[str] = ...) -> None: ...

class GetCursorResponse(_message.Message):
    __slots__ = ("cursor",)
    CURSOR_FIELD_NUMBER: _ClassVar[int]
    cursor: str
    def __init__(self, cursor: _Optional[str] = ...) -> None: ...

class ListVersionsRequest(_message.Message):
    __slots__ = ("space", "id", "limit", "until")
    SPACE_FIELD_NUMBER: _ClassVar[int]
    ID_FIELD_NUMBER: _ClassVar[int]
    LIMIT_FIELD_NUMBER: _ClassVar[int]
    UNTIL_FIELD_NUMBER: _ClassVar[int]
    space: str
    id: str
    limit: int
    until: int
    def __init__(self, space: _Optional[str] = ..., id: _Optional[str] = ..., limit: _Optional[int] = ..., until: _Optional[int] = ...) -> None: ...

class ListVersionsResponse(_message.Message):
    __slots__ = ("changes", "next_until")
    CHANGES_FIELD_NUMBER: _ClassVar[int]
    NEXT_UNTIL_FIELD_NUMBER: _ClassVar[int]
    changes: _containers.RepeatedCompositeFieldContainer[Change]
    next_until: int
    def __init__(self, changes: _Optional[_Iterable[_Union[Change, _Mapping]]] = ..., next_until: _Optional[int] = ...) -> None: ...

class DescribeHistoryRequest(_message.Message):
    __slots__ = ("space",)
    SPACE_FIELD_NUMBER: _ClassVar[int]
    space: str
    def __init__(self, space: _Optional[str] = ...) -> None: ...

class DescribeHistoryResponse(_message.Message):
    __slots__ = ("retention_millis", "changes", "bytes", "oldest_millis", "tags", "branches", "branch", "merging_from")
    RETENTION_MILLIS_FIELD_NUMBER: _ClassVar[int]
    CHANGES_FIELD_NUMBER: _ClassVar[int]
    BYTES_FIELD_NUMBER: _ClassVar[int]
    OLDEST_MILLIS_FIELD_NUMBER: _ClassVar[int]
    TAGS_FIELD_NUMBER: _ClassVar[int]
    BRANCHES_FIELD_NUMBER: _ClassVar[int]
    BRANCH_FIELD_NUMBER: _ClassVar[int]
    MERGING_FROM_FIELD_NUMBER: _ClassVar[int]
    retention_millis: int
    changes: int
    bytes: int
    oldest_millis: int
    tags: _containers.RepeatedCompositeFieldContainer[Tag]
    branches: _containers.RepeatedCompositeFieldContainer[Branch]
    branch: Branch
    merging_from: str
    def __init__(self, retention_millis: _Optional[int] = ..., changes: _Optional[int] = ..., bytes: _Optional[int] = ..., oldest_millis: _Optional[int] = ..., tags: _Optional[_Iterable[_Union[Tag, _Mapping]]] = ..., branches: _Optional[_Iterable[_Union[Branch, _Mapping]]] = ..., branch: _Optional[_Union[Branch, _Mapping]] = ..., merging_from: _Optional[str] = ...) -> None: ...

class SetRetentionRequest(_message.Message):
    __slots__ = ("space", "retention_millis")
    SPACE_FIELD_NUMBER: _ClassVar[int]
    RETENTION_MILLIS_FIELD_NUMBER: _ClassVar[int]
    space: str
    retention_millis: int
    def __init__(self, space: _Optional[str] = ..., retention_millis: _Optional[int] = ...) -> None: ...

class SetRetentionResponse(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class Tag(_message.Message):
    __slots__ = ("name", "cursor", "millis")
    NAME_FIELD_NUMBER: _ClassVar[int]
    CURSOR_FIELD_NUMBER: _ClassVar[int]
    MILLIS_FIELD_NUMBER: _ClassVar[int]
    name: str
    cursor: str
    millis: int
    def __init__(self, name: _Optional[str] = ..., cursor: _Optional[str] = ..., millis: _Optional[int] = ...) -> None: ...

class Branch(_message.Message):
    __slots__ = ("name", "parent", "cursor", "millis")
    NAME_FIELD_NUMBER: _ClassVar[int]
    PARENT_FIELD_NUMBER: _ClassVar[int]
    CURSOR_FIELD_NUMBER: _ClassVar[int]
    MILLIS_FIELD_NUMBER: _ClassVar[int]
    name: str
    parent: str
    cursor: str
    millis: int
    def __init__(self, name: _Optional[str] = ..., parent: _Optional[str] = ..., cursor: _Optional[str] = ..., millis: _Optional[int] = ...) -> None: ...

class CreateTagRequest(_message.Message):
    __slots__ = ("revision", "name")
    REVISION_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    revision: str
    name: str
    def __init__(self, revision: _Optional[str] = ..., name: _Optional[str] = ...) -> None: ...

class DropTagRequest(_message.Message):
    __slots__ = ("space", "name")
    SPACE_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    space: str
    name: str
    def __init__(self, space: _Optional[str] = ..., name: _Optional[str] = ...) -> None: ...

class DropTagResponse(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class CreateBranchRequest(_message.Message):
    __slots__ = ("revision", "name")
    REVISION_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    revision: str
    name: str
    def __init__(self, revision: _Optional[str] = ..., name: _Optional[str] = ...) -> None: ...

class DiffRequest(_message.Message):
    __slots__ = ("base", "target", "with_embedding", "ignored_properties")
    BASE_FIELD_NUMBER: _ClassVar[int]
    TARGET_FIELD_NUMBER: _ClassVar[int]
    WITH_EMBEDDING_FIELD_NUMBER: _ClassVar[int]
    IGNORED_PROPERTIES_FIELD_NUMBER: _ClassVar[int]
    base: str
    target: str
    with_embedding: bool
    ignored_properties: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, base: _Optional[str] = ..., target: _Optional[str] = ..., with_embedding: _Optional[bool] = ..., ignored_properties: _Optional[_Iterable[str]] = ...) -> None: ...

class DiffBatch(_message.Message):
    __slots__ = ("differences", "base_cursor", "target_cursor")
    DIFFERENCES_FIELD_NUMBER: _ClassVar[int]
    BASE_CURSOR_FIELD_NUMBER: _ClassVar[int]
    TARGET_CURSOR_FIELD_NUMBER: _ClassVar[int]
    differences: _containers.RepeatedCompositeFieldContainer[Difference]
    base_cursor: str
    target_cursor: str
    def __init__(self, differences: _Optional[_Iterable[_Union[Difference, _Mapping]]] = ..., base_cursor: _Optional[str] = ..., target_cursor: _Optional[str] = ...) -> None: ...

class Difference(_message.Message):
    __slots__ = ("base_memory", "target_memory", "base_edge", "target_edge")
    BASE_MEMORY_FIELD_NUMBER: _ClassVar[int]
    TARGET_MEMORY_FIELD_NUMBER: _ClassVar[int]
    BASE_EDGE_FIELD_NUMBER: _ClassVar[int]
    TARGET_EDGE_FIELD_NUMBER: _ClassVar[int]
    base_memory: _engram_pb2.Memory
    target_memory: _engram_pb2.Memory
    base_edge: _engram_pb2.Edge
    target_edge: _engram_pb2.Edge
    def __init__(self, base_memory: _Optional[_Union[_engram_pb2.Memory, _Mapping]] = ..., target_memory: _Optional[_Union[_engram_pb2.Memory, _Mapping]] = ..., base_edge: _Optional[_Union[_engram_pb2.Edge, _Mapping]] = ..., target_edge: _Optional[_Union[_engram_pb2.Edge, _Mapping]] = ...) -> None: ...

class MergeRule(_message.Message):
    __slots__ = ("field", "choice")
    FIELD_FIELD_NUMBER: _ClassVar[int]
    CHOICE_FIELD_NUMBER: _ClassVar[int]
    field: str
    choice: MergeChoice
    def __init__(self, field: _Optional[str] = ..., choice: _Optional[_Union[MergeChoice, str]] = ...) -> None: ...

class MergeResolution(_message.Message):
    __slots__ = ("id", "choice")
    ID_FIELD_NUMBER: _ClassVar[int]
    CHOICE_FIELD_NUMBER: _ClassVar[int]
    id: str
    choice: MergeChoice
    def __init__(self, id: _Optional[str] = ..., choice: _Optional[_Union[MergeChoice, str]] = ...) -> None: ...

class MergeRequest(_message.Message):
    __slots__ = ("source", "target", "dry_run", "rules", "resolutions", "max_conflicts", "request")
    SOURCE_FIELD_NUMBER: _ClassVar[int]
    TARGET_FIELD_NUMBER: _ClassVar[int]
    DRY_RUN_FIELD_NUMBER: _ClassVar[int]
    RULES_FIELD_NUMBER: _ClassVar[int]
    RESOLUTIONS_FIELD_NUMBER: _ClassVar[int]
    MAX_CONFLICTS_FIELD_NUMBER: _ClassVar[int]
    REQUEST_FIELD_NUMBER: _ClassVar[int]
    source: str
    target: str
    dry_run: bool
    rules: _containers.RepeatedCompositeFieldContainer[MergeRule]
    resolutions: _containers.RepeatedCompositeFieldContainer[MergeResolution]
    max_conflicts: int
    request: _engram_pb2.RequestId
    def __init__(self, source: _Optional[str] = ..., target: _Optional[str] = ..., dry_run: _Optional[bool] = ..., rules: _Optional[_Iterable[_Union[MergeRule, _Mapping]]] = ..., resolutions: _Optional[_Iterable[_Union[MergeResolution, _Mapping]]] = ..., max_conflicts: _Optional[int] = ..., request: _Optional[_Union[_engram_pb2.RequestId, _Mapping]] = ...) -> None: ...

class RevertRequest(_message.Message):
    __slots__ = ("revision", "dry_run", "request")
    REVISION_FIELD_NUMBER: _ClassVar[int]
    DRY_RUN_FIELD_NUMBER: _ClassVar[int]
    REQUEST_FIELD_NUMBER: _ClassVar[int]
    revision: str
    dry_run: bool
    request: _engram_pb2.RequestId
    def __init__(self, revision: _Optional[str] = ..., dry_run: _Optional[bool] = ..., request: _Optional[_Union[_engram_pb2.RequestId, _Mapping]] = ...) -> None: ...

class MergeResponse(_message.Message):
    __slots__ = ("state", "memories", "edges", "conflict_count", "open_conflict_count", "conflicts", "dropped_edge_count", "dropped_edges", "token")
    class State(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
        __slots__ = ()
        STATE_UNSPECIFIED: _ClassVar[MergeResponse.State]
        MERGED: _ClassVar[MergeResponse.State]
        CONFLICTS: _ClassVar[MergeResponse.State]
        BLOCKED: _ClassVar[MergeResponse.State]
        RUNNING: _ClassVar[MergeResponse.State]
    STATE_UNSPECIFIED: MergeResponse.State
    MERGED: MergeResponse.State
    CONFLICTS: MergeResponse.State
    BLOCKED: MergeResponse.State
    RUNNING: MergeResponse.State
    STATE_FIELD_NUMBER: _ClassVar[int]
    MEMORIES_FIELD_NUMBER: _ClassVar[int]
    EDGES_FIELD_NUMBER: _ClassVar[int]
    CONFLICT_COUNT_FIELD_NUMBER: _ClassVar[int]
    OPEN_CONFLICT_COUNT_FIELD_NUMBER: _ClassVar[int]
    CONFLICTS_FIELD_NUMBER: _ClassVar[int]
    DROPPED_EDGE_COUNT_FIELD_NUMBER: _ClassVar[int]
    DROPPED_EDGES_FIELD_NUMBER: _ClassVar[int]
    TOKEN_FIELD_NUMBER: _ClassVar[int]
    state: MergeResponse.State
    memories: int
    edges: int
    conflict_count: int
    open_conflict_count: int
    conflicts: _containers.RepeatedCompositeFieldContainer[MergeConflict]
    dropped_edge_count: int
    dropped_edges: _containers.RepeatedCompositeFieldContainer[_engram_pb2.Edge]
    token: _engram_pb2.SessionToken
    def __init__(self, state: _Optional[_Union[MergeResponse.State, str]] = ..., memories: _Optional[int] = ..., edges: _Optional[int] = ..., conflict_count: _Optional[int] = ..., open_conflict_count: _Optional[int] = ..., conflicts: _Optional[_Iterable[_Union[MergeConflict, _Mapping]]] = ..., dropped_edge_count: _Optional[int] = ..., dropped_edges: _Optional[_Iterable[_Union[_engram_pb2.Edge, _Mapping]]] = ..., token: _Optional[_Union[_engram_pb2.SessionToken, _Mapping]] = ...) -> None: ...

class MergeConflict(_message.Message):
    __slots__ = ("id", "fields", "resolved", "base", "ours", "theirs", "ours_writer", "theirs_writer", "base_edge", "ours_edge", "theirs_edge")
    ID_FIELD_NUMBER: _ClassVar[int]
    FIELDS_FIELD_NUMBER: _ClassVar[int]
    RESOLVED_FIELD_NUMBER: _ClassVar[int]
    BASE_FIELD_NUMBER: _ClassVar[int]
    OURS_FIELD_NUMBER: _ClassVar[int]
    THEIRS_FIELD_NUMBER: _ClassVar[int]
    OURS_WRITER_FIELD_NUMBER: _ClassVar[int]
    THEIRS_WRITER_FIELD_NUMBER: _ClassVar[int]
    BASE_EDGE_FIELD_NUMBER: _ClassVar[int]
    OURS_EDGE_FIELD_NUMBER: _ClassVar[int]
    THEIRS_EDGE_FIELD_NUMBER: _ClassVar[int]
    id: str
    fields: _containers.RepeatedScalarFieldContainer[str]
    resolved: bool
    base: _engram_pb2.Memory
    ours: _engram_pb2.Memory
    theirs: _engram_pb2.Memory
    ours_writer: str
    theirs_writer: str
    base_edge: _engram_pb2.Edge
    ours_edge: _engram_pb2.Edge
    theirs_edge: _engram_pb2.Edge
    def __init__(self, id: _Optional[str] = ..., fields: _Optional[_Iterable[str]] = ..., resolved: _Optional[bool] = ..., base: _Optional[_Union[_engram_pb2.Memory, _Mapping]] = ..., ours: _Optional[_Union[_engram_pb2.Memory, _Mapping]] = ..., theirs: _Optional[_Union[_engram_pb2.Memory, _Mapping]] = ..., ours_writer: _Optional[str] = ..., theirs_writer: _Optional[str] = ..., base_edge: _Optional[_Union[_engram_pb2.Edge, _Mapping]] = ..., ours_edge: _Optional[_Union[_engram_pb2.Edge, _Mapping]] = ..., theirs_edge: _Optional[_Union[_engram_pb2.Edge, _Mapping]] = ...) -> None: ...
