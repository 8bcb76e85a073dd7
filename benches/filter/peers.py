"""pgvector through its server, and Qdrant Edge in this process. Both index every property."""

import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

import psycopg
import qdrant_edge as qdrant
from measure import Search, timed
from pgvector.psycopg import register_vector
from postgres import server, workers_seconds
from psycopg import sql
from runner.timing import with_servers
from workload import LIMIT, Condition, Query, Workload


@contextmanager
def pgvector(binaries: Path, scratch: Path, workload: Workload) -> Iterator[Search]:
    with (
        server(binaries, scratch) as address,
        psycopg.connect(address, autocommit=True) as connection,
    ):
        fill_table(connection, workload)

        def search(query: Query) -> list[int]:
            tests = " and ".join(f"{it.column} {it.operator} {it.value}" for it in query.conditions)
            text = f"select id from words where {tests or 'true'} order by v <=> %b limit {LIMIT}"
            return [row[0] for row in connection.execute(text, [query.vector], prepare=False)]

        clock = with_servers(connection.info.backend_pid)
        yield timed(search, lambda: clock() + workers_seconds(scratch))


def fill_table(connection: psycopg.Connection[tuple[int, ...]], workload: Workload) -> None:
    connection.execute("create extension vector")
    register_vector(connection)
    columns = ", ".join(f"{name} int" for name in workload.columns)
    vector = f"vector({workload.vectors.shape[1]})"
    connection.execute(f"create table words (id int, content text, v {vector}, {columns})")
    with connection.cursor().copy("copy words from stdin (format binary)") as copy:
        copy.set_types(["int4", "text", "vector", *["int4"] * len(workload.columns)])
        for row, content in enumerate(workload.contents):
            copy.write_row(
                [row, content, workload.vectors[row], *workload.properties(row).values()]
            )
    connection.execute("create index on words using hnsw (v vector_cosine_ops)")
    for name in workload.columns:
        connection.execute(sql.SQL("create index on words ({})").format(sql.Identifier(name)))
    connection.execute("vacuum analyze words")
    # Without the iterative scan, a filter leaves fewer results than were asked for.
    connection.execute("set hnsw.iterative_scan = relaxed_order")
    connection.execute("set hnsw.ef_search = 96")


def qdrant_edge(scratch: Path, workload: Workload) -> Callable[[int], Search]:
    """A search for each effort."""
    directory = scratch / "qdrant"
    directory.mkdir()
    vectors = qdrant.EdgeVectorParams(workload.vectors.shape[1], qdrant.Distance.Cosine)
    shard = qdrant.EdgeShard.create(str(directory), qdrant.EdgeConfig(vectors=vectors))
    for name in workload.columns:
        shard.update(
            qdrant.UpdateOperation.create_field_index(name, qdrant.PayloadSchemaType.Integer)
        )
    for start in range(0, workload.size, 1_000):
        rows = range(start, min(start + 1_000, workload.size))
        points = [
            qdrant.Point(it, workload.vectors[it].tolist(), workload.properties(it)) for it in rows
        ]
        shard.update(qdrant.UpdateOperation.upsert_points(points))
    shard.optimize()

    def search(query: Query, effort: int) -> list[int]:
        request = qdrant.QueryRequest(
            limit=LIMIT,
            query=qdrant.Query.Nearest(query.vector.tolist()),
            filter=qdrant_filter(query.conditions),
            params=qdrant.SearchParams(hnsw_ef=effort),
            with_payload=False,
        )
        return [int(point.id) for point in shard.query(request)]

    return lambda effort: timed(lambda query: search(query, effort), time.process_time)


def qdrant_filter(conditions: list[Condition]) -> qdrant.Filter | None:
    def equal(operator: str) -> list[qdrant.FieldCondition]:
        tests = (it for it in conditions if it.operator == operator)
        return [qdrant.FieldCondition(it.column, match=qdrant.MatchValue(it.value)) for it in tests]

    bounds = {it.operator: it for it in conditions}
    must = equal("=")
    if ">=" in bounds:
        window = qdrant.RangeFloat(gte=bounds[">="].value, lt=bounds["<"].value)
        must.append(qdrant.FieldCondition(bounds[">="].column, range=window))
    return qdrant.Filter(must=[*must], must_not=[*equal("!=")]) if conditions else None
