"""Turns what loaders of SQL rows, data frames and files put into metadata into JSON values."""

import base64
import dataclasses
import math
import numbers
import os
from collections.abc import Collection, Mapping
from collections.abc import Set as AbstractSet
from datetime import UTC, date, datetime, time, timedelta
from decimal import Decimal
from enum import Enum
from typing import Any

import numpy
from pydantic import BaseModel

from engram_graph._convert import INTEGER_MAX, INTEGER_MIN
from engram_graph.errors import InvalidError

_DEPTH_MAX = 100
"""Above the limits of properties and of filters, which then refuse a value that contains itself."""


def jsonable(value: Any, depth: int = 0) -> Any:
    """Returns a value that it cannot convert unchanged, so that the error names its property."""
    if value is None or type(value) in (str, bool) or depth > _DEPTH_MAX:
        return value
    depth += 1
    match value:
        case Enum():
            return jsonable(value.value, depth)
        case str():
            return value
        # Python's times end at microseconds. numpy would give a finer one as a bare integer.
        case numpy.datetime64() | numpy.timedelta64():
            if isinstance(value.item(), int):
                value = value.astype(f"{value.dtype.kind}8[us]")
            return jsonable(value.item(), depth)
        case numpy.bool_():
            return bool(value)
        case numpy.ndarray() if value.ndim == 0:
            return None if value is numpy.ma.masked else jsonable(value[()], depth)
        case numbers.Real() | Decimal():
            return _number(value)
        # pandas' missing values. The first is a datetime.
        case _ if type(value).__name__ in ("NaTType", "NAType"):
            return None
        case datetime() if value.utcoffset() is not None:
            # In one zone, the order of the texts is that of the times.
            return value.astimezone(UTC).isoformat()
        case date() | time():
            return value.isoformat()
        case timedelta():
            return value.total_seconds()
        case bytes() | bytearray() | memoryview():
            return base64.b64encode(bytes(value)).decode()
        case os.PathLike():
            return os.fsdecode(value)
        case Mapping():
            return _object(value, depth)
        case BaseModel():
            return jsonable(value.model_dump(), depth)
        case _ if dataclasses.is_dataclass(value):
            fields = dataclasses.fields(value)
            return _object({it.name: getattr(value, it.name) for it in fields}, depth)
        case AbstractSet():
            members = [jsonable(member, depth) for member in value]
            try:
                return sorted(members)
            except TypeError:
                return sorted(members, key=repr)
        case Collection():
            return [jsonable(member, depth) for member in value]
        # UUIDs, addresses, URLs and the id types of database drivers.
        case _ if any("__str__" in vars(kind) for kind in type(value).__mro__[:-1]):
            return str(value)
    return value


def _number(value: Any) -> int | float | str | None:
    if isinstance(value, numbers.Integral):
        whole = int(value)
        return whole if INTEGER_MIN <= whole <= INTEGER_MAX else str(whole)
    if isinstance(value, Decimal):
        if value.is_nan():
            return None
        if INTEGER_MIN <= value <= INTEGER_MAX and value == int(value):
            return int(value)
        if value != Decimal(repr(float(value))):
            return str(value)
    number = float(value)
    if math.isinf(number):
        return "Infinity" if number > 0 else "-Infinity"
    return None if math.isnan(number) else number


def _object(source: Mapping[Any, Any], depth: int) -> dict[str, Any]:
    converted: dict[str, Any] = {}
    for key, value in source.items():
        name = jsonable(key, depth)
        name = name if isinstance(name, str) else str(name)
        if name in converted:
            raise InvalidError("INVALID_PROPERTY", f"two keys are both stored as {name!r:.80}")
        converted[name] = jsonable(value, depth)
    return converted
