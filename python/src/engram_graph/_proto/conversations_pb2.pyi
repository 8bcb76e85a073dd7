from engram_graph._proto import engram_pb2 as _engram_pb2
from engram_graph._proto import value_pb2 as _value_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class MessageOutcome(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    MESSAGE_OUTCOME_UNSPECIFIED: _ClassVar[MessageOutcome]
    MESSAGE_OUTCOME_ADDED: _ClassVar[MessageOutcome]
    MESSAGE_OUTCOME_CHANGED: _ClassVar[MessageOutcome]
    MESSAGE_OUTCOME_UNCHANGED: _ClassVar[MessageOutcome]
    MESSAGE_OUTCOME_SKIPPED: _ClassVar[MessageOutcome]
MESSAGE_OUTCOME_UNSPECIFIED: MessageOutcome
MESSAGE_OUTCOME_ADDED: MessageOutcome
MESSAGE_OUTCOME_CHANGED: MessageOutcome
MESSAGE_OUTCOME_UNCHANGED: MessageOutcome
MESSAGE_OUTCOME_SKIPPED: MessageOutcome

class AddMessagesRequest(_message.Message):
    __slots__ = ("space", "messages", "session", "append", "continuation", "request", "more", "allow_partial")
    class ContinuationEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    SPACE_FIELD_NUMBER: _ClassVar[int]
    MESSAGES_FIELD_NUMBER: _ClassVar[int]
    SESSION_FIELD_NUMBER: _ClassVar[int]
    APPEND_FIELD_NUMBER: _ClassVar[int]
    CONTINUATION_FIELD_NUMBER: _ClassVar[int]
    REQUEST_FIELD_NUMBER: _ClassVar[int]
    MORE_FIELD_NUMBER: _ClassVar[int]
    ALLOW_PARTIAL_FIELD_NUMBER: _ClassVar[int]
    space: str
    messages: _containers.RepeatedCompositeFieldContainer[_value_pb2.Value]
    session: str
    append: bool
    continuation: _containers.ScalarMap[str, str]
    request: _engram_pb2.RequestId
    more: bool
    allow_partial: bool
    def __init__(self, space: _Optional[str] = ..., messages: _Optional[_Iterable[_Union[_value_pb2.Value, _Mapping]]] = ..., session: _Optional[str] = ..., append: _Optional[bool] = ..., continuation: _Optional[_Mapping[str, str]] = ..., request: _Optional[_Union[_engram_pb2.RequestId, _Mapping]] = ..., more: _Optional[bool] = ..., allow_partial: _Optional[bool] = ...) -> None: ...

class AddMessagesResponse(_message.Message):
    __slots__ = ("messages", "continuation", "embedded", "cache_hits", "token")
    class ContinuationEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    MESSAGES_FIELD_NUMBER: _ClassVar[int]
    CONTINUATION_FIELD_NUMBER: _ClassVar[int]
    EMBEDDED_FIELD_NUMBER: _ClassVar[int]
    CACHE_HITS_FIELD_NUMBER: _ClassVar[int]
    TOKEN_FIELD_NUMBER: _ClassVar[int]
    messages: _containers.RepeatedCompositeFieldContainer[AddedMessage]
    continuation: _containers.ScalarMap[str, str]
    embedded: int
    cache_hits: int
    token: _engram_pb2.SessionToken
    def __init__(self, messages: _Optional[_Iterable[_Union[AddedMessage, _Mapping]]] = ..., continuation: _Optional[_Mapping[str, str]] = ..., embedded: _Optional[int] = ..., cache_hits: _Optional[int] = ..., token: _Optional[_Union[_engram_pb2.SessionToken, _Mapping]] = ...) -> None: ...

class AddedMessage(_message.Message):
    __slots__ = ("id", "outcome")
    ID_FIELD_NUMBER: _ClassVar[int]
    OUTCOME_FIELD_NUMBER: _ClassVar[int]
    id: str
    outcome: MessageOutcome
    def __init__(self, id: _Optional[str] = ..., outcome: _Optional[_Union[MessageOutcome, str]] = ...) -> None: ...

class ListMessagesRequest(_message.Message):
    __slots__ = ("space", "session", "limit", "before", "consistency", "token")
    SPACE_FIELD_NUMBER: _ClassVar[int]
    SESSION_FIELD_NUMBER: _ClassVar[int]
    LIMIT_FIELD_NUMBER: _ClassVar[int]
    BEFORE_FIELD_NUMBER: _ClassVar[int]
    CONSISTENCY_FIELD_NUMBER: _ClassVar[int]
    TOKEN_FIELD_NUMBER: _ClassVar[int]
    space: str
    session: str
    limit: int
    before: int
    consistency: _engram_pb2.Consistency
    token: _engram_pb2.SessionToken
    def __init__(self, space: _Optional[str] = ..., session: _Optional[str] = ..., limit: _Optional[int] = ..., before: _Optional[int] = ..., consistency: _Optional[_Union[_engram_pb2.Consistency, str]] = ..., token: _Optional[_Union[_engram_pb2.SessionToken, _Mapping]] = ...) -> None: ...

class ListMessagesResponse(_message.Message):
    __slots__ = ("messages", "token")
    MESSAGES_FIELD_NUMBER: _ClassVar[int]
    TOKEN_FIELD_NUMBER: _ClassVar[int]
    messages: _containers.RepeatedCompositeFieldContainer[ChatMessage]
    token: _engram_pb2.SessionToken
    def __init__(self, messages: _Optional[_Iterable[_Union[ChatMessage, _Mapping]]] = ..., token: _Optional[_Union[_engram_pb2.SessionToken, _Mapping]] = ...) -> None: ...

class ChatMessage(_message.Message):
    __slots__ = ("id", "session", "position", "time_millis", "speaker", "role", "text", "labels", "properties")
    class PropertiesEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: _value_pb2.Value
        def __init__(self, key: _Optional[str] = ..., value: _Optional[_Union[_value_pb2.Value, _Mapping]] = ...) -> None: ...
    ID_FIELD_NUMBER: _ClassVar[int]
    SESSION_FIELD_NUMBER: _ClassVar[int]
    POSITION_FIELD_NUMBER: _ClassVar[int]
    TIME_MILLIS_FIELD_NUMBER: _ClassVar[int]
    SPEAKER_FIELD_NUMBER: _ClassVar[int]
    ROLE_FIELD_NUMBER: _ClassVar[int]
    TEXT_FIELD_NUMBER: _ClassVar[int]
    LABELS_FIELD_NUMBER: _ClassVar[int]
    PROPERTIES_FIELD_NUMBER: _ClassVar[int]
    id: str
    session: str
    position: int
    time_millis: int
    speaker: str
    role: str
    text: str
    labels: _containers.RepeatedScalarFieldContainer[str]
    properties: _containers.MessageMap[str, _value_pb2.Value]
    def __init__(self, id: _Optional[str] = ..., session: _Optional[str] = ..., position: _Optional[int] = ..., time_millis: _Optional[int] = ..., speaker: _Optional[str] = ..., role: _Optional[str] = ..., text: _Optional[str] = ..., labels: _Optional[_Iterable[str]] = ..., properties: _Optional[_Mapping[str, _value_pb2.Value]] = ...) -> None: ...
