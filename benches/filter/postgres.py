"""A PostgreSQL server on a free loopback port, for the filter and sync benchmarks."""

import os
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from socket import create_server


@contextmanager
def server(binaries: Path, scratch: Path) -> Iterator[str]:
    """Yields the address of its database `postgres`."""
    # PostgreSQL refuses to run as root; in a user namespace it has another id.
    as_user = ["unshare", "--user", "--map-user=1000"] if os.geteuid() == 0 else []

    def run(program: str, *words: str) -> None:
        command = [*as_user, str(binaries / program), "-D", str(scratch / "postgres"), *words]
        subprocess.run(command, check=True, stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL)

    with create_server(("127.0.0.1", 0)) as free:
        port = free.getsockname()[1]
    settings = f"-h 127.0.0.1 -p {port} -k '' -c shared_buffers=2GB -c maintenance_work_mem=2GB"
    run("initdb", "--username=bench", "--auth=trust")
    run("pg_ctl", "start", "-o", settings, "-l", str(scratch / "postgres.log"))
    try:
        yield f"postgresql://bench@127.0.0.1:{port}/postgres"
    finally:
        run("pg_ctl", "stop", "-m", "immediate")


def workers_seconds(scratch: Path) -> float:
    """Returns the processor time of the server's ended processes, such as parallel workers."""
    pid = (scratch / "postgres/postmaster.pid").read_text().split()[0]
    fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[13]) + int(fields[14])) / os.sysconf("SC_CLK_TCK")
