from engram_graph._proto import engram_pb2 as _engram_pb2
from engram_graph._proto import value_pb2 as _value_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class DocumentFormat(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    DOCUMENT_FORMAT_UNSPECIFIED: _ClassVar[DocumentFormat]
    DOCUMENT_FORMAT_TEXT: _ClassVar[DocumentFormat]
    DOCUMENT_FORMAT_MARKDOWN: _ClassVar[DocumentFormat]

class SearchMode(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    SEARCH_MODE_UNSPECIFIED: _ClassVar[SearchMode]
    SEARCH_MODE_VECTOR: _ClassVar[SearchMode]
    SEARCH_MODE_KEYWORD: _ClassVar[SearchMode]
    SEARCH_MODE_FUSED: _ClassVar[SearchMode]
    SEARCH_MODE_GRAPH: _ClassVar[SearchMode]

class ReembedState(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    REEMBED_STATE_UNSPECIFIED: _ClassVar[ReembedState]
    REEMBED_STATE_IDLE: _ClassVar[ReembedState]
    REEMBED_STATE_EMBEDDING: _ClassVar[ReembedState]
    REEMBED_STATE_SWITCHING: _ClassVar[ReembedState]
    REEMBED_STATE_CANCELLING: _ClassVar[ReembedState]
DOCUMENT_FORMAT_UNSPECIFIED: DocumentFormat
DOCUMENT_FORMAT_TEXT: DocumentFormat
DOCUMENT_FORMAT_MARKDOWN: DocumentFormat
SEARCH_MODE_UNSPECIFIED: SearchMode
SEARCH_MODE_VECTOR: SearchMode
SEARCH_MODE_KEYWORD: SearchMode
SEARCH_MODE_FUSED: SearchMode
SEARCH_MODE_GRAPH: SearchMode
REEMBED_STATE_UNSPECIFIED: ReembedState
REEMBED_STATE_IDLE: ReembedState
REEMBED_STATE_EMBEDDING: ReembedState
REEMBED_STATE_SWITCHING: ReembedState
REEMBED_STATE_CANCELLING: ReembedState

class Document(_message.Message):
    __slots__ = ("id", "text", "title", "format", "labels", "properties", "single_hit", "origin", "entities", "triples")
    class PropertiesEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: _value_pb2.Value
        def __init__(self, key: _Optional[str] = ..., value: _Optional[_Union[_value_pb2.Value, _Mapping]] = ...) -> None: ...
    ID_FIELD_NUMBER: _ClassVar[int]
    TEXT_FIELD_NUMBER: _ClassVar[int]
    TITLE_FIELD_NUMBER: _ClassVar[int]
    FORMAT_FIELD_NUMBER: _ClassVar[int]
    LABELS_FIELD_NUMBER: _ClassVar[int]
    PROPERTIES_FIELD_NUMBER: _ClassVar[int]
    SINGLE_HIT_FIELD_NUMBER: _ClassVar[int]
    ORIGIN_FIELD_NUMBER: _ClassVar[int]
    ENTITIES_FIELD_NUMBER: _ClassVar[int]
    TRIPLES_FIELD_NUMBER: _ClassVar[int]
    id: str
    text: str
    title: str
    format: DocumentFormat
    labels: _containers.RepeatedScalarFieldContainer[str]
    properties: _containers.MessageMap[str, _value_pb2.Value]
    single_hit: bool
    origin: str
    entities: _containers.RepeatedScalarFieldContainer[str]
    triples: _containers.RepeatedCompositeFieldContainer[Triple]
    def __init__(self, id: _Optional[str] = ..., text: _Optional[str] = ..., title: _Optional[str] = ..., format: _Optional[_Union[DocumentFormat, str]] = ..., labels: _Optional[_Iterable[str]] = ..., properties: _Optional[_Mapping[str, _value_pb2.Value]] = ..., single_hit: _Optional[bool] = ..., origin: _Optional[str] = ..., entities: _Optional[_Iterable[str]] = ..., triples: _Optional[_Iterable[_Union[Triple, _Mapping]]] = ...) -> None: ...

class Triple(_message.Message):
    __slots__ = ("subject", "predicate", "object")
    SUBJECT_FIELD_NUMBER: _ClassVar[int]
    PREDICATE_FIELD_NUMBER: _ClassVar[int]
    OBJECT_FIELD_NUMBER: _ClassVar[int]
    subject: str
    predicate: str
    object: str
    def __init__(self, subject: _Optional[str] = ..., predicate: _Optional[str] = ..., object: _Optional[str] = ...) -> None: ...

class AddRequest(_message.Message):
    __slots__ = ("space", "documents", "remove", "without_links")
    SPACE_FIELD_NUMBER: _ClassVar[int]
    DOCUMENTS_FIELD_NUMBER: _ClassVar[int]
    REMOVE_FIELD_NUMBER: _ClassVar[int]
    WITHOUT_LINKS_FIELD_NUMBER: _ClassVar[int]
    space: str
    documents: _containers.RepeatedCompositeFieldContainer[Document]
    remove: _containers.RepeatedScalarFieldContainer[str]
    without_links: bool
    def __init__(self, space: _Optional[str] = ..., documents: _Optional[_Iterable[_Union[Document, _Mapping]]] = ..., remove: _Optional[_Iterable[str]] = ..., without_links: _Optional[bool] = ...) -> None: ...

class AddResponse(_message.Message):
    __slots__ = ("documents", "complete", "chunks_written", "chunks_removed", "embedded", "cache_hits", "token")
    DOCUMENTS_FIELD_NUMBER: _ClassVar[int]
    COMPLETE_FIELD_NUMBER: _ClassVar[int]
    CHUNKS_WRITTEN_FIELD_NUMBER: _ClassVar[int]
    CHUNKS_REMOVED_FIELD_NUMBER: _ClassVar[int]
    EMBEDDED_FIELD_NUMBER: _ClassVar[int]
    CACHE_HITS_FIELD_NUMBER: _ClassVar[int]
    TOKEN_FIELD_NUMBER: _ClassVar[int]
    documents: _containers.RepeatedCompositeFieldContainer[AddedDocument]
    complete: bool
    chunks_written: int
    chunks_removed: int
    embedded: int
    cache_hits: int
    token: _engram_pb2.SessionToken
    def __init__(self, documents: _Optional[_Iterable[_Union[AddedDocument, _Mapping]]] = ..., complete: _Optional[bool] = ..., chunks_written: _Optional[int] = ..., chunks_removed: _Optional[int] = ..., embedded: _Optional[int] = ..., cache_hits: _Optional[int] = ..., token: _Optional[_Union[_engram_pb2.SessionToken, _Mapping]] = ...) -> None: ...

class AddedDocument(_message.Message):
    __slots__ = ("id", "done", "unchanged", "chunks")
    ID_FIELD_NUMBER: _ClassVar[int]
    DONE_FIELD_NUMBER: _ClassVar[int]
    UNCHANGED_FIELD_NUMBER: _ClassVar[int]
    CHUNKS_FIELD_NUMBER: _ClassVar[int]
    id: str
    done: bool
    unchanged: bool
    chunks: int
    def __init__(self, id: _Optional[str] = ..., done: _Optional[bool] = ..., unchanged: _Optional[bool] = ..., chunks: _Optional[int] = ...) -> None: ...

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

class SearchRequest(_message.Message):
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
    mode: SearchMode
    limit: int
    filter: str
    explain: bool
    with_content: bool
    vector: _containers.RepeatedScalarFieldContainer[float]
    consistency: _engram_pb2.Consistency
    token: _engram_pb2.SessionToken
    options: SearchOptions
    def __init__(self, space: _Optional[str] = ..., query: _Optional[str] = ..., mode: _Optional[_Union[SearchMode, str]] = ..., limit: _Optional[int] = ..., filter: _Optional[str] = ..., explain: _Optional[bool] = ..., with_content: _Optional[bool] = ..., vector: _Optional[_Iterable[float]] = ..., consistency: _Optional[_Union[_engram_pb2.Consistency, str]] = ..., token: _Optional[_Union[_engram_pb2.SessionToken, _Mapping]] = ..., options: _Optional[_Union[SearchOptions, _Mapping]] = ...) -> None: ...

class SearchResponse(_message.Message):
    __slots__ = ("hits", "truncated", "token", "nothing_relevant")
    HITS_FIELD_NUMBER: _ClassVar[int]
    TRUNCATED_FIELD_NUMBER: _ClassVar[int]
    TOKEN_FIELD_NUMBER: _ClassVar[int]
    NOTHING_RELEVANT_FIELD_NUMBER: _ClassVar[int]
    hits: _containers.RepeatedCompositeFieldContainer[SearchHit]
    truncated: bool
    token: _engram_pb2.SessionToken
    nothing_relevant: bool
    def __init__(self, hits: _Optional[_Iterable[_Union[SearchHit, _Mapping]]] = ..., truncated: _Optional[bool] = ..., token: _Optional[_Union[_engram_pb2.SessionToken, _Mapping]] = ..., nothing_relevant: _Optional[bool] = ...) -> None: ...

class SearchHit(_message.Message):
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
    explanation: SearchExplanation
    relevance: float
    signals: _containers.RepeatedCompositeFieldContainer[Signal]
    def __init__(self, id: _Optional[str] = ..., score: _Optional[float] = ..., memory: _Optional[_Union[_engram_pb2.Memory, _Mapping]] = ..., explanation: _Optional[_Union[SearchExplanation, _Mapping]] = ..., relevance: _Optional[float] = ..., signals: _Optional[_Iterable[_Union[Signal, _Mapping]]] = ...) -> None: ...

class Signal(_message.Message):
    __slots__ = ("name", "value")
    NAME_FIELD_NUMBER: _ClassVar[int]
    VALUE_FIELD_NUMBER: _ClassVar[int]
    name: str
    value: float
    def __init__(self, name: _Optional[str] = ..., value: _Optional[float] = ...) -> None: ...

class SearchExplanation(_message.Message):
    __slots__ = ("vector", "keyword", "relevance", "activation", "path", "episodes", "support")
    VECTOR_FIELD_NUMBER: _ClassVar[int]
    KEYWORD_FIELD_NUMBER: _ClassVar[int]
    RELEVANCE_FIELD_NUMBER: _ClassVar[int]
    ACTIVATION_FIELD_NUMBER: _ClassVar[int]
    PATH_FIELD_NUMBER: _ClassVar[int]
    EPISODES_FIELD_NUMBER: _ClassVar[int]
    SUPPORT_FIELD_NUMBER: _ClassVar[int]
    vector: float
    keyword: float
    relevance: float
    activation: float
    path: _containers.RepeatedCompositeFieldContainer[_engram_pb2.WalkStep]
    episodes: _containers.RepeatedScalarFieldContainer[str]
    support: int
    def __init__(self, vector: _Optional[float] = ..., keyword: _Optional[float] = ..., relevance: _Optional[float] = ..., activation: _Optional[float] = ..., path: _Optional[_Iterable[_Union[_engram_pb2.WalkStep, _Mapping]]] = ..., episodes: _Optional[_Iterable[str]] = ..., support: _Optional[int] = ...) -> None: ...

class ContextRequest(_message.Message):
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
    mode: SearchMode
    filter: str
    vector: _containers.RepeatedScalarFieldContainer[float]
    consistency: _engram_pb2.Consistency
    token: _engram_pb2.SessionToken
    options: SearchOptions
    tokenizer: str
    def __init__(self, space: _Optional[str] = ..., query: _Optional[str] = ..., tokens: _Optional[int] = ..., mode: _Optional[_Union[SearchMode, str]] = ..., filter: _Optional[str] = ..., vector: _Optional[_Iterable[float]] = ..., consistency: _Optional[_Union[_engram_pb2.Consistency, str]] = ..., token: _Optional[_Union[_engram_pb2.SessionToken, _Mapping]] = ..., options: _Optional[_Union[SearchOptions, _Mapping]] = ..., tokenizer: _Optional[str] = ...) -> None: ...

class ContextResponse(_message.Message):
    __slots__ = ("text", "tokens", "passages", "token", "nothing_relevant")
    TEXT_FIELD_NUMBER: _ClassVar[int]
    TOKENS_FIELD_NUMBER: _ClassVar[int]
    PASSAGES_FIELD_NUMBER: _ClassVar[int]
    TOKEN_FIELD_NUMBER: _ClassVar[int]
    NOTHING_RELEVANT_FIELD_NUMBER: _ClassVar[int]
    text: str
    tokens: int
    passages: _containers.RepeatedCompositeFieldContainer[ContextPassage]
    token: _engram_pb2.SessionToken
    nothing_relevant: bool
    def __init__(self, text: _Optional[str] = ..., tokens: _Optional[int] = ..., passages: _Optional[_Iterable[_Union[ContextPassage, _Mapping]]] = ..., token: _Optional[_Union[_engram_pb2.SessionToken, _Mapping]] = ..., nothing_relevant: _Optional[bool] = ...) -> None: ...

class ContextPassage(_message.Message):
    __slots__ = ("id", "score", "truncated")
    ID_FIELD_NUMBER: _ClassVar[int]
    SCORE_FIELD_NUMBER: _ClassVar[int]
    TRUNCATED_FIELD_NUMBER: _ClassVar[int]
    id: str
    score: float
    truncated: bool
    def __init__(self, id: _Optional[str] = ..., score: _Optional[float] = ..., truncated: _Optional[bool] = ...) -> None: ...

class IndexKeywordsRequest(_message.Message):
    __slots__ = ("space",)
    SPACE_FIELD_NUMBER: _ClassVar[int]
    space: str
    def __init__(self, space: _Optional[str] = ...) -> None: ...

class IndexKeywordsResponse(_message.Message):
    __slots__ = ("pending",)
    PENDING_FIELD_NUMBER: _ClassVar[int]
    pending: int
    def __init__(self, pending: _Optional[int] = ...) -> None: ...

class ReembedRequest(_message.Message):
    __slots__ = ("space", "embedder", "drop_vectors_without_content", "cancel", "revision", "drop_history")
    SPACE_FIELD_NUMBER: _ClassVar[int]
    EMBEDDER_FIELD_NUMBER: _ClassVar[int]
    DROP_VECTORS_WITHOUT_CONTENT_FIELD_NUMBER: _ClassVar[int]
    CANCEL_FIELD_NUMBER: _ClassVar[int]
    REVISION_FIELD_NUMBER: _ClassVar[int]
    DROP_HISTORY_FIELD_NUMBER: _ClassVar[int]
    space: str
    embedder: str
    drop_vectors_without_content: bool
    cancel: bool
    revision: int
    drop_history: bool
    def __init__(self, space: _Optional[str] = ..., embedder: _Optional[str] = ..., drop_vectors_without_content: _Optional[bool] = ..., cancel: _Optional[bool] = ..., revision: _Optional[int] = ..., drop_history: _Optional[bool] = ...) -> None: ...

class ReembedResponse(_message.Message):
    __slots__ = ("state", "embedder", "embedding_model", "dimension", "target", "embedded", "total", "failure", "revision")
    STATE_FIELD_NUMBER: _ClassVar[int]
    EMBEDDER_FIELD_NUMBER: _ClassVar[int]
    EMBEDDING_MODEL_FIELD_NUMBER: _ClassVar[int]
    DIMENSION_FIELD_NUMBER: _ClassVar[int]
    TARGET_FIELD_NUMBER: _ClassVar[int]
    EMBEDDED_FIELD_NUMBER: _ClassVar[int]
    TOTAL_FIELD_NUMBER: _ClassVar[int]
    FAILURE_FIELD_NUMBER: _ClassVar[int]
    REVISION_FIELD_NUMBER: _ClassVar[int]
    state: ReembedState
    embedder: str
    embedding_model: str
    dimension: int
    target: str
    embedded: int
    total: int
    failure: str
    revision: int
    def __init__(self, state: _Optional[_Union[ReembedState, str]] = ..., embedder: _Optional[str] = ..., embedding_model: _Optional[str] = ..., dimension: _Optional[int] = ..., target: _Optional[str] = ..., embedded: _Optional[int] = ..., total: _Optional[int] = ..., failure: _Optional[str] = ..., revision: _Optional[int] = ...) -> None: ...
