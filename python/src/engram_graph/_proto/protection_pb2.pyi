from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from typing import ClassVar as _ClassVar, Optional as _Optional

DESCRIPTOR: _descriptor.FileDescriptor

class SetProtectionRequest(_message.Message):
    __slots__ = ("space", "is_protected", "keeps_long_ids")
    SPACE_FIELD_NUMBER: _ClassVar[int]
    IS_PROTECTED_FIELD_NUMBER: _ClassVar[int]
    KEEPS_LONG_IDS_FIELD_NUMBER: _ClassVar[int]
    space: str
    is_protected: bool
    keeps_long_ids: bool
    def __init__(self, space: _Optional[str] = ..., is_protected: _Optional[bool] = ..., keeps_long_ids: _Optional[bool] = ...) -> None: ...

class GetProtectionRequest(_message.Message):
    __slots__ = ("space",)
    SPACE_FIELD_NUMBER: _ClassVar[int]
    space: str
    def __init__(self, space: _Optional[str] = ...) -> None: ...

class SpaceProtection(_message.Message):
    __slots__ = ("is_protected", "has_short_ids")
    IS_PROTECTED_FIELD_NUMBER: _ClassVar[int]
    HAS_SHORT_IDS_FIELD_NUMBER: _ClassVar[int]
    is_protected: bool
    has_short_ids: bool
    def __init__(self, is_protected: _Optional[bool] = ..., has_short_ids: _Optional[bool] = ...) -> None: ...
