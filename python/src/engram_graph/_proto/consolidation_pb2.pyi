from engram_graph._proto import engram_pb2 as _engram_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class ConsolidationRules(_message.Message):
    __slots__ = ("filter", "within", "similarity", "min_size", "forget_older_than_millis", "forget_weaker_than")
    FILTER_FIELD_NUMBER: _ClassVar[int]
    WITHIN_FIELD_NUMBER: _ClassVar[int]
    SIMILARITY_FIELD_NUMBER: _ClassVar[int]
    MIN_SIZE_FIELD_NUMBER: _ClassVar[int]
    FORGET_OLDER_THAN_MILLIS_FIELD_NUMBER: _ClassVar[int]
    FORGET_WEAKER_THAN_FIELD_NUMBER: _ClassVar[int]
    filter: str
    within: str
    similarity: float
    min_size: int
    forget_older_than_millis: int
    forget_weaker_than: float
    def __init__(self, filter: _Optional[str] = ..., within: _Optional[str] = ..., similarity: _Optional[float] = ..., min_size: _Optional[int] = ..., forget_older_than_millis: _Optional[int] = ..., forget_weaker_than: _Optional[float] = ...) -> None: ...

class ConsolidateRequest(_message.Message):
    __slots__ = ("space", "rules", "dry_run", "summaries")
    class SummariesEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    SPACE_FIELD_NUMBER: _ClassVar[int]
    RULES_FIELD_NUMBER: _ClassVar[int]
    DRY_RUN_FIELD_NUMBER: _ClassVar[int]
    SUMMARIES_FIELD_NUMBER: _ClassVar[int]
    space: str
    rules: ConsolidationRules
    dry_run: bool
    summaries: _containers.ScalarMap[str, str]
    def __init__(self, space: _Optional[str] = ..., rules: _Optional[_Union[ConsolidationRules, _Mapping]] = ..., dry_run: _Optional[bool] = ..., summaries: _Optional[_Mapping[str, str]] = ...) -> None: ...

class ConsolidateEvent(_message.Message):
    __slots__ = ("groups", "forgotten", "report")
    GROUPS_FIELD_NUMBER: _ClassVar[int]
    FORGOTTEN_FIELD_NUMBER: _ClassVar[int]
    REPORT_FIELD_NUMBER: _ClassVar[int]
    groups: _containers.RepeatedCompositeFieldContainer[ConsolidatedGroup]
    forgotten: _containers.RepeatedScalarFieldContainer[str]
    report: ConsolidationReport
    def __init__(self, groups: _Optional[_Iterable[_Union[ConsolidatedGroup, _Mapping]]] = ..., forgotten: _Optional[_Iterable[str]] = ..., report: _Optional[_Union[ConsolidationReport, _Mapping]] = ...) -> None: ...

class ConsolidatedGroup(_message.Message):
    __slots__ = ("id", "created", "episodes", "support", "excerpt")
    ID_FIELD_NUMBER: _ClassVar[int]
    CREATED_FIELD_NUMBER: _ClassVar[int]
    EPISODES_FIELD_NUMBER: _ClassVar[int]
    SUPPORT_FIELD_NUMBER: _ClassVar[int]
    EXCERPT_FIELD_NUMBER: _ClassVar[int]
    id: str
    created: bool
    episodes: _containers.RepeatedScalarFieldContainer[str]
    support: int
    excerpt: str
    def __init__(self, id: _Optional[str] = ..., created: _Optional[bool] = ..., episodes: _Optional[_Iterable[str]] = ..., support: _Optional[int] = ..., excerpt: _Optional[str] = ...) -> None: ...

class ConsolidationReport(_message.Message):
    __slots__ = ("episodes", "skipped", "created", "extended", "consolidated", "forgotten", "summarized", "unused_summaries", "token", "across_scopes")
    EPISODES_FIELD_NUMBER: _ClassVar[int]
    SKIPPED_FIELD_NUMBER: _ClassVar[int]
    CREATED_FIELD_NUMBER: _ClassVar[int]
    EXTENDED_FIELD_NUMBER: _ClassVar[int]
    CONSOLIDATED_FIELD_NUMBER: _ClassVar[int]
    FORGOTTEN_FIELD_NUMBER: _ClassVar[int]
    SUMMARIZED_FIELD_NUMBER: _ClassVar[int]
    UNUSED_SUMMARIES_FIELD_NUMBER: _ClassVar[int]
    TOKEN_FIELD_NUMBER: _ClassVar[int]
    ACROSS_SCOPES_FIELD_NUMBER: _ClassVar[int]
    episodes: int
    skipped: int
    created: int
    extended: int
    consolidated: int
    forgotten: int
    summarized: int
    unused_summaries: _containers.RepeatedScalarFieldContainer[str]
    token: _engram_pb2.SessionToken
    across_scopes: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, episodes: _Optional[int] = ..., skipped: _Optional[int] = ..., created: _Optional[int] = ..., extended: _Optional[int] = ..., consolidated: _Optional[int] = ..., forgotten: _Optional[int] = ..., summarized: _Optional[int] = ..., unused_summaries: _Optional[_Iterable[str]] = ..., token: _Optional[_Union[_engram_pb2.SessionToken, _Mapping]] = ..., across_scopes: _Optional[_Iterable[str]] = ...) -> None: ...

class SetScheduleRequest(_message.Message):
    __slots__ = ("space", "every_millis", "rules", "paused")
    SPACE_FIELD_NUMBER: _ClassVar[int]
    EVERY_MILLIS_FIELD_NUMBER: _ClassVar[int]
    RULES_FIELD_NUMBER: _ClassVar[int]
    PAUSED_FIELD_NUMBER: _ClassVar[int]
    space: str
    every_millis: int
    rules: ConsolidationRules
    paused: bool
    def __init__(self, space: _Optional[str] = ..., every_millis: _Optional[int] = ..., rules: _Optional[_Union[ConsolidationRules, _Mapping]] = ..., paused: _Optional[bool] = ...) -> None: ...

class GetScheduleRequest(_message.Message):
    __slots__ = ("space",)
    SPACE_FIELD_NUMBER: _ClassVar[int]
    space: str
    def __init__(self, space: _Optional[str] = ...) -> None: ...

class ConsolidationSchedule(_message.Message):
    __slots__ = ("every_millis", "rules", "last_run_millis", "failure", "paused")
    EVERY_MILLIS_FIELD_NUMBER: _ClassVar[int]
    RULES_FIELD_NUMBER: _ClassVar[int]
    LAST_RUN_MILLIS_FIELD_NUMBER: _ClassVar[int]
    FAILURE_FIELD_NUMBER: _ClassVar[int]
    PAUSED_FIELD_NUMBER: _ClassVar[int]
    every_millis: int
    rules: ConsolidationRules
    last_run_millis: int
    failure: str
    paused: bool
    def __init__(self, every_millis: _Optional[int] = ..., rules: _Optional[_Union[ConsolidationRules, _Mapping]] = ..., last_run_millis: _Optional[int] = ..., failure: _Optional[str] = ..., paused: _Optional[bool] = ...) -> None: ...
