from engram_graph._proto import engram_pb2 as _engram_pb2
from engram_graph._proto import value_pb2 as _value_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class UpdateRequest(_message.Message):
    __slots__ = ("space", "request", "id", "expected_version", "content", "embedding", "embedding_model", "unset_embedding", "clear_labels", "remove_labels", "add_labels", "clear_properties", "unset_properties", "set_properties", "confidence", "expires_at_millis", "unset_expiry")
    class SetPropertiesEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: _value_pb2.Value
        def __init__(self, key: _Optional[str] = ..., value: _Optional[_Union[_value_pb2.Value, _Mapping]] = ...) -> None: ...
    SPACE_FIELD_NUMBER: _ClassVar[int]
    REQUEST_FIELD_NUMBER: _ClassVar[int]
    ID_FIELD_NUMBER: _ClassVar[int]
    EXPECTED_VERSION_FIELD_NUMBER: _ClassVar[int]
    CONTENT_FIELD_NUMBER: _ClassVar[int]
    EMBEDDING_FIELD_NUMBER: _ClassVar[int]
    EMBEDDING_MODEL_FIELD_NUMBER: _ClassVar[int]
    UNSET_EMBEDDING_FIELD_NUMBER: _ClassVar[int]
    CLEAR_LABELS_FIELD_NUMBER: _ClassVar[int]
    REMOVE_LABELS_FIELD_NUMBER: _ClassVar[int]
    ADD_LABELS_FIELD_NUMBER: _ClassVar[int]
    CLEAR_PROPERTIES_FIELD_NUMBER: _ClassVar[int]
    UNSET_PROPERTIES_FIELD_NUMBER: _ClassVar[int]
    SET_PROPERTIES_FIELD_NUMBER: _ClassVar[int]
    CONFIDENCE_FIELD_NUMBER: _ClassVar[int]
    EXPIRES_AT_MILLIS_FIELD_NUMBER: _ClassVar[int]
    UNSET_EXPIRY_FIELD_NUMBER: _ClassVar[int]
    space: str
    request: _engram_pb2.RequestId
    id: str
    expected_version: int
    content: str
    embedding: _containers.RepeatedScalarFieldContainer[float]
    embedding_model: str
    unset_embedding: bool
    clear_labels: bool
    remove_labels: _containers.RepeatedScalarFieldContainer[str]
    add_labels: _containers.RepeatedScalarFieldContainer[str]
    clear_properties: bool
    unset_properties: _containers.RepeatedScalarFieldContainer[str]
    set_properties: _containers.MessageMap[str, _value_pb2.Value]
    confidence: float
    expires_at_millis: int
    unset_expiry: bool
    def __init__(self, space: _Optional[str] = ..., request: _Optional[_Union[_engram_pb2.RequestId, _Mapping]] = ..., id: _Optional[str] = ..., expected_version: _Optional[int] = ..., content: _Optional[str] = ..., embedding: _Optional[_Iterable[float]] = ..., embedding_model: _Optional[str] = ..., unset_embedding: _Optional[bool] = ..., clear_labels: _Optional[bool] = ..., remove_labels: _Optional[_Iterable[str]] = ..., add_labels: _Optional[_Iterable[str]] = ..., clear_properties: _Optional[bool] = ..., unset_properties: _Optional[_Iterable[str]] = ..., set_properties: _Optional[_Mapping[str, _value_pb2.Value]] = ..., confidence: _Optional[float] = ..., expires_at_millis: _Optional[int] = ..., unset_expiry: _Optional[bool] = ...) -> None: ...

class UpdateResponse(_message.Message):
    __slots__ = ("version", "token", "truncated")
    VERSION_FIELD_NUMBER: _ClassVar[int]
    TOKEN_FIELD_NUMBER: _ClassVar[int]
    TRUNCATED_FIELD_NUMBER: _ClassVar[int]
    version: int
    token: _engram_pb2.SessionToken
    truncated: bool
    def __init__(self, version: _Optional[int] = ..., token: _Optional[_Union[_engram_pb2.SessionToken, _Mapping]] = ..., truncated: _Optional[bool] = ...) -> None: ...

class UpdateManyRequest(_message.Message):
    __slots__ = ("space", "request", "updates")
    SPACE_FIELD_NUMBER: _ClassVar[int]
    REQUEST_FIELD_NUMBER: _ClassVar[int]
    UPDATES_FIELD_NUMBER: _ClassVar[int]
    space: str
    request: _engram_pb2.RequestId
    updates: _containers.RepeatedCompositeFieldContainer[UpdateRequest]
    def __init__(self, space: _Optional[str] = ..., request: _Optional[_Union[_engram_pb2.RequestId, _Mapping]] = ..., updates: _Optional[_Iterable[_Union[UpdateRequest, _Mapping]]] = ...) -> None: ...

class ForgetWhereRequest(_message.Message):
    __slots__ = ("space", "filter", "purge")
    SPACE_FIELD_NUMBER: _ClassVar[int]
    FILTER_FIELD_NUMBER: _ClassVar[int]
    PURGE_FIELD_NUMBER: _ClassVar[int]
    space: str
    filter: str
    purge: bool
    def __init__(self, space: _Optional[str] = ..., filter: _Optional[str] = ..., purge: _Optional[bool] = ...) -> None: ...

class ForgetWhereResponse(_message.Message):
    __slots__ = ("forgotten", "complete", "token", "detached")
    FORGOTTEN_FIELD_NUMBER: _ClassVar[int]
    COMPLETE_FIELD_NUMBER: _ClassVar[int]
    TOKEN_FIELD_NUMBER: _ClassVar[int]
    DETACHED_FIELD_NUMBER: _ClassVar[int]
    forgotten: int
    complete: bool
    token: _engram_pb2.SessionToken
    detached: int
    def __init__(self, forgotten: _Optional[int] = ..., complete: _Optional[bool] = ..., token: _Optional[_Union[_engram_pb2.SessionToken, _Mapping]] = ..., detached: _Optional[int] = ...) -> None: ...

class EdgeWrite(_message.Message):
    __slots__ = ("to", "relation", "weight", "confidence", "properties", "replace")
    class PropertiesEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: _value_pb2.Value
        def __init__(self, key: _Optional[str] = ..., value: _Optional[_Union[_value_pb2.Value, _Mapping]] = ...) -> None: ...
    FROM_FIELD_NUMBER: _ClassVar[int]
    TO_FIELD_NUMBER: _ClassVar[int]
    RELATION_FIELD_NUMBER: _ClassVar[int]
    WEIGHT_FIELD_NUMBER: _ClassVar[int]
    CONFIDENCE_FIELD_NUMBER: _ClassVar[int]
    PROPERTIES_FIELD_NUMBER: _ClassVar[int]
    REPLACE_FIELD_NUMBER: _ClassVar[int]
    to: str
    relation: str
    weight: float
    confidence: float
    properties: _containers.MessageMap[str, _value_pb2.Value]
    replace: bool
    def __init__(self, to: _Optional[str] = ..., relation: _Optional[str] = ..., weight: _Optional[float] = ..., confidence: _Optional[float] = ..., properties: _Optional[_Mapping[str, _value_pb2.Value]] = ..., replace: _Optional[bool] = ..., **kwargs) -> None: ...

class PutEdgeRequest(_message.Message):
    __slots__ = ("space", "request", "edge")
    SPACE_FIELD_NUMBER: _ClassVar[int]
    REQUEST_FIELD_NUMBER: _ClassVar[int]
    EDGE_FIELD_NUMBER: _ClassVar[int]
    space: str
    request: _engram_pb2.RequestId
    edge: EdgeWrite
    def __init__(self, space: _Optional[str] = ..., request: _Optional[_Union[_engram_pb2.RequestId, _Mapping]] = ..., edge: _Optional[_Union[EdgeWrite, _Mapping]] = ...) -> None: ...

class ImportEdgesRequest(_message.Message):
    __slots__ = ("space", "request", "edges")
    SPACE_FIELD_NUMBER: _ClassVar[int]
    REQUEST_FIELD_NUMBER: _ClassVar[int]
    EDGES_FIELD_NUMBER: _ClassVar[int]
    space: str
    request: _engram_pb2.RequestId
    edges: _containers.RepeatedCompositeFieldContainer[EdgeWrite]
    def __init__(self, space: _Optional[str] = ..., request: _Optional[_Union[_engram_pb2.RequestId, _Mapping]] = ..., edges: _Optional[_Iterable[_Union[EdgeWrite, _Mapping]]] = ...) -> None: ...

class ReplaceEdgesRequest(_message.Message):
    __slots__ = ("space", "request", "source", "edges")
    SPACE_FIELD_NUMBER: _ClassVar[int]
    REQUEST_FIELD_NUMBER: _ClassVar[int]
    FROM_FIELD_NUMBER: _ClassVar[int]
    SOURCE_FIELD_NUMBER: _ClassVar[int]
    EDGES_FIELD_NUMBER: _ClassVar[int]
    space: str
    request: _engram_pb2.RequestId
    source: str
    edges: _containers.RepeatedCompositeFieldContainer[SourcedEdge]
    def __init__(self, space: _Optional[str] = ..., request: _Optional[_Union[_engram_pb2.RequestId, _Mapping]] = ..., source: _Optional[str] = ..., edges: _Optional[_Iterable[_Union[SourcedEdge, _Mapping]]] = ..., **kwargs) -> None: ...

class SourcedEdge(_message.Message):
    __slots__ = ("to", "relation", "weight", "confidence", "properties")
    class PropertiesEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: _value_pb2.Value
        def __init__(self, key: _Optional[str] = ..., value: _Optional[_Union[_value_pb2.Value, _Mapping]] = ...) -> None: ...
    TO_FIELD_NUMBER: _ClassVar[int]
    RELATION_FIELD_NUMBER: _ClassVar[int]
    WEIGHT_FIELD_NUMBER: _ClassVar[int]
    CONFIDENCE_FIELD_NUMBER: _ClassVar[int]
    PROPERTIES_FIELD_NUMBER: _ClassVar[int]
    to: str
    relation: str
    weight: float
    confidence: float
    properties: _containers.MessageMap[str, _value_pb2.Value]
    def __init__(self, to: _Optional[str] = ..., relation: _Optional[str] = ..., weight: _Optional[float] = ..., confidence: _Optional[float] = ..., properties: _Optional[_Mapping[str, _value_pb2.Value]] = ...) -> None: ...

class ReplaceEdgesResponse(_message.Message):
    __slots__ = ("removed", "skipped", "token")
    REMOVED_FIELD_NUMBER: _ClassVar[int]
    SKIPPED_FIELD_NUMBER: _ClassVar[int]
    TOKEN_FIELD_NUMBER: _ClassVar[int]
    removed: int
    skipped: _containers.RepeatedScalarFieldContainer[int]
    token: _engram_pb2.SessionToken
    def __init__(self, removed: _Optional[int] = ..., skipped: _Optional[_Iterable[int]] = ..., token: _Optional[_Union[_engram_pb2.SessionToken, _Mapping]] = ...) -> None: ...
