from engram_graph._proto import engram_pb2 as _engram_pb2
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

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
