from engram_graph._proto import conversations_pb2 as _conversations_pb2
from engram_graph._proto import engram_pb2 as _engram_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class ListScopesRequest(_message.Message):
    __slots__ = ("space", "prefix", "limit", "page_token", "consistency", "token")
    SPACE_FIELD_NUMBER: _ClassVar[int]
    PREFIX_FIELD_NUMBER: _ClassVar[int]
    LIMIT_FIELD_NUMBER: _ClassVar[int]
    PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    CONSISTENCY_FIELD_NUMBER: _ClassVar[int]
    TOKEN_FIELD_NUMBER: _ClassVar[int]
    space: str
    prefix: str
    limit: int
    page_token: str
    consistency: _engram_pb2.Consistency
    token: _engram_pb2.SessionToken
    def __init__(self, space: _Optional[str] = ..., prefix: _Optional[str] = ..., limit: _Optional[int] = ..., page_token: _Optional[str] = ..., consistency: _Optional[_Union[_engram_pb2.Consistency, str]] = ..., token: _Optional[_Union[_engram_pb2.SessionToken, _Mapping]] = ...) -> None: ...

class ListScopesResponse(_message.Message):
    __slots__ = ("scopes", "next_page_token", "token")
    SCOPES_FIELD_NUMBER: _ClassVar[int]
    NEXT_PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    TOKEN_FIELD_NUMBER: _ClassVar[int]
    scopes: _containers.RepeatedCompositeFieldContainer[ScopeSummary]
    next_page_token: str
    token: _engram_pb2.SessionToken
    def __init__(self, scopes: _Optional[_Iterable[_Union[ScopeSummary, _Mapping]]] = ..., next_page_token: _Optional[str] = ..., token: _Optional[_Union[_engram_pb2.SessionToken, _Mapping]] = ...) -> None: ...

class ScopeSummary(_message.Message):
    __slots__ = ("name", "memories", "documents", "messages")
    NAME_FIELD_NUMBER: _ClassVar[int]
    MEMORIES_FIELD_NUMBER: _ClassVar[int]
    DOCUMENTS_FIELD_NUMBER: _ClassVar[int]
    MESSAGES_FIELD_NUMBER: _ClassVar[int]
    name: str
    memories: int
    documents: int
    messages: int
    def __init__(self, name: _Optional[str] = ..., memories: _Optional[int] = ..., documents: _Optional[int] = ..., messages: _Optional[int] = ...) -> None: ...

class ListDocumentsRequest(_message.Message):
    __slots__ = ("space", "prefix", "limit", "page_token", "consistency", "token")
    SPACE_FIELD_NUMBER: _ClassVar[int]
    PREFIX_FIELD_NUMBER: _ClassVar[int]
    LIMIT_FIELD_NUMBER: _ClassVar[int]
    PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    CONSISTENCY_FIELD_NUMBER: _ClassVar[int]
    TOKEN_FIELD_NUMBER: _ClassVar[int]
    space: str
    prefix: str
    limit: int
    page_token: str
    consistency: _engram_pb2.Consistency
    token: _engram_pb2.SessionToken
    def __init__(self, space: _Optional[str] = ..., prefix: _Optional[str] = ..., limit: _Optional[int] = ..., page_token: _Optional[str] = ..., consistency: _Optional[_Union[_engram_pb2.Consistency, str]] = ..., token: _Optional[_Union[_engram_pb2.SessionToken, _Mapping]] = ...) -> None: ...

class ListDocumentsResponse(_message.Message):
    __slots__ = ("documents", "next_page_token", "token", "total")
    DOCUMENTS_FIELD_NUMBER: _ClassVar[int]
    NEXT_PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    TOKEN_FIELD_NUMBER: _ClassVar[int]
    TOTAL_FIELD_NUMBER: _ClassVar[int]
    documents: _containers.RepeatedCompositeFieldContainer[DocumentSummary]
    next_page_token: str
    token: _engram_pb2.SessionToken
    total: int
    def __init__(self, documents: _Optional[_Iterable[_Union[DocumentSummary, _Mapping]]] = ..., next_page_token: _Optional[str] = ..., token: _Optional[_Union[_engram_pb2.SessionToken, _Mapping]] = ..., total: _Optional[int] = ...) -> None: ...

class DocumentSummary(_message.Message):
    __slots__ = ("id", "title", "origin", "chunks", "labels", "updated_millis", "preview")
    ID_FIELD_NUMBER: _ClassVar[int]
    TITLE_FIELD_NUMBER: _ClassVar[int]
    ORIGIN_FIELD_NUMBER: _ClassVar[int]
    CHUNKS_FIELD_NUMBER: _ClassVar[int]
    LABELS_FIELD_NUMBER: _ClassVar[int]
    UPDATED_MILLIS_FIELD_NUMBER: _ClassVar[int]
    PREVIEW_FIELD_NUMBER: _ClassVar[int]
    id: str
    title: str
    origin: str
    chunks: int
    labels: _containers.RepeatedScalarFieldContainer[str]
    updated_millis: int
    preview: str
    def __init__(self, id: _Optional[str] = ..., title: _Optional[str] = ..., origin: _Optional[str] = ..., chunks: _Optional[int] = ..., labels: _Optional[_Iterable[str]] = ..., updated_millis: _Optional[int] = ..., preview: _Optional[str] = ...) -> None: ...

class ListSessionsRequest(_message.Message):
    __slots__ = ("space", "prefix", "limit", "page_token", "consistency", "token")
    SPACE_FIELD_NUMBER: _ClassVar[int]
    PREFIX_FIELD_NUMBER: _ClassVar[int]
    LIMIT_FIELD_NUMBER: _ClassVar[int]
    PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    CONSISTENCY_FIELD_NUMBER: _ClassVar[int]
    TOKEN_FIELD_NUMBER: _ClassVar[int]
    space: str
    prefix: str
    limit: int
    page_token: str
    consistency: _engram_pb2.Consistency
    token: _engram_pb2.SessionToken
    def __init__(self, space: _Optional[str] = ..., prefix: _Optional[str] = ..., limit: _Optional[int] = ..., page_token: _Optional[str] = ..., consistency: _Optional[_Union[_engram_pb2.Consistency, str]] = ..., token: _Optional[_Union[_engram_pb2.SessionToken, _Mapping]] = ...) -> None: ...

class ListSessionsResponse(_message.Message):
    __slots__ = ("sessions", "next_page_token", "token")
    SESSIONS_FIELD_NUMBER: _ClassVar[int]
    NEXT_PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    TOKEN_FIELD_NUMBER: _ClassVar[int]
    sessions: _containers.RepeatedCompositeFieldContainer[SessionSummary]
    next_page_token: str
    token: _engram_pb2.SessionToken
    def __init__(self, sessions: _Optional[_Iterable[_Union[SessionSummary, _Mapping]]] = ..., next_page_token: _Optional[str] = ..., token: _Optional[_Union[_engram_pb2.SessionToken, _Mapping]] = ...) -> None: ...

class SessionSummary(_message.Message):
    __slots__ = ("name", "scope", "messages", "first_millis", "last_millis", "preview")
    NAME_FIELD_NUMBER: _ClassVar[int]
    SCOPE_FIELD_NUMBER: _ClassVar[int]
    MESSAGES_FIELD_NUMBER: _ClassVar[int]
    FIRST_MILLIS_FIELD_NUMBER: _ClassVar[int]
    LAST_MILLIS_FIELD_NUMBER: _ClassVar[int]
    PREVIEW_FIELD_NUMBER: _ClassVar[int]
    name: str
    scope: str
    messages: int
    first_millis: int
    last_millis: int
    preview: str
    def __init__(self, name: _Optional[str] = ..., scope: _Optional[str] = ..., messages: _Optional[int] = ..., first_millis: _Optional[int] = ..., last_millis: _Optional[int] = ..., preview: _Optional[str] = ...) -> None: ...

class ReadSessionRequest(_message.Message):
    __slots__ = ("space", "session", "limit", "page_token", "consistency", "token", "from_position")
    SPACE_FIELD_NUMBER: _ClassVar[int]
    SESSION_FIELD_NUMBER: _ClassVar[int]
    LIMIT_FIELD_NUMBER: _ClassVar[int]
    PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    CONSISTENCY_FIELD_NUMBER: _ClassVar[int]
    TOKEN_FIELD_NUMBER: _ClassVar[int]
    FROM_POSITION_FIELD_NUMBER: _ClassVar[int]
    space: str
    session: str
    limit: int
    page_token: str
    consistency: _engram_pb2.Consistency
    token: _engram_pb2.SessionToken
    from_position: int
    def __init__(self, space: _Optional[str] = ..., session: _Optional[str] = ..., limit: _Optional[int] = ..., page_token: _Optional[str] = ..., consistency: _Optional[_Union[_engram_pb2.Consistency, str]] = ..., token: _Optional[_Union[_engram_pb2.SessionToken, _Mapping]] = ..., from_position: _Optional[int] = ...) -> None: ...

class ReadSessionResponse(_message.Message):
    __slots__ = ("messages", "next_page_token", "token")
    MESSAGES_FIELD_NUMBER: _ClassVar[int]
    NEXT_PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    TOKEN_FIELD_NUMBER: _ClassVar[int]
    messages: _containers.RepeatedCompositeFieldContainer[_conversations_pb2.ChatMessage]
    next_page_token: str
    token: _engram_pb2.SessionToken
    def __init__(self, messages: _Optional[_Iterable[_Union[_conversations_pb2.ChatMessage, _Mapping]]] = ..., next_page_token: _Optional[str] = ..., token: _Optional[_Union[_engram_pb2.SessionToken, _Mapping]] = ...) -> None: ...
