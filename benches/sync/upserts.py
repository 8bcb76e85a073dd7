"""The baseline of `make bench-sync`: PostgreSQL with pgvector, driven by benches/src/bin/device_sync.

Each line of input is a JSON request, and gets one line in answer. `{"rows": [...]}` sets the rows.
`{"index": bool}` upserts them into an empty table, selects them, and copies them to a second
database; the answer has the milliseconds of each. Rows are encoded before the clock starts and are
never decoded, so that Python's speed does not count against the baseline.
"""

import json
import struct
import sys
import tempfile
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any, TypeAlias

import psycopg
from postgres import server

Connection: TypeAlias = psycopg.Connection[tuple[Any, ...]]

DIMENSION = 384
COPY_HEADER = b"PGCOPY\n\xff\r\n\0" + bytes(8)
COPY_TRAILER = b"\xff\xff"
TEXT_OID = 25
JSONB_VERSION = b"\x01"
# With the default storage, rows above 2 kB would move their vector to a TOAST table.
TABLE = f"""create table memories (
    id text primary key, content text, labels text[], properties jsonb,
    embedding vector({DIMENSION}) storage plain)"""
INDEX = """create index on memories using hnsw (embedding vector_cosine_ops)
    with (m = 16, ef_construction = 200)"""
UPSERT = """insert into memories select * from incoming on conflict (id) do update set
    content = excluded.content, labels = excluded.labels, properties = excluded.properties,
    embedding = excluded.embedding"""


def sized(field: bytes) -> bytes:
    return struct.pack("!i", len(field)) + field


def encode(row: dict[str, Any]) -> bytes:
    """A row in the binary format of COPY."""
    labels = struct.pack("!5i", 1, 0, TEXT_OID, len(row["labels"]), 1)
    fields = [
        row["id"].encode(),
        row["content"].encode(),
        labels + b"".join(sized(label.encode()) for label in row["labels"]),
        JSONB_VERSION + json.dumps(row["properties"]).encode(),
        struct.pack(f"!2h{DIMENSION}f", DIMENSION, 0, *row["embedding"]),
    ]
    return struct.pack("!h", len(fields)) + b"".join(map(sized, fields))


def connect(address: str, database: str) -> Connection:
    with psycopg.connect(address, autocommit=True) as admin:
        admin.execute(f"create database {database}")
    connection = psycopg.connect(address, dbname=database, autocommit=True)
    connection.execute("create extension vector")
    connection.execute("set temp_buffers = '256MB'")
    return connection


def create_tables(connection: Connection, has_index: bool) -> None:
    connection.execute(TABLE)
    connection.execute("create temporary table incoming (like memories including storage)")
    if has_index:
        connection.execute(INDEX)


def upsert(connection: Connection, encoded: bytes) -> int:
    with connection.transaction(), connection.cursor() as cursor:
        with cursor.copy("copy incoming from stdin (format binary)") as copy:
            copy.write(encoded)
        return int(cursor.execute(UPSERT).rowcount)


def select(connection: Connection) -> int:
    return int(connection.execute("select * from memories", binary=True).rowcount)


def transfer(source: Connection, target: Connection) -> int:
    with source.cursor().copy("copy memories to stdout (format binary)") as copy:
        encoded = b"".join(copy)
    return upsert(target, encoded)


def run_round(
    hub: Connection, device: Connection, rows: list[bytes], has_index: bool
) -> dict[str, float]:
    def millis(step: Callable[[], int]) -> float:
        began = time.perf_counter()
        count = step()
        elapsed = time.perf_counter() - began
        if count != len(rows):
            raise RuntimeError(f"the baseline handled {count} of {len(rows)} rows")
        return elapsed * 1e3

    encoded = b"".join([COPY_HEADER, *rows, COPY_TRAILER])
    for connection in (hub, device):
        create_tables(connection, has_index)
    times = {"upsert": millis(lambda: upsert(hub, encoded))}
    # Otherwise the first reader pays for setting the hint bits.
    hub.execute("vacuum analyze memories")
    times["select"] = millis(lambda: select(hub))
    times["copy"] = millis(lambda: transfer(hub, device))
    # Leaves no background work for Engram's turn.
    for connection in (hub, device):
        connection.execute("drop table memories, incoming")
    hub.execute("checkpoint")
    return times


def main() -> None:
    with (
        tempfile.TemporaryDirectory(prefix="engram-sync-baseline-") as scratch,
        server(Path(sys.argv[1]), Path(scratch)) as address,
        connect(address, "hub") as hub,
        connect(address, "device") as device,
    ):
        rows: list[bytes] = []
        for request in map(json.loads, sys.stdin):
            answer: object = None
            if "rows" in request:
                rows = [encode(row) for row in request["rows"]]
            else:
                answer = run_round(hub, device, rows, request["index"])
            print(json.dumps(answer), flush=True)


if __name__ == "__main__":
    main()
