"""Conversions between Python values and those of Cypher.

A value that JSON lacks travels as an object whose only key is a tag, such as "$date".
"""

import base64
import math
import re
from collections.abc import Callable, Mapping
from datetime import date, datetime, time, timedelta
from functools import partial
from typing import Any
from zoneinfo import ZoneInfo, ZoneInfoNotFoundError

from engram_graph._convert import VALUE_DEPTH_MAX
from engram_graph._proto.value_pb2 import Value
from engram_graph.cypher import Duration, GraphPath, Node, Relationship, SpatialPoint, Temporal
from engram_graph.errors import invalid

_NANOS = 10**9
_DURATION = re.compile(
    r"P(?:(-?\d+)Y)?(?:(-?\d+)M)?(?:(-?\d+)D)?"
    r"(?:T(?:(-?\d+)H)?(?:(-?\d+)M)?(?:(-?\d+)(?:\.(\d{1,9}))?S)?)?"
)
_POINT = re.compile(r"SRID=(\d+);POINT[ Z]*\((.*)\)")


class _Unsupported(Exception):
    """Says why a value cannot be a parameter."""


def put_parameters(target: Any, parameters: Mapping[str, Any]) -> None:
    """Fills a `map<string, Value>`."""
    for name, value in parameters.items():
        if not isinstance(name, str):
            raise invalid(f"the name of a parameter must be a text, not {name!r:.80}")
        try:
            _put(target[name], value, 0)
        except _Unsupported as reason:
            raise invalid(f"the parameter {name!r:.80}: {reason}") from None


def _put(target: Value, value: Any, depth: int) -> None:
    if value is None:
        target.null = True
    elif isinstance(value, str):
        target.text = value
    elif isinstance(value, bool):
        target.boolean = value
    elif isinstance(value, int):
        if not -(2**63) <= value < 2**63:
            raise _Unsupported("an integer does not fit in 64 bits with a sign; pass it as a text")
        target.integer = value
    elif isinstance(value, float) and math.isfinite(value):
        target.float = value
    elif depth > VALUE_DEPTH_MAX:
        raise _Unsupported(f"it has more than {VALUE_DEPTH_MAX} levels")
    elif isinstance(value, list | tuple | set | frozenset):
        target.list.SetInParent()
        add = target.list.items.add
        for member in value:
            _put(add(), member, depth + 1)
    elif isinstance(value, Mapping):
        _put_map(target, value, depth)
    elif isinstance(value, date) and value != value:  # noqa: PLR0124 (NaT of pandas)
        target.null = True
    elif tagged := _tagged(value):
        target.object.fields[tagged[0]].text = tagged[1]
    else:
        _put(target, _from_numpy(value), depth + 1)


def _put_map(target: Value, entries: Mapping[Any, Any], depth: int) -> None:
    if not all(isinstance(key, str) for key in entries):
        raise _Unsupported("the keys of a dictionary must be texts")
    if len(entries) == 1 and next(iter(entries)).startswith("$"):
        target = target.object.fields["$map"]
    target.object.SetInParent()
    for key, value in entries.items():
        _put(target.object.fields[key], value, depth + 1)


def _tagged(value: Any) -> tuple[str, str] | None:
    match value:
        case float():
            return "$float", {math.inf: "Infinity", -math.inf: "-Infinity"}.get(value, "NaN")
        case bytes() | bytearray() | memoryview():
            return "$bytes", base64.b64encode(bytes(value)).decode()
        case datetime() if value.utcoffset() is None:
            return "$localdatetime", value.isoformat()
        case datetime(tzinfo=ZoneInfo(key=str(zone))):
            return "$datetime", f"{value.isoformat()}[{zone}]"
        case datetime():
            return "$datetime", value.isoformat()
        case date():
            return "$date", value.isoformat()
        case time() if value.tzinfo is not None and value.utcoffset() is None:
            raise _Unsupported("a time without a date needs a fixed offset, not a named zone")
        case time():
            return "$localtime" if value.tzinfo is None else "$time", value.isoformat()
        case timedelta():
            # Python writes minus one hour as minus one day plus 23 hours.
            size, sign = abs(value), -1 if value < timedelta() else 1
            parts = (size.days, size.seconds, size.microseconds * 1000)
            return _tagged(Duration(0, *(sign * part for part in parts)))
        case Duration(months, days, seconds, nanoseconds):
            nanos = seconds * _NANOS + nanoseconds
            whole, fraction = divmod(abs(nanos), _NANOS)
            return "$duration", f"P{months}M{days}DT{'-' * (nanos < 0)}{whole}.{fraction:09}S"
        case Temporal(kind, text):
            return f"${kind}", text
        case SpatialPoint(srid, x, y, z):
            coordinates = " ".join(str(float(it)) for it in (x, y, z) if it is not None)
            return "$point", f"SRID={srid};POINT{'' if z is None else ' Z '}({coordinates})"
    return None


def _from_numpy(value: Any) -> Any:
    if isinstance(value, Node | Relationship):
        raise _Unsupported("pass its `id` instead, and compare that with elementId()")
    if not hasattr(value, "tolist"):
        kind = type(value).__name__
        raise _Unsupported(f"Cypher has no {kind}; convert it to a text or a number")
    if getattr(getattr(value, "dtype", None), "kind", "") not in ("M", "m"):
        return value.tolist()
    if value.ndim > 0:
        return list(value)
    # `tolist` gives bare integers for the times that Python cannot hold.
    plain, unit = value.tolist(), str(value.dtype)
    if not isinstance(plain, int):
        return plain
    if unit == "datetime64[ns]":
        return Temporal("localdatetime", str(value))
    if unit == "timedelta64[ns]":
        return Duration(nanoseconds=plain)
    raise _Unsupported(f"this {unit} has no equivalent; convert it to a datetime or a timedelta")


def value_of(value: Value) -> Any:
    """Recursion is bounded by the decoder of the message."""
    # For most values this is faster than asking for their kind.
    if plain := value.integer or value.text or value.float:
        return plain
    kind = value.WhichOneof("kind")
    if kind == "object":
        return _object_of(value.object.fields)
    if kind == "list":
        return [value_of(member) for member in value.list.items]
    return None if kind is None or kind == "null" else getattr(value, kind)


def _object_of(fields: Mapping[str, Value]) -> Any:
    if len(fields) == 1:
        tag = next(iter(fields))
        inner = fields[tag]
        if tag in _OF_TEXT and inner.HasField("text"):
            return _OF_TEXT[tag](inner.text)
        if tag in _OF_FIELDS and inner.HasField("object"):
            return _OF_FIELDS[tag](_members(inner.object.fields))
    return _members(fields)


def _members(fields: Mapping[str, Value]) -> dict[str, Any]:
    return {key: value_of(fields[key]) for key in sorted(fields)}


def _datetime_of(text: str) -> datetime:
    moment, _, zone = text.removesuffix("]").partition("[")
    value = datetime.fromisoformat(moment)
    try:
        return value.astimezone(ZoneInfo(zone)) if zone else value
    except (ZoneInfoNotFoundError, OverflowError):
        # The instant and the offset are still right.
        return value


def _temporal_of(kind: Any, parse: Callable[[str], Any], text: str) -> Any:
    try:
        return parse(text)
    except ValueError:
        return Temporal(kind, text)


def _duration_of(text: str) -> timedelta | Duration | str:
    if (match := _DURATION.fullmatch(text)) is None:
        return text
    years, months, days, hours, minutes, seconds = (int(it or 0) for it in match.groups()[:6])
    fraction = int((match[7] or "").ljust(9, "0")) * (-1 if "-" in (match[6] or "") else 1)
    months += 12 * years
    seconds, nanoseconds = divmod(
        (hours * 3600 + minutes * 60 + seconds) * _NANOS + fraction, _NANOS
    )
    if months or nanoseconds % 1000 or abs(days) + abs(seconds) // 86_400 >= timedelta.max.days - 1:
        return Duration(months, days, seconds, nanoseconds)
    return timedelta(days, seconds, nanoseconds // 1000)


def _point_of(text: str) -> SpatialPoint | str:
    if (match := _POINT.fullmatch(text)) is None:
        return text
    return SpatialPoint(int(match[1]), *map(float, match[2].split()))


_OF_TEXT: dict[str, Callable[[str], Any]] = {
    "$date": partial(_temporal_of, "date", date.fromisoformat),
    "$time": partial(_temporal_of, "time", time.fromisoformat),
    "$localtime": partial(_temporal_of, "localtime", time.fromisoformat),
    "$datetime": partial(_temporal_of, "datetime", _datetime_of),
    "$localdatetime": partial(_temporal_of, "localdatetime", datetime.fromisoformat),
    "$duration": _duration_of,
    "$point": _point_of,
    "$bytes": base64.b64decode,
    "$float": float,
}
_OF_FIELDS: dict[str, Callable[[dict[str, Any]], Any]] = {
    "$map": dict,
    "$node": lambda it: Node(
        it["id"], it["number"], it["properties"], it["labels"], it.get("content", "")
    ),
    "$relationship": lambda it: Relationship(
        it["id"], it["number"], it["properties"], it["type"], it["start"], it["end"]
    ),
    "$path": lambda it: GraphPath(it["nodes"], it["relationships"]),
}
