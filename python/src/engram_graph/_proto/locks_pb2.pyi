from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class ListOverdueLocksRequest(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class ListOverdueLocksResponse(_message.Message):
    __slots__ = ("locks",)
    LOCKS_FIELD_NUMBER: _ClassVar[int]
    locks: _containers.RepeatedCompositeFieldContainer[OverdueLock]
    def __init__(self, locks: _Optional[_Iterable[_Union[OverdueLock, _Mapping]]] = ...) -> None: ...

class OverdueLock(_message.Message):
    __slots__ = ("space", "partition", "transaction", "deciding_partition", "held_millis")
    SPACE_FIELD_NUMBER: _ClassVar[int]
    PARTITION_FIELD_NUMBER: _ClassVar[int]
    TRANSACTION_FIELD_NUMBER: _ClassVar[int]
    DECIDING_PARTITION_FIELD_NUMBER: _ClassVar[int]
    HELD_MILLIS_FIELD_NUMBER: _ClassVar[int]
    space: str
    partition: int
    transaction: str
    deciding_partition: int
    held_millis: int
    def __init__(self, space: _Optional[str] = ..., partition: _Optional[int] = ..., transaction: _Optional[str] = ..., deciding_partition: _Optional[int] = ..., held_millis: _Optional[int] = ...) -> None: ...
