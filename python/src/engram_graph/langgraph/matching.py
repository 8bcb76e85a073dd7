"""LangGraph's rules for filters and namespace patterns."""

import operator
from collections.abc import Mapping
from typing import Any

from langgraph.store.base import MatchCondition

from engram_graph.errors import invalid

_ORDERINGS = {"$gt": operator.gt, "$gte": operator.ge, "$lt": operator.lt, "$lte": operator.le}


def passes(value: Mapping[str, Any], filter: Mapping[str, Any] | None) -> bool:
    return all(_matches(value.get(key), wanted) for key, wanted in (filter or {}).items())


def _matches(value: Any, wanted: Any) -> bool:
    if isinstance(wanted, list | tuple):
        is_alike = isinstance(value, list) and len(value) == len(wanted)
        return is_alike and all(map(_matches, value, wanted))
    if not isinstance(wanted, Mapping):
        return bool(value == wanted)
    if any(key.startswith("$") for key in wanted):
        return all(_holds(value, name, operand) for name, operand in wanted.items())
    return isinstance(value, dict) and passes(value, wanted)


def _holds(value: Any, name: str, operand: Any) -> bool:
    if name in ("$eq", "$ne"):
        return bool(value == operand) == (name == "$eq")
    if name not in _ORDERINGS:
        raise invalid(f"{name!r} is not one of $eq, $ne, {', '.join(_ORDERINGS)}")
    bound = float(operand)
    try:
        return bool(_ORDERINGS[name](float(value), bound))
    except (TypeError, ValueError, OverflowError):
        return False


def fits(namespace: tuple[str, ...], condition: MatchCondition) -> bool:
    length = len(condition.path)
    if condition.match_type not in ("prefix", "suffix"):
        raise invalid(f"{condition.match_type!r} is neither `prefix` nor `suffix`")
    if length > len(namespace):
        return False
    start = 0 if condition.match_type == "prefix" else len(namespace) - length
    labels = namespace[start : start + length]
    return all(wanted in ("*", label) for wanted, label in zip(condition.path, labels, strict=True))
