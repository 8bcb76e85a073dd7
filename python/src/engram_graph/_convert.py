"""Conversions between Python values and messages.

Encoders fill a message in place, because building and copying one takes twice as long.
"""

import math
import struct
from collections.abc import Iterable, Mapping
from datetime import UTC, datetime, timedelta
from functools import cache
from typing import Any

from engram_graph._proto import engram_pb2 as pb
from engram_graph._proto.value_pb2 import Value
from engram_graph.errors import InvalidError, invalid
from engram_graph.types import (
    Decay,
    Edge,
    Memory,
    Point,
    PowerLaw,
    Properties,
    Retention,
    Step,
    Vector,
)

VALUE_DEPTH_MAX = 16
INTEGER_MIN, INTEGER_MAX = -(2**63), 2**64 - 1
RETENTION_MIN = timedelta(seconds=1)

_FOREVER = -1
_EPOCH = datetime(1970, 1, 1, tzinfo=UTC)
_MILLISECOND = timedelta(milliseconds=1)
_LAST_MILLIS = (datetime.max.replace(tzinfo=UTC) - _EPOCH) // _MILLISECOND


def plain(value: Any) -> Any:
    """Returns a numpy scalar or array as Python values, and anything else unchanged."""
    return value.tolist() if hasattr(value, "tolist") else value


def text_of(name: str, value: object) -> str:
    """protobuf's own error names neither the value nor the field."""
    if not isinstance(value, str):
        raise invalid(f"{name} must be a text, not {value!r:.80}")
    return value


def texts(values: str | Iterable[str]) -> list[str]:
    """Takes a single text as one value, not as its characters."""
    if isinstance(values, str):
        return [values]
    return [text_of("each id, label, key or relation", value) for value in values]


def positive(name: str, value: int) -> int:
    """The API reads 0 as its default, which is not what a caller who passes 0 asks for."""
    if value < 1:
        raise invalid(f"{name} must be at least 1, not {value}")
    return value


@cache
def enum_number(enum: Any, prefix: str, name: str) -> Any:
    """Returns the number of the value PREFIX_NAME."""
    known = {key.removeprefix(f"{prefix}_").lower(): number for key, number in enum.items()}
    del known["unspecified"]
    if name not in known:
        what = prefix.lower().replace("_", " ")
        raise invalid(f"{what} must be one of {', '.join(known)}, not {name!r}")
    return known[name]


def enum_name(enum: Any, prefix: str, number: int) -> str:
    return str(enum.Name(number)).removeprefix(f"{prefix}_").lower()


def millis(time: datetime) -> int:
    """A time without a zone is local, as everywhere in Python."""
    if not isinstance(time, datetime):
        raise invalid(f"expires_at must be a datetime, not {time!r:.80}")
    return (time.astimezone(UTC) - _EPOCH) // _MILLISECOND


def time_of(millis: int) -> datetime:
    return _EPOCH + min(millis, _LAST_MILLIS) * _MILLISECOND


def put_values(target: Any, values: Properties, name: str = "", depth: int = 0) -> None:
    """Fills a `map<string, Value>`."""
    for key, value in values.items():
        if not isinstance(key, str):
            raise _bad_property(name or key, f"the key {key!r:.80} is not a text")
        if type(value) is str:
            target[key].text = value
        else:
            _put_value(target[key], value, name or key, depth)


def _put_value(target: Value, value: Any, name: str, depth: int) -> None:
    if isinstance(value, bool):
        target.boolean = value
    elif isinstance(value, int):
        if not INTEGER_MIN <= value <= INTEGER_MAX:
            raise _bad_property(name, "an integer does not fit in 64 bits; store it as a text")
        if value < 2**63:
            target.integer = value
        else:
            target.unsigned = value
    elif isinstance(value, str):
        target.text = value
    elif isinstance(value, float):
        if not math.isfinite(value):
            raise _bad_property(name, f"{value} is not finite; store None instead")
        target.float = value
    elif value is None:
        target.null = True
    elif depth > VALUE_DEPTH_MAX:
        raise _bad_property(name, f"it has more than {VALUE_DEPTH_MAX} levels")
    elif isinstance(value, list | tuple):
        target.list.SetInParent()
        add = target.list.items.add
        for member in value:
            _put_value(add(), member, name, depth + 1)
    elif isinstance(value, Mapping):
        target.object.SetInParent()
        put_values(target.object.fields, value, name, depth + 1)
    # numpy's times would become bare integers.
    elif hasattr(value, "tolist") and getattr(getattr(value, "dtype", 0), "kind", "") not in (
        "M",
        "m",
    ):
        _put_value(target, value.tolist(), name, depth + 1)
    else:
        kind = type(value).__name__
        raise _bad_property(name, f"{kind} is not a JSON value; convert it to a text or a number")


def _bad_property(name: object, reason: str) -> InvalidError:
    return InvalidError("INVALID_PROPERTY", f"the property {name!r:.80}: {reason}")


def values_of(source: Mapping[str, Value]) -> dict[str, Any]:
    return {key: _value_of(source[key]) for key in source}


def _value_of(value: Value) -> Any:
    kind = value.WhichOneof("kind")
    if kind == "object":
        return values_of(value.object.fields)
    if kind == "list":
        return [_value_of(member) for member in value.list.items]
    return None if kind is None or kind == "null" else getattr(value, kind)


def put_vector(target: Any, field: str, vector: Vector) -> None:
    """Fills a `repeated float`. Packing the bytes here is several times as fast as `extend`."""
    if hasattr(vector, "__array__"):
        import numpy

        array = numpy.asarray(vector, dtype="<f4")
        if array.ndim == 0 or array.size != array.shape[-1]:
            raise invalid(f"expected one vector, not an array of shape {array.shape}")
        packed = array.tobytes()
    elif isinstance(vector, str | bytes):
        raise invalid("a vector is a list of numbers; use `search` to ask in words")
    else:
        try:
            packed = struct.pack(f"<{len(vector)}f", *vector)
        except (struct.error, TypeError, OverflowError) as error:
            raise invalid(f"a vector is a flat list of 32-bit floats: {error}") from None
    if not packed:
        raise invalid("the vector is empty")
    target.MergeFromString(_packed_header(target.DESCRIPTOR, field, len(packed)) + packed)


@cache
def _packed_header(message: Any, field: str, length: int) -> bytes:
    header = bytearray()
    for number in (message.fields_by_name[field].number << 3 | 2, length):
        while number > 0x7F:
            header.append(number & 0x7F | 0x80)
            number >>= 7
        header.append(number)
    return bytes(header)


def put_memory(target: pb.Memory, memory: Memory) -> None:
    target.id = text_of("the id", memory.id)
    target.content = text_of("the content", memory.content)
    if memory.labels:
        target.labels.extend(texts(memory.labels))
    if memory.properties:
        put_values(target.properties, memory.properties)
    if memory.embedding is not None:
        put_vector(target, "embedding", memory.embedding)
        target.embedding_model = memory.embedding_model
    if memory.confidence != 1.0:
        target.confidence = memory.confidence
    if memory.expires_at is not None:
        target.expires_at_millis = millis(memory.expires_at)


def memory_of(source: pb.Memory) -> Memory:
    # This runs for each hit of each query, so the common kinds are tried first.
    properties: dict[str, Any] = {}
    given = source.properties
    for key in given:
        value = given[key]
        properties[key] = value.text or value.integer or _value_of(value)
    expires = source.expires_at_millis
    return Memory(
        source.id,
        source.content,
        source.labels[:],
        properties,
        source.embedding[:] or None,
        source.embedding_model,
        source.confidence or float(not source.HasField("confidence")),
        time_of(expires) if expires else None,
        source.version,
        source.created_millis,
        source.updated_millis,
    )


def edge_of(source: pb.Edge) -> Edge:
    return Edge(
        getattr(source, "from"),
        source.to,
        source.relation,
        source.weight,
        source.evidence,
        values_of(source.properties),
        source.updated_millis,
    )


def steps_of(source: Iterable[pb.WalkStep]) -> list[Step]:
    return [Step(step.id, step.relation, step.weight, step.reversed) for step in source]


def put_decay(target: pb.Decay, decay: Decay) -> None:
    target.SetInParent()
    if isinstance(decay, timedelta):
        target.exponential.half_life_millis = decay // _MILLISECOND
    elif isinstance(decay, PowerLaw):
        target.power_law.scale_millis = decay.scale // _MILLISECOND
        target.power_law.exponent = decay.exponent
    elif decay is not None:
        raise invalid(f"a decay is a half-life as a timedelta, or a PowerLaw, not {decay!r:.80}")


def decay_of(source: pb.Decay) -> Decay:
    if source.HasField("exponential"):
        return source.exponential.half_life_millis * _MILLISECOND
    if source.HasField("power_law"):
        return PowerLaw(source.power_law.scale_millis * _MILLISECOND, source.power_law.exponent)
    return None


def point_text(point: Point) -> str:
    if isinstance(point, datetime):
        return point.astimezone(UTC).isoformat(timespec="milliseconds").replace("+00:00", "Z")
    # The API reads an empty point as now.
    if not isinstance(point, str) or not point:
        raise invalid(f"a point is a tag, a cursor or a datetime, not {point!r:.80}")
    return point


def retention_millis(retention: Retention) -> int:
    if retention is None:
        return 0
    if retention == "forever":
        return _FOREVER
    if not isinstance(retention, timedelta) or retention < RETENTION_MIN:
        wanted = 'a timedelta of at least a second, "forever" or None'
        raise invalid(f"history must be {wanted}, not {retention!r:.80}")
    return retention // _MILLISECOND


def period_millis(what: str, period: timedelta | None) -> int:
    if period is None:
        return 0
    if not isinstance(period, timedelta) or period < _MILLISECOND:
        raise invalid(f"{what} must be a timedelta of at least 1 ms or None, not {period!r:.80}")
    return period // _MILLISECOND


def retention_of(millis: int) -> Retention:
    if millis == _FOREVER:
        return "forever"
    return min(millis, timedelta.max // _MILLISECOND) * _MILLISECOND or None
