from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class ReadChangesRequest(_message.Message):
    __slots__ = ("space", "since", "page_token")
    SPACE_FIELD_NUMBER: _ClassVar[int]
    SINCE_FIELD_NUMBER: _ClassVar[int]
    PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    space: str
    since: str
    page_token: bytes
    def __init__(self, space: _Optional[str] = ..., since: _Optional[str] = ..., page_token: _Optional[bytes] = ...) -> None: ...

class ReadChangesResponse(_message.Message):
    __slots__ = ("cursor", "changes", "next_page_token", "cluster_id", "has_purge")
    CURSOR_FIELD_NUMBER: _ClassVar[int]
    CHANGES_FIELD_NUMBER: _ClassVar[int]
    NEXT_PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    CLUSTER_ID_FIELD_NUMBER: _ClassVar[int]
    HAS_PURGE_FIELD_NUMBER: _ClassVar[int]
    cursor: str
    changes: _containers.RepeatedCompositeFieldContainer[ChangedRecords]
    next_page_token: bytes
    cluster_id: str
    has_purge: bool
    def __init__(self, cursor: _Optional[str] = ..., changes: _Optional[_Iterable[_Union[ChangedRecords, _Mapping]]] = ..., next_page_token: _Optional[bytes] = ..., cluster_id: _Optional[str] = ..., has_purge: _Optional[bool] = ...) -> None: ...

class ChangedRecords(_message.Message):
    __slots__ = ("written", "removed")
    WRITTEN_FIELD_NUMBER: _ClassVar[int]
    REMOVED_FIELD_NUMBER: _ClassVar[int]
    written: bytes
    removed: bytes
    def __init__(self, written: _Optional[bytes] = ..., removed: _Optional[bytes] = ...) -> None: ...

class ReportBackupRequest(_message.Message):
    __slots__ = ("current_millis",)
    CURRENT_MILLIS_FIELD_NUMBER: _ClassVar[int]
    current_millis: int
    def __init__(self, current_millis: _Optional[int] = ...) -> None: ...

class ReportBackupResponse(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...
