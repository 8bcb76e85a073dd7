"""The collections in $ENGRAM_DATA/retrieval."""

import json
import os
from pathlib import Path
from typing import Any

MULTI_HOP = ("musique", "2wiki", "hotpotqa")


def data_directory() -> Path:
    return Path(os.environ["ENGRAM_DATA"])


def read(collection: str, part: str) -> list[dict[str, Any]]:
    with (data_directory() / "retrieval" / collection / f"{part}.jsonl").open() as lines:
        return [json.loads(line) for line in lines]


def with_triples(collection: str) -> list[dict[str, Any]]:
    """The corpus with its supplied entities, and those of its triples that have three parts."""
    supplied = {
        line["id"]: {
            "entities": line["entities"],
            "triples": [triple for triple in line["triples"] if len(triple) == 3],
        }
        for line in read(collection, "triples")
    }
    return [record | supplied.get(record["id"], {}) for record in read(collection, "corpus")]
