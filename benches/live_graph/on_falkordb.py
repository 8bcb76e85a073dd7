"""A graph in FalkorDB, which listens on loopback and syncs each write to disk."""

import os
import re
import socket
import subprocess
import sys
import time
from collections import defaultdict
from collections.abc import Iterator
from contextlib import closing, contextmanager
from functools import partial
from pathlib import Path
from typing import Any

from falkordb import FalkorDB
from query import tables
from query.workloads import Rows, Workload
from redis.exceptions import RedisError
from runner.timing import processor_seconds

from .engine import FALKORDB, FIRST_STATEMENT, Ask, Server, cost_of_load, disk_bytes
from .graph import Graph, Statement

HOST = "127.0.0.1"
START_SECONDS_MAX = 60
LOADER = (sys.executable, "-m", "falkordb_bulk_loader.bulk_insert")
READING = "--enforce-schema --id-type=INTEGER --separator=| --quote=3 --escapechar=none"


@contextmanager
def server(prefix: Path, data: Path, *settings: str) -> Iterator[tuple[int, int]]:
    """Yields the process id and the port."""
    data.mkdir(parents=True)
    with socket.create_server((HOST, 0)) as free:
        port = free.getsockname()[1]
    command = [f"{prefix}/bin/redis-server", "--bind", HOST, "--port", str(port), "--save", ""]
    command += ["--appendonly", "yes", "--appendfsync", "always"]
    command += ["--loadmodule", f"{prefix}/falkordb/redislite/bin/falkordb.so"]
    # CMD_INFO is the telemetry stream. Without TIMEOUT_MAX, writes ignore their time limit.
    command += ["CMD_INFO", "no", "TIMEOUT_MAX", "86400000", "RESULTSET_SIZE", "-1", *settings]
    # Otherwise idle OpenMP threads spin, which would count as FalkorDB's processor time.
    environment = os.environ | {"OMP_WAIT_POLICY": "passive"}
    log, deadline = data.with_suffix(".log"), time.monotonic() + START_SECONDS_MAX
    with log.open("w") as output:
        process = subprocess.Popen(command, cwd=data, env=environment, stdout=output, stderr=output)
    try:
        while "Ready to accept connections" not in log.read_text():
            if process.poll() is not None or time.monotonic() > deadline:
                raise RuntimeError(f"FalkorDB did not start:\n{log.read_text()}")
            time.sleep(0.02)
        yield process.pid, port
    finally:
        process.kill()
        process.wait()


def converted(workload: Workload, directory: Path) -> list[str]:
    """Writes the loader's files, and returns its arguments. Labels are the same as in Ladybug."""
    arguments = []
    for table in tables.read(workload):
        header = [it.replace("STRING[]", "ARRAY") for it in table.header]
        header = [re.sub(":LABEL|:DATETIME", ":IGNORE", it) for it in header]
        lists = [at for at, it in enumerate(header) if it.endswith(":ARRAY")]
        by_name = defaultdict(list)
        for row in table.rows:
            for at in lists:
                row[at] = row[at] and repr(row[at].split(";"))
            name = row[header.index(":IGNORE")].capitalize() if ":IGNORE" in header else table.name
            by_name[name].append(row)
        for name, rows in by_name.items():
            path = directory / f"{name}-{table.path.name}"
            tables.write(path, [header, *rows])
            option = "--nodes-with-label" if table.has_nodes else "--relations-with-type"
            arguments += [option, name, str(path)]
    return arguments


def compile_loader(cache: Path) -> dict[str, str]:
    """Returns its environment. Packages are installed without bytecode; compiling is no load."""
    environment = os.environ | {"PYTHONDONTWRITEBYTECODE": "", "PYTHONPYCACHEPREFIX": str(cache)}
    subprocess.run([*LOADER, "--help"], env=environment, check=True, stdout=subprocess.DEVNULL)
    return environment


def ask(space: Any, statement: Statement, seconds: float) -> Rows:
    try:
        result = space.query(statement.text, statement.parameters, timeout=int(seconds * 1000))
    except RedisError as error:
        raise (TimeoutError if "timed out" in str(error) else RuntimeError)(str(error)) from error
    return result.result_set or []


@contextmanager
def connected(port: int) -> Iterator[Ask]:
    with closing(FalkorDB(HOST, port)) as client:
        yield partial(ask, client.select_graph("live"))


def is_busy(client: Any, space: Any) -> bool:
    """A child process rewrites the log, so the server's clock does not show that."""
    states = space.query("CALL db.indexes() YIELD status").result_set
    is_rewriting = client.connection.info("persistence")["aof_rewrite_in_progress"]
    return bool(is_rewriting) or any(it != ["OPERATIONAL"] for it in states)


@contextmanager
def loaded(graph: Graph, prefix: Path, directory: Path) -> Iterator[Server]:
    files, data = converted(graph.workload, directory), directory / "data"
    environment = compile_loader(directory / "bytecode")
    with server(prefix, data) as (pid, port), closing(FalkorDB(HOST, port)) as client:
        space, clock = client.select_graph("live"), partial(processor_seconds, pid)

        def load() -> None:
            # A batch of a large graph outlasts the client's default timeout.
            url = f"redis://{HOST}:{port}?socket_timeout=600"
            command = [*LOADER, "live", f"--server-url={url}", *READING.split()]
            subprocess.run(command + files, env=environment, check=True, stdout=subprocess.DEVNULL)
            for label, key in graph.indexes:
                space.create_node_range_index(label, key)
            while is_busy(client, space):
                time.sleep(0.05)
            space.query(FIRST_STATEMENT.text)

        def with_children() -> float:
            used = client.connection.info("cpu")
            return clock() + float(used["used_cpu_sys_children"] + used["used_cpu_user_children"])

        cost = cost_of_load(load, with_children)
        disk, connect = disk_bytes(data), partial(connected, port)
        yield Server(FALKORDB, partial(ask, space), clock, cost, disk, connect, with_children)
