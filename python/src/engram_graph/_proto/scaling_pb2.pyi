from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class SetScalingRequest(_message.Message):
    __slots__ = ("space", "read_replicas", "split_bytes")
    SPACE_FIELD_NUMBER: _ClassVar[int]
    READ_REPLICAS_FIELD_NUMBER: _ClassVar[int]
    SPLIT_BYTES_FIELD_NUMBER: _ClassVar[int]
    space: str
    read_replicas: int
    split_bytes: int
    def __init__(self, space: _Optional[str] = ..., read_replicas: _Optional[int] = ..., split_bytes: _Optional[int] = ...) -> None: ...

class GetLayoutRequest(_message.Message):
    __slots__ = ("space",)
    SPACE_FIELD_NUMBER: _ClassVar[int]
    space: str
    def __init__(self, space: _Optional[str] = ...) -> None: ...

class Layout(_message.Message):
    __slots__ = ("read_replicas", "split_bytes", "partitions", "addresses")
    class AddressesEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: int
        value: str
        def __init__(self, key: _Optional[int] = ..., value: _Optional[str] = ...) -> None: ...
    READ_REPLICAS_FIELD_NUMBER: _ClassVar[int]
    SPLIT_BYTES_FIELD_NUMBER: _ClassVar[int]
    PARTITIONS_FIELD_NUMBER: _ClassVar[int]
    ADDRESSES_FIELD_NUMBER: _ClassVar[int]
    read_replicas: int
    split_bytes: int
    partitions: _containers.RepeatedCompositeFieldContainer[PartitionLayout]
    addresses: _containers.ScalarMap[int, str]
    def __init__(self, read_replicas: _Optional[int] = ..., split_bytes: _Optional[int] = ..., partitions: _Optional[_Iterable[_Union[PartitionLayout, _Mapping]]] = ..., addresses: _Optional[_Mapping[int, str]] = ...) -> None: ...

class PartitionLayout(_message.Message):
    __slots__ = ("id", "slot_start", "slot_end", "primary", "voters", "read_replicas", "joining")
    ID_FIELD_NUMBER: _ClassVar[int]
    SLOT_START_FIELD_NUMBER: _ClassVar[int]
    SLOT_END_FIELD_NUMBER: _ClassVar[int]
    PRIMARY_FIELD_NUMBER: _ClassVar[int]
    VOTERS_FIELD_NUMBER: _ClassVar[int]
    READ_REPLICAS_FIELD_NUMBER: _ClassVar[int]
    JOINING_FIELD_NUMBER: _ClassVar[int]
    id: int
    slot_start: int
    slot_end: int
    primary: int
    voters: _containers.RepeatedScalarFieldContainer[int]
    read_replicas: _containers.RepeatedScalarFieldContainer[int]
    joining: _containers.RepeatedScalarFieldContainer[int]
    def __init__(self, id: _Optional[int] = ..., slot_start: _Optional[int] = ..., slot_end: _Optional[int] = ..., primary: _Optional[int] = ..., voters: _Optional[_Iterable[int]] = ..., read_replicas: _Optional[_Iterable[int]] = ..., joining: _Optional[_Iterable[int]] = ...) -> None: ...
