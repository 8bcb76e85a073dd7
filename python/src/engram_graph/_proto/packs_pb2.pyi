from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable
from typing import ClassVar as _ClassVar, Optional as _Optional

DESCRIPTOR: _descriptor.FileDescriptor

class ReadForPackRequest(_message.Message):
    __slots__ = ("space",)
    SPACE_FIELD_NUMBER: _ClassVar[int]
    space: str
    def __init__(self, space: _Optional[str] = ...) -> None: ...

class PackInput(_message.Message):
    __slots__ = ("origin", "records", "last", "has_short_ids", "moved_ids")
    ORIGIN_FIELD_NUMBER: _ClassVar[int]
    RECORDS_FIELD_NUMBER: _ClassVar[int]
    LAST_FIELD_NUMBER: _ClassVar[int]
    HAS_SHORT_IDS_FIELD_NUMBER: _ClassVar[int]
    MOVED_IDS_FIELD_NUMBER: _ClassVar[int]
    origin: bytes
    records: bytes
    last: bool
    has_short_ids: bool
    moved_ids: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, origin: _Optional[bytes] = ..., records: _Optional[bytes] = ..., last: _Optional[bool] = ..., has_short_ids: _Optional[bool] = ..., moved_ids: _Optional[_Iterable[str]] = ...) -> None: ...
