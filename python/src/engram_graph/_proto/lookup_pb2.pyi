from engram_graph._proto import engram_pb2 as _engram_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class ReachesRequest(_message.Message):
    __slots__ = ("space", "to", "relations", "consistency", "token")
    SPACE_FIELD_NUMBER: _ClassVar[int]
    FROM_FIELD_NUMBER: _ClassVar[int]
    TO_FIELD_NUMBER: _ClassVar[int]
    RELATIONS_FIELD_NUMBER: _ClassVar[int]
    CONSISTENCY_FIELD_NUMBER: _ClassVar[int]
    TOKEN_FIELD_NUMBER: _ClassVar[int]
    space: str
    to: str
    relations: _containers.RepeatedScalarFieldContainer[str]
    consistency: _engram_pb2.Consistency
    token: _engram_pb2.SessionToken
    def __init__(self, space: _Optional[str] = ..., to: _Optional[str] = ..., relations: _Optional[_Iterable[str]] = ..., consistency: _Optional[_Union[_engram_pb2.Consistency, str]] = ..., token: _Optional[_Union[_engram_pb2.SessionToken, _Mapping]] = ..., **kwargs) -> None: ...

class ReachesResponse(_message.Message):
    __slots__ = ("reaches", "missing", "indexed", "token")
    REACHES_FIELD_NUMBER: _ClassVar[int]
    MISSING_FIELD_NUMBER: _ClassVar[int]
    INDEXED_FIELD_NUMBER: _ClassVar[int]
    TOKEN_FIELD_NUMBER: _ClassVar[int]
    reaches: bool
    missing: _containers.RepeatedScalarFieldContainer[str]
    indexed: bool
    token: _engram_pb2.SessionToken
    def __init__(self, reaches: _Optional[bool] = ..., missing: _Optional[_Iterable[str]] = ..., indexed: _Optional[bool] = ..., token: _Optional[_Union[_engram_pb2.SessionToken, _Mapping]] = ...) -> None: ...

class ListRequest(_message.Message):
    __slots__ = ("space", "filter", "limit", "page_token", "with_embedding", "consistency", "token")
    SPACE_FIELD_NUMBER: _ClassVar[int]
    FILTER_FIELD_NUMBER: _ClassVar[int]
    LIMIT_FIELD_NUMBER: _ClassVar[int]
    PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    WITH_EMBEDDING_FIELD_NUMBER: _ClassVar[int]
    CONSISTENCY_FIELD_NUMBER: _ClassVar[int]
    TOKEN_FIELD_NUMBER: _ClassVar[int]
    space: str
    filter: str
    limit: int
    page_token: str
    with_embedding: bool
    consistency: _engram_pb2.Consistency
    token: _engram_pb2.SessionToken
    def __init__(self, space: _Optional[str] = ..., filter: _Optional[str] = ..., limit: _Optional[int] = ..., page_token: _Optional[str] = ..., with_embedding: _Optional[bool] = ..., consistency: _Optional[_Union[_engram_pb2.Consistency, str]] = ..., token: _Optional[_Union[_engram_pb2.SessionToken, _Mapping]] = ...) -> None: ...

class ListResponse(_message.Message):
    __slots__ = ("memories", "next_page_token", "token", "cursor")
    MEMORIES_FIELD_NUMBER: _ClassVar[int]
    NEXT_PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    TOKEN_FIELD_NUMBER: _ClassVar[int]
    CURSOR_FIELD_NUMBER: _ClassVar[int]
    memories: _containers.RepeatedCompositeFieldContainer[_engram_pb2.Memory]
    next_page_token: str
    token: _engram_pb2.SessionToken
    cursor: str
    def __init__(self, memories: _Optional[_Iterable[_Union[_engram_pb2.Memory, _Mapping]]] = ..., next_page_token: _Optional[str] = ..., token: _Optional[_Union[_engram_pb2.SessionToken, _Mapping]] = ..., cursor: _Optional[str] = ...) -> None: ...

class CountRequest(_message.Message):
    __slots__ = ("space", "filter", "consistency", "token")
    SPACE_FIELD_NUMBER: _ClassVar[int]
    FILTER_FIELD_NUMBER: _ClassVar[int]
    CONSISTENCY_FIELD_NUMBER: _ClassVar[int]
    TOKEN_FIELD_NUMBER: _ClassVar[int]
    space: str
    filter: str
    consistency: _engram_pb2.Consistency
    token: _engram_pb2.SessionToken
    def __init__(self, space: _Optional[str] = ..., filter: _Optional[str] = ..., consistency: _Optional[_Union[_engram_pb2.Consistency, str]] = ..., token: _Optional[_Union[_engram_pb2.SessionToken, _Mapping]] = ...) -> None: ...

class CountResponse(_message.Message):
    __slots__ = ("count", "scanned", "token")
    COUNT_FIELD_NUMBER: _ClassVar[int]
    SCANNED_FIELD_NUMBER: _ClassVar[int]
    TOKEN_FIELD_NUMBER: _ClassVar[int]
    count: int
    scanned: int
    token: _engram_pb2.SessionToken
    def __init__(self, count: _Optional[int] = ..., scanned: _Optional[int] = ..., token: _Optional[_Union[_engram_pb2.SessionToken, _Mapping]] = ...) -> None: ...

class MissingRequest(_message.Message):
    __slots__ = ("space", "ids", "consistency", "token")
    SPACE_FIELD_NUMBER: _ClassVar[int]
    IDS_FIELD_NUMBER: _ClassVar[int]
    CONSISTENCY_FIELD_NUMBER: _ClassVar[int]
    TOKEN_FIELD_NUMBER: _ClassVar[int]
    space: str
    ids: _containers.RepeatedScalarFieldContainer[str]
    consistency: _engram_pb2.Consistency
    token: _engram_pb2.SessionToken
    def __init__(self, space: _Optional[str] = ..., ids: _Optional[_Iterable[str]] = ..., consistency: _Optional[_Union[_engram_pb2.Consistency, str]] = ..., token: _Optional[_Union[_engram_pb2.SessionToken, _Mapping]] = ...) -> None: ...

class MissingResponse(_message.Message):
    __slots__ = ("missing", "token")
    MISSING_FIELD_NUMBER: _ClassVar[int]
    TOKEN_FIELD_NUMBER: _ClassVar[int]
    missing: _containers.RepeatedScalarFieldContainer[str]
    token: _engram_pb2.SessionToken
    def __init__(self, missing: _Optional[_Iterable[str]] = ..., token: _Optional[_Union[_engram_pb2.SessionToken, _Mapping]] = ...) -> None: ...
