from google.protobuf.internal import containers as _containers
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class TerminationOutcome(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    TERMINATION_OUTCOME_UNSPECIFIED: _ClassVar[TerminationOutcome]
    TERMINATION_OUTCOME_TERMINATED: _ClassVar[TerminationOutcome]
    TERMINATION_OUTCOME_COMMITTING: _ClassVar[TerminationOutcome]
    TERMINATION_OUTCOME_NOT_FOUND: _ClassVar[TerminationOutcome]
TERMINATION_OUTCOME_UNSPECIFIED: TerminationOutcome
TERMINATION_OUTCOME_TERMINATED: TerminationOutcome
TERMINATION_OUTCOME_COMMITTING: TerminationOutcome
TERMINATION_OUTCOME_NOT_FOUND: TerminationOutcome

class ListTransactionsRequest(_message.Message):
    __slots__ = ("space",)
    SPACE_FIELD_NUMBER: _ClassVar[int]
    space: str
    def __init__(self, space: _Optional[str] = ...) -> None: ...

class ListTransactionsResponse(_message.Message):
    __slots__ = ("transactions", "silent_nodes", "omitted")
    TRANSACTIONS_FIELD_NUMBER: _ClassVar[int]
    SILENT_NODES_FIELD_NUMBER: _ClassVar[int]
    OMITTED_FIELD_NUMBER: _ClassVar[int]
    transactions: _containers.RepeatedCompositeFieldContainer[RunningTransaction]
    silent_nodes: _containers.RepeatedScalarFieldContainer[int]
    omitted: int
    def __init__(self, transactions: _Optional[_Iterable[_Union[RunningTransaction, _Mapping]]] = ..., silent_nodes: _Optional[_Iterable[int]] = ..., omitted: _Optional[int] = ...) -> None: ...

class RunningTransaction(_message.Message):
    __slots__ = ("id", "node", "space", "caller", "address", "statement", "status", "started_millis", "elapsed_millis", "memory_bytes")
    ID_FIELD_NUMBER: _ClassVar[int]
    NODE_FIELD_NUMBER: _ClassVar[int]
    SPACE_FIELD_NUMBER: _ClassVar[int]
    CALLER_FIELD_NUMBER: _ClassVar[int]
    ADDRESS_FIELD_NUMBER: _ClassVar[int]
    STATEMENT_FIELD_NUMBER: _ClassVar[int]
    STATUS_FIELD_NUMBER: _ClassVar[int]
    STARTED_MILLIS_FIELD_NUMBER: _ClassVar[int]
    ELAPSED_MILLIS_FIELD_NUMBER: _ClassVar[int]
    MEMORY_BYTES_FIELD_NUMBER: _ClassVar[int]
    id: str
    node: int
    space: str
    caller: str
    address: str
    statement: str
    status: str
    started_millis: int
    elapsed_millis: int
    memory_bytes: int
    def __init__(self, id: _Optional[str] = ..., node: _Optional[int] = ..., space: _Optional[str] = ..., caller: _Optional[str] = ..., address: _Optional[str] = ..., statement: _Optional[str] = ..., status: _Optional[str] = ..., started_millis: _Optional[int] = ..., elapsed_millis: _Optional[int] = ..., memory_bytes: _Optional[int] = ...) -> None: ...

class TerminateTransactionsRequest(_message.Message):
    __slots__ = ("ids",)
    IDS_FIELD_NUMBER: _ClassVar[int]
    ids: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, ids: _Optional[_Iterable[str]] = ...) -> None: ...

class TerminateTransactionsResponse(_message.Message):
    __slots__ = ("terminations",)
    TERMINATIONS_FIELD_NUMBER: _ClassVar[int]
    terminations: _containers.RepeatedCompositeFieldContainer[Termination]
    def __init__(self, terminations: _Optional[_Iterable[_Union[Termination, _Mapping]]] = ...) -> None: ...

class Termination(_message.Message):
    __slots__ = ("id", "caller", "outcome")
    ID_FIELD_NUMBER: _ClassVar[int]
    CALLER_FIELD_NUMBER: _ClassVar[int]
    OUTCOME_FIELD_NUMBER: _ClassVar[int]
    id: str
    caller: str
    outcome: TerminationOutcome
    def __init__(self, id: _Optional[str] = ..., caller: _Optional[str] = ..., outcome: _Optional[_Union[TerminationOutcome, str]] = ...) -> None: ...

class ListStatementStatisticsRequest(_message.Message):
    __slots__ = ("space", "limit")
    SPACE_FIELD_NUMBER: _ClassVar[int]
    LIMIT_FIELD_NUMBER: _ClassVar[int]
    space: str
    limit: int
    def __init__(self, space: _Optional[str] = ..., limit: _Optional[int] = ...) -> None: ...

class ListStatementStatisticsResponse(_message.Message):
    __slots__ = ("statements", "silent_nodes")
    STATEMENTS_FIELD_NUMBER: _ClassVar[int]
    SILENT_NODES_FIELD_NUMBER: _ClassVar[int]
    statements: _containers.RepeatedCompositeFieldContainer[StatementStatistics]
    silent_nodes: _containers.RepeatedScalarFieldContainer[int]
    def __init__(self, statements: _Optional[_Iterable[_Union[StatementStatistics, _Mapping]]] = ..., silent_nodes: _Optional[_Iterable[int]] = ...) -> None: ...

class StatementStatistics(_message.Message):
    __slots__ = ("shape", "space", "caller", "calls", "failures", "total_micros", "max_micros", "max_memory_bytes")
    SHAPE_FIELD_NUMBER: _ClassVar[int]
    SPACE_FIELD_NUMBER: _ClassVar[int]
    CALLER_FIELD_NUMBER: _ClassVar[int]
    CALLS_FIELD_NUMBER: _ClassVar[int]
    FAILURES_FIELD_NUMBER: _ClassVar[int]
    TOTAL_MICROS_FIELD_NUMBER: _ClassVar[int]
    MAX_MICROS_FIELD_NUMBER: _ClassVar[int]
    MAX_MEMORY_BYTES_FIELD_NUMBER: _ClassVar[int]
    shape: str
    space: str
    caller: str
    calls: int
    failures: int
    total_micros: int
    max_micros: int
    max_memory_bytes: int
    def __init__(self, shape: _Optional[str] = ..., space: _Optional[str] = ..., caller: _Optional[str] = ..., calls: _Optional[int] = ..., failures: _Optional[int] = ..., total_micros: _Optional[int] = ..., max_micros: _Optional[int] = ..., max_memory_bytes: _Optional[int] = ...) -> None: ...

class ListJobsRequest(_message.Message):
    __slots__ = ("space",)
    SPACE_FIELD_NUMBER: _ClassVar[int]
    space: str
    def __init__(self, space: _Optional[str] = ...) -> None: ...

class ListJobsResponse(_message.Message):
    __slots__ = ("jobs",)
    JOBS_FIELD_NUMBER: _ClassVar[int]
    jobs: _containers.RepeatedCompositeFieldContainer[BackgroundJob]
    def __init__(self, jobs: _Optional[_Iterable[_Union[BackgroundJob, _Mapping]]] = ...) -> None: ...

class BackgroundJob(_message.Message):
    __slots__ = ("kind", "space", "done", "total", "unit", "detail")
    KIND_FIELD_NUMBER: _ClassVar[int]
    SPACE_FIELD_NUMBER: _ClassVar[int]
    DONE_FIELD_NUMBER: _ClassVar[int]
    TOTAL_FIELD_NUMBER: _ClassVar[int]
    UNIT_FIELD_NUMBER: _ClassVar[int]
    DETAIL_FIELD_NUMBER: _ClassVar[int]
    kind: str
    space: str
    done: int
    total: int
    unit: str
    detail: str
    def __init__(self, kind: _Optional[str] = ..., space: _Optional[str] = ..., done: _Optional[int] = ..., total: _Optional[int] = ..., unit: _Optional[str] = ..., detail: _Optional[str] = ...) -> None: ...
