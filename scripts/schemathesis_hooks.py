"""Extends schemathesis for `make test-http`."""

import json
from typing import Any

import schemathesis

# The space that test-http.sh creates.
SPACE = "fuzz"
SHAPE_ERRORS = {"INVALID_JSON", "INVALID_FIELD", "UNKNOWN_FIELD"}


def use_existing_space(_context: Any, case: Any, _arguments: Any) -> None:
    """Sends calls to a space that exists; with a random name, nearly all would end at UNKNOWN_SPACE."""
    body = case.body
    schema = case.operation.definition.raw["requestBody"]["content"]["application/json"]["schema"]
    name = schema["$ref"].rsplit("/", 1)[1]
    fields = case.operation.schema.raw_schema["components"]["schemas"][name]["properties"]
    if "space" in fields and isinstance(body, dict) and isinstance(body.get("space"), str | None):
        case.body = {**body, "space": SPACE}


def documented_shape_is_accepted(_context: Any, response: Any, case: Any) -> None:
    """The parser accepts every body that the document allows."""
    if response.status_code == 400 and case.meta and case.meta.generation.mode.is_positive:
        error = response.json()["error"]
        assert error["code"] not in SHAPE_ERRORS, error["message"]


def last_line(_context: Any, response: Any) -> Any:
    """The schema of a stream describes one line. Every line must parse; the last holds the result."""
    lines = [json.loads(line) for line in response.content.splitlines()]
    # An export of nothing has no lines, which equals an empty batch.
    return lines[-1] if lines else {"memories": [], "edges": []}


schemathesis.deserializer("application/x-ndjson")(last_line)
schemathesis.hook("before_call")(use_existing_space)
schemathesis.check(documented_shape_is_accepted)
