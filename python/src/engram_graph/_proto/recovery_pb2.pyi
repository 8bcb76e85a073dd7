from engram_graph._proto import engram_pb2 as _engram_pb2
from engram_graph._proto import tenancy_pb2 as _tenancy_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class RestoreMark(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    RESTORE_MARK_UNSPECIFIED: _ClassVar[RestoreMark]
    RESTORE_MARK_PARENT_AT_BASE: _ClassVar[RestoreMark]
    RESTORE_MARK_BRANCH_AT_BASE: _ClassVar[RestoreMark]
    RESTORE_MARK_FINISHED: _ClassVar[RestoreMark]
RESTORE_MARK_UNSPECIFIED: RestoreMark
RESTORE_MARK_PARENT_AT_BASE: RestoreMark
RESTORE_MARK_BRANCH_AT_BASE: RestoreMark
RESTORE_MARK_FINISHED: RestoreMark

class StoredKey(_message.Message):
    __slots__ = ("key", "hash")
    KEY_FIELD_NUMBER: _ClassVar[int]
    HASH_FIELD_NUMBER: _ClassVar[int]
    key: _tenancy_pb2.ApiKey
    hash: bytes
    def __init__(self, key: _Optional[_Union[_tenancy_pb2.ApiKey, _Mapping]] = ..., hash: _Optional[bytes] = ...) -> None: ...

class SpaceQuota(_message.Message):
    __slots__ = ("space", "quota")
    SPACE_FIELD_NUMBER: _ClassVar[int]
    QUOTA_FIELD_NUMBER: _ClassVar[int]
    space: str
    quota: _tenancy_pb2.Quota
    def __init__(self, space: _Optional[str] = ..., quota: _Optional[_Union[_tenancy_pb2.Quota, _Mapping]] = ...) -> None: ...

class ExportTenancyRequest(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class ExportTenancyResponse(_message.Message):
    __slots__ = ("keys", "quotas")
    KEYS_FIELD_NUMBER: _ClassVar[int]
    QUOTAS_FIELD_NUMBER: _ClassVar[int]
    keys: _containers.RepeatedCompositeFieldContainer[StoredKey]
    quotas: _containers.RepeatedCompositeFieldContainer[SpaceQuota]
    def __init__(self, keys: _Optional[_Iterable[_Union[StoredKey, _Mapping]]] = ..., quotas: _Optional[_Iterable[_Union[SpaceQuota, _Mapping]]] = ...) -> None: ...

class RestoreKeyRequest(_message.Message):
    __slots__ = ("key",)
    KEY_FIELD_NUMBER: _ClassVar[int]
    key: StoredKey
    def __init__(self, key: _Optional[_Union[StoredKey, _Mapping]] = ...) -> None: ...

class GetMergeBaseRequest(_message.Message):
    __slots__ = ("space",)
    SPACE_FIELD_NUMBER: _ClassVar[int]
    space: str
    def __init__(self, space: _Optional[str] = ...) -> None: ...

class MergeBase(_message.Message):
    __slots__ = ("known", "revision", "parent_sequences", "branch_sequences")
    KNOWN_FIELD_NUMBER: _ClassVar[int]
    REVISION_FIELD_NUMBER: _ClassVar[int]
    PARENT_SEQUENCES_FIELD_NUMBER: _ClassVar[int]
    BRANCH_SEQUENCES_FIELD_NUMBER: _ClassVar[int]
    known: bool
    revision: str
    parent_sequences: _containers.RepeatedScalarFieldContainer[int]
    branch_sequences: _containers.RepeatedScalarFieldContainer[int]
    def __init__(self, known: _Optional[bool] = ..., revision: _Optional[str] = ..., parent_sequences: _Optional[_Iterable[int]] = ..., branch_sequences: _Optional[_Iterable[int]] = ...) -> None: ...

class MarkRestoreRequest(_message.Message):
    __slots__ = ("space", "mark")
    SPACE_FIELD_NUMBER: _ClassVar[int]
    MARK_FIELD_NUMBER: _ClassVar[int]
    space: str
    mark: RestoreMark
    def __init__(self, space: _Optional[str] = ..., mark: _Optional[_Union[RestoreMark, str]] = ...) -> None: ...

class MarkRestoreResponse(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class RestoreRequest(_message.Message):
    __slots__ = ("space", "restore")
    SPACE_FIELD_NUMBER: _ClassVar[int]
    RESTORE_FIELD_NUMBER: _ClassVar[int]
    space: str
    restore: _engram_pb2.Restore
    def __init__(self, space: _Optional[str] = ..., restore: _Optional[_Union[_engram_pb2.Restore, _Mapping]] = ...) -> None: ...
