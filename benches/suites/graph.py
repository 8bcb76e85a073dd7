"""SNB at scale 0.1, in the layout of the small graph, with each time as an integer and a datetime."""

import json
from datetime import UTC, datetime
from pathlib import Path

from query import tables
from query.workloads import Rows, Workload

# Interactive reads the integer, and BI the datetime.
DATETIMES = {"creationDate:LONG": "creationTime:DATETIME", "birthday:LONG": "birthTime:DATETIME"}
TIMES = {*DATETIMES, "joinDate:LONG"}


def parsed(digits: str) -> datetime:
    """The source writes a time as 20110817142659961, and a day as 19891203."""
    return datetime.fromisoformat(f"{digits[:8]}T{digits[8:14] or '000000'}.{digits[14:] or 0}Z")


def milliseconds(time: datetime) -> int:
    return round(time.timestamp() * 1000)


def day(year: int, month: int, day: int) -> datetime:
    return datetime(year, month, day, tzinfo=UTC)


def converted(lines: list[str]) -> Rows:
    # FalkorDB's loader drops the spaces around a text.
    header, *rows = ([it.strip() for it in line.split("|")] for line in lines if line)
    for at, column in enumerate(list(header)):
        if column in TIMES:
            header += [DATETIMES[column]] if column in DATETIMES else []
            for row in rows:
                time = parsed(row[at])
                row[at] = str(milliseconds(time))
                row += [time.isoformat(timespec="milliseconds")] if column in DATETIMES else []
    if header[0] == "id:ID(Person)":
        # The source lacks the first two, which complex-1 returns. The writes change the third.
        header += ["speaks:STRING", "email:STRING", "visits:LONG"]
        rows = [[*row, "en", f"{row[0]}@example.com", "0"] for row in rows]
    return [header, *rows]


def build(data: Path, directory: Path) -> Workload:
    manifest = data / "cypher/snb/load.json"
    sources = {it.stem.lower(): it for it in (data / "graphs/ldbc-sf01").glob("*.csv")}
    for entries in json.loads(manifest.read_text()).values():
        for path in (directory / entry["file"] for entry in entries):
            # A large table goes on in a second file.
            names = path.stem.lower(), f"{path.stem.lower()}_1"
            texts = (sources[it].read_text(encoding="utf-8") for it in names if it in sources)
            first, *rest = "\n".join(texts).split("\n")
            tables.write(path, converted([first, *(it for it in rest if it != first)]))
    return Workload("sf0-1", directory, manifest, [])
