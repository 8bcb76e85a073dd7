from engram_graph._proto import engram_pb2 as _engram_pb2
from engram_graph._proto import text_pb2 as _text_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class SearchOptions(_message.Message):
    __slots__ = ("valid_at", "since", "until", "now", "half_life_millis", "min_relevance", "rerank", "embedding_model")
    VALID_AT_FIELD_NUMBER: _ClassVar[int]
    SINCE_FIELD_NUMBER: _ClassVar[int]
    UNTIL_FIELD_NUMBER: _ClassVar[int]
    NOW_FIELD_NUMBER: _ClassVar[int]
    HALF_LIFE_MILLIS_FIELD_NUMBER: _ClassVar[int]
    MIN_RELEVANCE_FIELD_NUMBER: _ClassVar[int]
    RERANK_FIELD_NUMBER: _ClassVar[int]
    EMBEDDING_MODEL_FIELD_NUMBER: _ClassVar[int]
    valid_at: str
    since: str
    until: str
    now: str
    half_life_millis: int
    min_relevance: float
    rerank: bool
    embedding_model: str
    def __init__(self, valid_at: _Optional[str] = ..., since: _Optional[str] = ..., until: _Optional[str] = ..., now: _Optional[str] = ..., half_life_millis: _Optional[int] = ..., min_relevance: _Optional[float] = ..., rerank: _Optional[bool] = ..., embedding_model: _Optional[str] = ...) -> None: ...

class RetrievalRequest(_message.Message):
    __slots__ = ("space", "query", "mode", "limit", "filter", "explain", "with_content", "vector", "consistency", "token", "options")
    SPACE_FIELD_NUMBER: _ClassVar[int]
    QUERY_FIELD_NUMBER: _ClassVar[int]
    MODE_FIELD_NUMBER: _ClassVar[int]
    LIMIT_FIELD_NUMBER: _ClassVar[int]
    FILTER_FIELD_NUMBER: _ClassVar[int]
    EXPLAIN_FIELD_NUMBER: _ClassVar[int]
    WITH_CONTENT_FIELD_NUMBER: _ClassVar[int]
    VECTOR_FIELD_NUMBER: _ClassVar[int]
    CONSISTENCY_FIELD_NUMBER: _ClassVar[int]
    TOKEN_FIELD_NUMBER: _ClassVar[int]
    OPTIONS_FIELD_NUMBER: _ClassVar[int]
    space: str
    query: str
    mode: _text_pb2.SearchMode
    limit: int
    filter: str
    explain: bool
    with_content: bool
    vector: _containers.RepeatedScalarFieldContainer[float]
    consistency: _engram_pb2.Consistency
    token: _engram_pb2.SessionToken
    options: SearchOptions
    def __init__(self, space: _Optional[str] = ..., query: _Optional[str] = ..., mode: _Optional[_Union[_text_pb2.SearchMode, str]] = ..., limit: _Optional[int] = ..., filter: _Optional[str] = ..., explain: _Optional[bool] = ..., with_content: _Optional[bool] = ..., vector: _Optional[_Iterable[float]] = ..., consistency: _Optional[_Union[_engram_pb2.Consistency, str]] = ..., token: _Optional[_Union[_engram_pb2.SessionToken, _Mapping]] = ..., options: _Optional[_Union[SearchOptions, _Mapping]] = ...) -> None: ...

class RetrievalResponse(_message.Message):
    __slots__ = ("hits", "truncated", "token", "nothing_relevant")
    HITS_FIELD_NUMBER: _ClassVar[int]
    TRUNCATED_FIELD_NUMBER: _ClassVar[int]
    TOKEN_FIELD_NUMBER: _ClassVar[int]
    NOTHING_RELEVANT_FIELD_NUMBER: _ClassVar[int]
    hits: _containers.RepeatedCompositeFieldContainer[RetrievalHit]
    truncated: bool
    token: _engram_pb2.SessionToken
    nothing_relevant: bool
    def __init__(self, hits: _Optional[_Iterable[_Union[RetrievalHit, _Mapping]]] = ..., truncated: _Optional[bool] = ..., token: _Optional[_Union[_engram_pb2.SessionToken, _Mapping]] = ..., nothing_relevant: _Optional[bool] = ...) -> None: ...

class RetrievalHit(_message.Message):
    __slots__ = ("id", "score", "memory", "explanation", "relevance", "signals")
    ID_FIELD_NUMBER: _ClassVar[int]
    SCORE_FIELD_NUMBER: _ClassVar[int]
    MEMORY_FIELD_NUMBER: _ClassVar[int]
    EXPLANATION_FIELD_NUMBER: _ClassVar[int]
    RELEVANCE_FIELD_NUMBER: _ClassVar[int]
    SIGNALS_FIELD_NUMBER: _ClassVar[int]
    id: str
    score: float
    memory: _engram_pb2.Memory
    explanation: _text_pb2.SearchExplanation
    relevance: float
    signals: _containers.RepeatedCompositeFieldContainer[Signal]
    def __init__(self, id: _Optional[str] = ..., score: _Optional[float] = ..., memory: _Optional[_Union[_engram_pb2.Memory, _Mapping]] = ..., explanation: _Optional[_Union[_text_pb2.SearchExplanation, _Mapping]] = ..., relevance: _Optional[float] = ..., signals: _Optional[_Iterable[_Union[Signal, _Mapping]]] = ...) -> None: ...

class Signal(_message.Message):
    __slots__ = ("name", "value")
    NAME_FIELD_NUMBER: _ClassVar[int]
    VALUE_FIELD_NUMBER: _ClassVar[int]
    name: str
    value: float
    def __init__(self, name: _Optional[str] = ..., value: _Optional[float] = ...) -> None: ...

class RetrievalContextRequest(_message.Message):
    __slots__ = ("space", "query", "tokens", "mode", "filter", "vector", "consistency", "token", "options", "tokenizer")
    SPACE_FIELD_NUMBER: _ClassVar[int]
    QUERY_FIELD_NUMBER: _ClassVar[int]
    TOKENS_FIELD_NUMBER: _ClassVar[int]
    MODE_FIELD_NUMBER: _ClassVar[int]
    FILTER_FIELD_NUMBER: _ClassVar[int]
    VECTOR_FIELD_NUMBER: _ClassVar[int]
    CONSISTENCY_FIELD_NUMBER: _ClassVar[int]
    TOKEN_FIELD_NUMBER: _ClassVar[int]
    OPTIONS_FIELD_NUMBER: _ClassVar[int]
    TOKENIZER_FIELD_NUMBER: _ClassVar[int]
    space: str
    query: str
    tokens: int
    mode: _text_pb2.SearchMode
    filter: str
    vector: _containers.RepeatedScalarFieldContainer[float]
    consistency: _engram_pb2.Consistency
    token: _engram_pb2.SessionToken
    options: SearchOptions
    tokenizer: str
    def __init__(self, space: _Optional[str] = ..., query: _Optional[str] = ..., tokens: _Optional[int] = ..., mode: _Optional[_Union[_text_pb2.SearchMode, str]] = ..., filter: _Optional[str] = ..., vector: _Optional[_Iterable[float]] = ..., consistency: _Optional[_Union[_engram_pb2.Consistency, str]] = ..., token: _Optional[_Union[_engram_pb2.SessionToken, _Mapping]] = ..., options: _Optional[_Union[SearchOptions, _Mapping]] = ..., tokenizer: _Optional[str] = ...) -> None: ...

class RetrievalContextResponse(_message.Message):
    __slots__ = ("text", "tokens", "passages", "token", "nothing_relevant")
    TEXT_FIELD_NUMBER: _ClassVar[int]
    TOKENS_FIELD_NUMBER: _ClassVar[int]
    PASSAGES_FIELD_NUMBER: _ClassVar[int]
    TOKEN_FIELD_NUMBER: _ClassVar[int]
    NOTHING_RELEVANT_FIELD_NUMBER: _ClassVar[int]
    text: str
    tokens: int
    passages: _containers.RepeatedCompositeFieldContainer[_text_pb2.ContextPassage]
    token: _engram_pb2.SessionToken
    nothing_relevant: bool
    def __init__(self, text: _Optional[str] = ..., tokens: _Optional[int] = ..., passages: _Optional[_Iterable[_Union[_text_pb2.ContextPassage, _Mapping]]] = ..., token: _Optional[_Union[_engram_pb2.SessionToken, _Mapping]] = ..., nothing_relevant: _Optional[bool] = ...) -> None: ...

class SupersedeRequest(_message.Message):
    __slots__ = ("space", "id", "supersedes", "valid_from")
    SPACE_FIELD_NUMBER: _ClassVar[int]
    ID_FIELD_NUMBER: _ClassVar[int]
    SUPERSEDES_FIELD_NUMBER: _ClassVar[int]
    VALID_FROM_FIELD_NUMBER: _ClassVar[int]
    space: str
    id: str
    supersedes: str
    valid_from: str
    def __init__(self, space: _Optional[str] = ..., id: _Optional[str] = ..., supersedes: _Optional[str] = ..., valid_from: _Optional[str] = ...) -> None: ...

class SupersedeResponse(_message.Message):
    __slots__ = ("valid_from_millis", "previous", "next", "token")
    VALID_FROM_MILLIS_FIELD_NUMBER: _ClassVar[int]
    PREVIOUS_FIELD_NUMBER: _ClassVar[int]
    NEXT_FIELD_NUMBER: _ClassVar[int]
    TOKEN_FIELD_NUMBER: _ClassVar[int]
    valid_from_millis: int
    previous: str
    next: str
    token: _engram_pb2.SessionToken
    def __init__(self, valid_from_millis: _Optional[int] = ..., previous: _Optional[str] = ..., next: _Optional[str] = ..., token: _Optional[_Union[_engram_pb2.SessionToken, _Mapping]] = ...) -> None: ...
