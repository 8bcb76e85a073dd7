from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class Codes(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    CODES_UNSPECIFIED: _ClassVar[Codes]
    CODES_F32: _ClassVar[Codes]
    CODES_INT8: _ClassVar[Codes]
    CODES_INT8_ON_DISK: _ClassVar[Codes]
    CODES_INT4: _ClassVar[Codes]
CODES_UNSPECIFIED: Codes
CODES_F32: Codes
CODES_INT8: Codes
CODES_INT8_ON_DISK: Codes
CODES_INT4: Codes

class SetCodesRequest(_message.Message):
    __slots__ = ("space", "codes")
    SPACE_FIELD_NUMBER: _ClassVar[int]
    CODES_FIELD_NUMBER: _ClassVar[int]
    space: str
    codes: Codes
    def __init__(self, space: _Optional[str] = ..., codes: _Optional[_Union[Codes, str]] = ...) -> None: ...

class DescribeIndexRequest(_message.Message):
    __slots__ = ("space",)
    SPACE_FIELD_NUMBER: _ClassVar[int]
    space: str
    def __init__(self, space: _Optional[str] = ...) -> None: ...

class IndexDescription(_message.Message):
    __slots__ = ("codes", "partitions_switching")
    CODES_FIELD_NUMBER: _ClassVar[int]
    PARTITIONS_SWITCHING_FIELD_NUMBER: _ClassVar[int]
    codes: Codes
    partitions_switching: int
    def __init__(self, codes: _Optional[_Union[Codes, str]] = ..., partitions_switching: _Optional[int] = ...) -> None: ...
