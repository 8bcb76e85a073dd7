from engram_graph._proto import engram_pb2 as _engram_pb2
from engram_graph._proto import value_pb2 as _value_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class QueryRequest(_message.Message):
    __slots__ = ("space", "text", "parameters", "transaction", "read_only", "consistency", "token")
    class ParametersEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: _value_pb2.Value
        def __init__(self, key: _Optional[str] = ..., value: _Optional[_Union[_value_pb2.Value, _Mapping]] = ...) -> None: ...
    SPACE_FIELD_NUMBER: _ClassVar[int]
    TEXT_FIELD_NUMBER: _ClassVar[int]
    PARAMETERS_FIELD_NUMBER: _ClassVar[int]
    TRANSACTION_FIELD_NUMBER: _ClassVar[int]
    READ_ONLY_FIELD_NUMBER: _ClassVar[int]
    CONSISTENCY_FIELD_NUMBER: _ClassVar[int]
    TOKEN_FIELD_NUMBER: _ClassVar[int]
    space: str
    text: str
    parameters: _containers.MessageMap[str, _value_pb2.Value]
    transaction: str
    read_only: bool
    consistency: _engram_pb2.Consistency
    token: _engram_pb2.SessionToken
    def __init__(self, space: _Optional[str] = ..., text: _Optional[str] = ..., parameters: _Optional[_Mapping[str, _value_pb2.Value]] = ..., transaction: _Optional[str] = ..., read_only: _Optional[bool] = ..., consistency: _Optional[_Union[_engram_pb2.Consistency, str]] = ..., token: _Optional[_Union[_engram_pb2.SessionToken, _Mapping]] = ...) -> None: ...

class QueryResponse(_message.Message):
    __slots__ = ("columns", "rows", "changes", "plan", "token")
    class ChangesEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: int
        def __init__(self, key: _Optional[str] = ..., value: _Optional[int] = ...) -> None: ...
    COLUMNS_FIELD_NUMBER: _ClassVar[int]
    ROWS_FIELD_NUMBER: _ClassVar[int]
    CHANGES_FIELD_NUMBER: _ClassVar[int]
    PLAN_FIELD_NUMBER: _ClassVar[int]
    TOKEN_FIELD_NUMBER: _ClassVar[int]
    columns: _containers.RepeatedScalarFieldContainer[str]
    rows: _containers.RepeatedCompositeFieldContainer[QueryRow]
    changes: _containers.ScalarMap[str, int]
    plan: _containers.RepeatedCompositeFieldContainer[PlanOperator]
    token: _engram_pb2.SessionToken
    def __init__(self, columns: _Optional[_Iterable[str]] = ..., rows: _Optional[_Iterable[_Union[QueryRow, _Mapping]]] = ..., changes: _Optional[_Mapping[str, int]] = ..., plan: _Optional[_Iterable[_Union[PlanOperator, _Mapping]]] = ..., token: _Optional[_Union[_engram_pb2.SessionToken, _Mapping]] = ...) -> None: ...

class QueryRow(_message.Message):
    __slots__ = ("values",)
    VALUES_FIELD_NUMBER: _ClassVar[int]
    values: _containers.RepeatedCompositeFieldContainer[_value_pb2.Value]
    def __init__(self, values: _Optional[_Iterable[_Union[_value_pb2.Value, _Mapping]]] = ...) -> None: ...

class PlanOperator(_message.Message):
    __slots__ = ("depth", "name", "details", "estimated_rows", "rows")
    DEPTH_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    DETAILS_FIELD_NUMBER: _ClassVar[int]
    ESTIMATED_ROWS_FIELD_NUMBER: _ClassVar[int]
    ROWS_FIELD_NUMBER: _ClassVar[int]
    depth: int
    name: str
    details: str
    estimated_rows: float
    rows: int
    def __init__(self, depth: _Optional[int] = ..., name: _Optional[str] = ..., details: _Optional[str] = ..., estimated_rows: _Optional[float] = ..., rows: _Optional[int] = ...) -> None: ...

class BeginRequest(_message.Message):
    __slots__ = ("space",)
    SPACE_FIELD_NUMBER: _ClassVar[int]
    space: str
    def __init__(self, space: _Optional[str] = ...) -> None: ...

class BeginResponse(_message.Message):
    __slots__ = ("transaction",)
    TRANSACTION_FIELD_NUMBER: _ClassVar[int]
    transaction: str
    def __init__(self, transaction: _Optional[str] = ...) -> None: ...

class TransactionRequest(_message.Message):
    __slots__ = ("space", "transaction")
    SPACE_FIELD_NUMBER: _ClassVar[int]
    TRANSACTION_FIELD_NUMBER: _ClassVar[int]
    space: str
    transaction: str
    def __init__(self, space: _Optional[str] = ..., transaction: _Optional[str] = ...) -> None: ...

class CommitResponse(_message.Message):
    __slots__ = ("token",)
    TOKEN_FIELD_NUMBER: _ClassVar[int]
    token: _engram_pb2.SessionToken
    def __init__(self, token: _Optional[_Union[_engram_pb2.SessionToken, _Mapping]] = ...) -> None: ...

class RollbackResponse(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...
