from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class Status(_message.Message):
    __slots__ = ("details",)
    DETAILS_FIELD_NUMBER: _ClassVar[int]
    details: _containers.RepeatedCompositeFieldContainer[Any]
    def __init__(self, details: _Optional[_Iterable[_Union[Any, _Mapping]]] = ...) -> None: ...

class Any(_message.Message):
    __slots__ = ("type_url", "value")
    TYPE_URL_FIELD_NUMBER: _ClassVar[int]
    VALUE_FIELD_NUMBER: _ClassVar[int]
    type_url: str
    value: bytes
    def __init__(self, type_url: _Optional[str] = ..., value: _Optional[bytes] = ...) -> None: ...

class OverlayContext(_message.Message):
    __slots__ = ("floors", "above")
    FLOORS_FIELD_NUMBER: _ClassVar[int]
    ABOVE_FIELD_NUMBER: _ClassVar[int]
    floors: _containers.RepeatedCompositeFieldContainer[OverlayDot]
    above: _containers.RepeatedCompositeFieldContainer[OverlayDot]
    def __init__(self, floors: _Optional[_Iterable[_Union[OverlayDot, _Mapping]]] = ..., above: _Optional[_Iterable[_Union[OverlayDot, _Mapping]]] = ...) -> None: ...

class OverlayDot(_message.Message):
    __slots__ = ("actor", "n")
    ACTOR_FIELD_NUMBER: _ClassVar[int]
    N_FIELD_NUMBER: _ClassVar[int]
    actor: bytes
    n: int
    def __init__(self, actor: _Optional[bytes] = ..., n: _Optional[int] = ...) -> None: ...
