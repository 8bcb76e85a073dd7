"""The runner behind `make bench`, and what Python benchmarks share: `timing`, `nodes`, `report`.

docs/reference/benchmarks/running.md describes its use. It needs only the standard library.
"""

import os
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]


class Refusal(Exception):
    """The runner cannot go on. The message says what the user can do about it."""


def cache_directory() -> Path:
    return Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache", "engram")
