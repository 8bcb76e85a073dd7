from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class CompactRequest(_message.Message):
    __slots__ = ("run",)
    RUN_FIELD_NUMBER: _ClassVar[int]
    run: int
    def __init__(self, run: _Optional[int] = ...) -> None: ...

class CompactResponse(_message.Message):
    __slots__ = ("nodes",)
    NODES_FIELD_NUMBER: _ClassVar[int]
    nodes: _containers.RepeatedCompositeFieldContainer[NodeCompaction]
    def __init__(self, nodes: _Optional[_Iterable[_Union[NodeCompaction, _Mapping]]] = ...) -> None: ...

class NodeCompaction(_message.Message):
    __slots__ = ("node", "finished", "bytes_before", "bytes_after", "problem")
    NODE_FIELD_NUMBER: _ClassVar[int]
    FINISHED_FIELD_NUMBER: _ClassVar[int]
    BYTES_BEFORE_FIELD_NUMBER: _ClassVar[int]
    BYTES_AFTER_FIELD_NUMBER: _ClassVar[int]
    PROBLEM_FIELD_NUMBER: _ClassVar[int]
    node: int
    finished: bool
    bytes_before: int
    bytes_after: int
    problem: str
    def __init__(self, node: _Optional[int] = ..., finished: _Optional[bool] = ..., bytes_before: _Optional[int] = ..., bytes_after: _Optional[int] = ..., problem: _Optional[str] = ...) -> None: ...

class DescribeDisksRequest(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class DescribeDisksResponse(_message.Message):
    __slots__ = ("full_nodes",)
    FULL_NODES_FIELD_NUMBER: _ClassVar[int]
    full_nodes: _containers.RepeatedScalarFieldContainer[int]
    def __init__(self, full_nodes: _Optional[_Iterable[int]] = ...) -> None: ...
