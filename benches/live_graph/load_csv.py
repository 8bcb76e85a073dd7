"""`LOAD CSV` of one file in Engram and in FalkorDB, each as its manual advises."""

import argparse
import re
import tempfile
import time
from collections.abc import Callable
from contextlib import closing
from functools import partial
from pathlib import Path

from falkordb import FalkorDB
from query.cluster import running
from runner.report import print_header, print_row, verdict
from runner.timing import children_seconds, processor_seconds

from .on_falkordb import HOST, server

RATIO_MAX = 1.5
SECONDS_MAX = 1800
# Longer than the pause before a checkpoint.
IDLE_SECONDS = 8
SOURCE = "LOAD CSV WITH HEADERS FROM 'file:///people.csv' AS row"
REST = "name: row.name, born: toInteger(row.born), city: row.city"
CREATE = f"CREATE (:Person {{id: toInteger(row.id), {REST}}})"
MERGE = f"MERGE (p:Person {{id: toInteger(row.id)}}) SET p += {{{REST}}}"
CHECK = "MATCH (p:Person) RETURN count(p), sum(p.born)"
# The clause for each row, and the keys that FalkorDB indexes. Engram indexes all of them anyway.
LOADS = {
    "CREATE; FalkorDB without an index": (CREATE, ""),
    "MERGE; FalkorDB indexes the key": (MERGE, "p.id"),
}
# Processor seconds, peak resident MiB, and the answer to CHECK.
Load = tuple[float, int, list[int]]


def write_file(path: Path, rows: int) -> None:
    with path.open("w") as file:
        file.write("id,name,born,city\n")
        for it in range(rows):
            file.write(f'{it},"Person {it}",{1930 + it * 7 % 90},City {it * 13 % 500}\n')


def measured(pid: int, load: Callable[[], object]) -> tuple[float, int]:
    before = processor_seconds(pid)
    load()
    # Work that the load has left to the background counts too.
    busy = 1.0
    while busy > 0.1:
        start = processor_seconds(pid)
        time.sleep(IDLE_SECONDS)
        busy = processor_seconds(pid) - start
    [kib] = re.findall(r"VmHWM:\s*(\d+)", Path(f"/proc/{pid}/status").read_text())
    return processor_seconds(pid) - before, int(kib) >> 10


def on_engram(binary: Path, files: Path, clause: str) -> Load:
    options = (f"--load-csv-from={files}", f"--request-timeout-millis={SECONDS_MAX * 1000}")
    with running(binary, 1, *options) as cluster:
        cluster.run("space", "create", "s")
        space = cluster.database.space("s").with_options(timeout=SECONDS_MAX)
        text = f"{SOURCE} CALL (row) {{ {clause} }} IN TRANSACTIONS OF 10000 ROWS"
        cost = measured(cluster.nodes[0].pid, partial(space.query, text))
        return *cost, [int(it) for it in space.query(CHECK).rows[0]]


def by_import(binary: Path, files: Path) -> Load:
    """The same nodes by `engram import`, which writes the store's tables without the log."""
    with (files / "people.csv").open() as rows, (files / "nodes.csv").open("w") as file:
        next(rows)
        file.write("id:ID,name,born:int,city,:LABEL\n")
        file.writelines(f"{it.rstrip()},Person\n" for it in rows)
    with running(binary) as cluster:
        cluster.run("space", "create", "s")
        load, before = partial(cluster.run, "import", "s", f"{files}/nodes.csv"), children_seconds()
        seconds, mib = measured(cluster.nodes[0].pid, load)
        answer = [int(it) for it in cluster.database.space("s").query(CHECK).rows[0]]
        return seconds + children_seconds() - before, mib, answer


def on_falkordb(prefix: Path, files: Path, clause: str, keys: str) -> Load:
    with (
        tempfile.TemporaryDirectory() as scratch,
        server(prefix, Path(scratch, "data"), "IMPORT_FOLDER", f"{files}/") as (pid, port),
        closing(FalkorDB(host=HOST, port=port, socket_timeout=SECONDS_MAX)) as client,
    ):
        graph = client.select_graph("s")
        if keys:
            graph.query(f"CREATE INDEX FOR (p:Person) ON ({keys})")
        cost = measured(pid, partial(graph.query, f"{SOURCE} {clause}"))
        return *cost, [int(it) for it in graph.query(CHECK).result_set[0]]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", type=Path)
    parser.add_argument("conda", type=Path)
    parser.add_argument("--rows", type=int, default=1_000_000)
    arguments = parser.parse_args()
    columns = ("Processor time over FalkorDB's", "Must", "Engram, s", "FalkorDB, s")
    title = f"LOAD CSV of {arguments.rows:,} rows"
    print_header(title, "Load", *columns, "Peak MiB", "FalkorDB's MiB")

    def report(name: str, own: Load, peer: Load, has_must: bool = True) -> None:
        assert own[2] == peer[2] and own[2][0] == arguments.rows, (own, peer)
        ratio = own[0] / peer[0]
        must = verdict(ratio, RATIO_MAX) if has_must else ""
        print_row(name, f"{ratio:.2f}", must, f"{own[0]:.1f}", f"{peer[0]:.1f}", own[1], peer[1])

    with tempfile.TemporaryDirectory() as scratch:
        files = Path(scratch)
        write_file(files / "people.csv", arguments.rows)
        for name, (clause, keys) in LOADS.items():
            peer = on_falkordb(arguments.conda, files, clause, keys)
            report(name, on_engram(arguments.binary, files, clause), peer)
            if clause == CREATE:
                imported = by_import(arguments.binary, files)
                report("`engram import`; FalkorDB as before", imported, peer, has_must=False)


if __name__ == "__main__":
    main()
