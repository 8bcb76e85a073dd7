from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class SyncRequest(_message.Message):
    __slots__ = ("space", "record")
    SPACE_FIELD_NUMBER: _ClassVar[int]
    RECORD_FIELD_NUMBER: _ClassVar[int]
    space: str
    record: bytes
    def __init__(self, space: _Optional[str] = ..., record: _Optional[bytes] = ...) -> None: ...

class SyncResponse(_message.Message):
    __slots__ = ("record",)
    RECORD_FIELD_NUMBER: _ClassVar[int]
    record: bytes
    def __init__(self, record: _Optional[bytes] = ...) -> None: ...

class ListDevicesRequest(_message.Message):
    __slots__ = ("space",)
    SPACE_FIELD_NUMBER: _ClassVar[int]
    space: str
    def __init__(self, space: _Optional[str] = ...) -> None: ...

class ListDevicesResponse(_message.Message):
    __slots__ = ("devices",)
    DEVICES_FIELD_NUMBER: _ClassVar[int]
    devices: _containers.RepeatedCompositeFieldContainer[Device]
    def __init__(self, devices: _Optional[_Iterable[_Union[Device, _Mapping]]] = ...) -> None: ...

class Device(_message.Message):
    __slots__ = ("id", "name", "filter", "registered_millis", "seen_millis", "retired_millis")
    ID_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    FILTER_FIELD_NUMBER: _ClassVar[int]
    REGISTERED_MILLIS_FIELD_NUMBER: _ClassVar[int]
    SEEN_MILLIS_FIELD_NUMBER: _ClassVar[int]
    RETIRED_MILLIS_FIELD_NUMBER: _ClassVar[int]
    id: str
    name: str
    filter: str
    registered_millis: int
    seen_millis: int
    retired_millis: int
    def __init__(self, id: _Optional[str] = ..., name: _Optional[str] = ..., filter: _Optional[str] = ..., registered_millis: _Optional[int] = ..., seen_millis: _Optional[int] = ..., retired_millis: _Optional[int] = ...) -> None: ...

class RetireDeviceRequest(_message.Message):
    __slots__ = ("space", "device")
    SPACE_FIELD_NUMBER: _ClassVar[int]
    DEVICE_FIELD_NUMBER: _ClassVar[int]
    space: str
    device: str
    def __init__(self, space: _Optional[str] = ..., device: _Optional[str] = ...) -> None: ...

class RetireDeviceResponse(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...
