from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable
from typing import ClassVar as _ClassVar, Optional as _Optional

DESCRIPTOR: _descriptor.FileDescriptor

class SetProtectionRequest(_message.Message):
    __slots__ = ("space", "is_protected", "keeps_long_ids", "moved_ids")
    SPACE_FIELD_NUMBER: _ClassVar[int]
    IS_PROTECTED_FIELD_NUMBER: _ClassVar[int]
    KEEPS_LONG_IDS_FIELD_NUMBER: _ClassVar[int]
    MOVED_IDS_FIELD_NUMBER: _ClassVar[int]
    space: str
    is_protected: bool
    keeps_long_ids: bool
    moved_ids: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, space: _Optional[str] = ..., is_protected: _Optional[bool] = ..., keeps_long_ids: _Optional[bool] = ..., moved_ids: _Optional[_Iterable[str]] = ...) -> None: ...

class GetProtectionRequest(_message.Message):
    __slots__ = ("space",)
    SPACE_FIELD_NUMBER: _ClassVar[int]
    space: str
    def __init__(self, space: _Optional[str] = ...) -> None: ...

class SpaceProtection(_message.Message):
    __slots__ = ("is_protected", "has_short_ids", "moved_ids")
    IS_PROTECTED_FIELD_NUMBER: _ClassVar[int]
    HAS_SHORT_IDS_FIELD_NUMBER: _ClassVar[int]
    MOVED_IDS_FIELD_NUMBER: _ClassVar[int]
    is_protected: bool
    has_short_ids: bool
    moved_ids: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, is_protected: _Optional[bool] = ..., has_short_ids: _Optional[bool] = ..., moved_ids: _Optional[_Iterable[str]] = ...) -> None: ...
