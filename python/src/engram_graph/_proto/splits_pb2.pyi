from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable
from typing import ClassVar as _ClassVar, Optional as _Optional

DESCRIPTOR: _descriptor.FileDescriptor

class SplitSpaceRequest(_message.Message):
    __slots__ = ("name", "partitions", "dry_run")
    NAME_FIELD_NUMBER: _ClassVar[int]
    PARTITIONS_FIELD_NUMBER: _ClassVar[int]
    DRY_RUN_FIELD_NUMBER: _ClassVar[int]
    name: str
    partitions: int
    dry_run: bool
    def __init__(self, name: _Optional[str] = ..., partitions: _Optional[int] = ..., dry_run: _Optional[bool] = ...) -> None: ...

class GetSplitRequest(_message.Message):
    __slots__ = ("name",)
    NAME_FIELD_NUMBER: _ClassVar[int]
    name: str
    def __init__(self, name: _Optional[str] = ...) -> None: ...

class SplitProgress(_message.Message):
    __slots__ = ("partitions", "target_partitions", "draining_nodes")
    PARTITIONS_FIELD_NUMBER: _ClassVar[int]
    TARGET_PARTITIONS_FIELD_NUMBER: _ClassVar[int]
    DRAINING_NODES_FIELD_NUMBER: _ClassVar[int]
    partitions: int
    target_partitions: int
    draining_nodes: _containers.RepeatedScalarFieldContainer[int]
    def __init__(self, partitions: _Optional[int] = ..., target_partitions: _Optional[int] = ..., draining_nodes: _Optional[_Iterable[int]] = ...) -> None: ...
