"""A write of one statement beside `remember` of the same data."""

import itertools
from collections.abc import Callable
from pathlib import Path
from typing import Any

from runner import timing
from runner.report import Report, verdict
from runner.timing import Side

from .cluster import running

RATIO_MAX = 1.5
CALLS_PER_TURN = 20
NOTES = 2_000
CREATE = "CREATE (:Note {key: $key, text: $text, revision: $revision})"
SET = "MATCH (n:Note {key: $key}) SET n.revision = $revision"
CONTENTS = "MATCH (n:Note) RETURN n.key, n.text, n.revision ORDER BY n.key"

Note = dict[str, Any]


def note(key: int, revision: int = 0) -> Note:
    return {"key": key, "text": f"Note {key}, a sentence of ordinary length.", "revision": revision}


def new_note(number: int) -> Note:
    return note(NOTES + number)


def revised_note(number: int) -> Note:
    return note(number % NOTES, revision=number + 1)


def compare(
    binary: Path, text: str, notes: Callable[[int], Note], seconds: float, report: Report
) -> None:
    """Each way writes to a space of its own, and both must end with the same data."""
    with running(binary) as cluster:
        ours, theirs = (cluster.database.space(it, create=True) for it in ("cypher", "remember"))
        records = [{"id": f"n{n}", "labels": ["Note"], "properties": note(n)} for n in range(NOTES)]
        for space in (ours, theirs):
            space.remember_many(records, progress=False)
        our_notes, their_notes = (map(notes, itertools.count()) for _ in range(2))

        def query() -> None:
            ours.query(text, next(our_notes))

        def remember() -> None:
            properties = next(their_notes)
            theirs.remember(id=f"n{properties['key']}", labels=["Note"], properties=properties)

        query()
        remember()
        sides = [Side([it] * CALLS_PER_TURN, cluster.processor_seconds) for it in (query, remember)]
        timing.in_turns(sides, seconds)
        if ours.query(CONTENTS).rows != theirs.query(CONTENTS).rows:
            report.fail(f"`{text}` and `remember` stored different data")
        target = verdict(sides[0].wall / sides[1].wall, RATIO_MAX)
        report.row([f"`{text}`", *timing.cells(*sides), target])


def run(binary: Path, seconds: float, report: Report) -> None:
    report.paragraph("## Writes")
    report.paragraph(f"One Python client and one node. Each space starts with {NOTES:,} nodes.")
    report.table("Statement", *timing.columns("Cypher", "`remember`"), "Target")
    compare(binary, CREATE, new_note, seconds, report)
    compare(binary, SET, revised_note, seconds, report)
