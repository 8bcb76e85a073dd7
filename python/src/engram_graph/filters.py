"""Compiles a filter given as values into an expression. No value can change its structure."""

import math
from collections.abc import Iterable, Mapping
from typing import Any

from engram_graph._convert import INTEGER_MAX, INTEGER_MIN, plain
from engram_graph.errors import InvalidError
from engram_graph.types import Filter

FILTER_DEPTH_MAX = 32

_NOTHING = "confidence < 0"
_COMPARISONS = {"$eq": "=", "$ne": "!=", "$lt": "<", "$lte": "<=", "$gt": ">", "$gte": ">="}
_ESCAPES = str.maketrans({"\\": "\\\\", '"': '\\"', "\n": "\\n", "\r": "\\r", "\t": "\\t"})


def expression(filter: Filter) -> str:
    """Returns the expression for a filter. An empty one matches everything."""
    if filter is None:
        return ""
    if isinstance(filter, str):
        return filter
    if isinstance(filter, Mapping) and not filter:
        return ""
    return _all_of(filter, 0)


def literal(value: Any) -> str:
    """Returns a text, number, boolean or None as it is written in an expression."""
    value = plain(value)
    if isinstance(value, str):
        return f'"{value.translate(_ESCAPES)}"'
    if value is None:
        return "null"
    if isinstance(value, bool):
        return "true" if value else "false"
    if isinstance(value, int) and INTEGER_MIN <= value <= INTEGER_MAX:
        return int.__repr__(value)
    if isinstance(value, float) and math.isfinite(value):
        return float.__repr__(value)
    raise _refused(
        f"cannot compare with {value!r:.80}; use a text, a finite number, a boolean or None, "
        'or {"$in": [...]} or {"$has": member} for lists'
    )


def _refused(message: str) -> InvalidError:
    return InvalidError("INVALID_FILTER", f"filter: {message}")


def _entries(mapping: Any, depth: int) -> Iterable[tuple[str, Any]]:
    # An empty part would match everything, which `forget_where` must never do by accident.
    if not isinstance(mapping, Mapping) or not mapping:
        raise _refused(f"expected a dictionary with at least one key, not {mapping!r:.80}")
    if depth > FILTER_DEPTH_MAX:
        raise _refused(f"it has more than {FILTER_DEPTH_MAX} levels")
    for key in mapping:
        if not isinstance(key, str):
            raise _refused(f"the key {key!r:.80} is not a text")
    return mapping.items()


def _members(operator: str, values: Any) -> list[Any]:
    values = plain(values)
    if not isinstance(values, list | tuple | set | frozenset):
        raise _refused(f"{operator} needs a list, not {values!r:.80}")
    return list(values)


def _text(operator: str, value: Any) -> str:
    if not isinstance(value, str):
        raise _refused(f"{operator} needs a text, not {value!r:.80}")
    return literal(value)


def _one_of(subject: str, literals: list[str]) -> str:
    return f"{subject} in ({', '.join(literals)})" if literals else _NOTHING


def _all_of(filter: Any, depth: int) -> str:
    return " and ".join(_clause(key, value, depth) for key, value in _entries(filter, depth))


def _clause(key: str, value: Any, depth: int) -> str:
    match key:
        case "$and" | "$or":
            parts = [_all_of(part, depth + 1) for part in _members(key, value)]
            if not parts:
                raise _refused(f"{key} needs at least one filter")
            return " and ".join(parts) if key == "$and" else f"({' or '.join(parts)})"
        case "$not":
            return f"not ({_all_of(value, depth + 1)})"
        case "$label":
            labels = [value] if isinstance(value, str) else _members(key, value)
            return _one_of("label", [_text(key, label) for label in labels])
        case "$confidence":
            tests = _entries(value if isinstance(value, Mapping) else {"$eq": value}, depth)
            return " and ".join(_comparison("confidence", *test) for test in tests)
        case "$edge" if isinstance(value, str):
            return f"edge({literal(value)})"
        case "$edge":
            edges = _entries(value, depth)
            return " and ".join(f"edge({literal(name)}) = {_text(key, to)}" for name, to in edges)
        case _ if key.startswith("$"):
            raise _refused(f"{key!r} is not one of $and, $or, $not, $label, $confidence, $edge")
        case _:
            return _property(f"property.{literal(key)}", value, depth + 1)


def _property(path: str, value: Any, depth: int) -> str:
    if not isinstance(value, Mapping):
        return f"{path} = {literal(value)}"
    return " and ".join(_test(path, key, inner, depth) for key, inner in _entries(value, depth))


def _test(path: str, key: str, value: Any, depth: int) -> str:
    match key:
        case "$in" | "$nin":
            test = _one_of(path, [literal(member) for member in _members(key, value)])
            return test if key == "$in" else f"not {test}"
        case "$has":
            return f"{path} has {literal(value)}"
        case "$exists":
            if not isinstance(value, bool):
                raise _refused(f"$exists needs True or False, not {value!r:.80}")
            return f"exists({path})" if value else f"not exists({path})"
        case _ if key.startswith("$"):
            return _comparison(path, key, value)
        case _:
            return _property(f"{path}.{literal(key)}", value, depth + 1)


def _comparison(subject: str, operator: str, value: Any) -> str:
    if operator not in _COMPARISONS:
        known = ", ".join(_COMPARISONS)
        raise _refused(
            f"{operator!r} is not one of {known}, or for a property $in, $nin, $has, $exists"
        )
    return f"{subject} {_COMPARISONS[operator]} {literal(value)}"
