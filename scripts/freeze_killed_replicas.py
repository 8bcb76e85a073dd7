#!/usr/bin/env python3
"""Usage: freeze_killed_replicas.py ENGRAM_BINARY DIRECTORY

Adds `killed` to a release's golden files: three nodes that were killed at different positions of their logs.
Called by `make golden`; engram-node/tests/it/contract/killed.rs starts them with every later version.

The third node lacks nearly all entries, so a later version applies what the others have applied in this release.
The first has entries that no majority has, and the lock of a prepared transaction.
"""

import json
import signal
import subprocess
import sys
import tempfile
import time
import urllib.request
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import replace
from pathlib import Path

from freeze_release import (
    AFTER_SNAPSHOTS,
    BEFORE_SNAPSHOTS,
    ENVIRONMENT,
    NO_FOLDING,
    SPACES,
    Engram,
    attempts,
    copy,
    settled_digests,
    write_inputs,
)

NODES = (1, 2, 3)
ACCOUNTS = 8
# `kept` is large, `embedded` needs a provider, and a split waits for every replica.
LOGGED = [it for it in SPACES if it not in ("kept", "embedded", "halves")]
OPEN_BANK = f"""
    space create bank --partitions 4 --replicas 3 --history off
    query bank "UNWIND range(0, {ACCOUNTS - 1}) AS n CREATE (:Account {{_id: 'a' + n, balance: 100}})"
"""
# What a later release may refuse, or apply in another way.
DOUBTFUL_WRITES = """
    remember scoped --scope bob --id k3 --label Key --property cut=1
    associate ledger a1 a3 --relation PAID
    associate graph bo ferry --relation RODE --property ticket=1
    associate past m2 nowhere --relation cites
    remember past 'a memory that an association awaited' --id nowhere
    merge ledger@audit --into ledger
"""


def peer_address(version: str, node: int) -> str:
    """The cluster map stores it, so the test listens there too."""
    major, minor, _ = version.split(".")
    return f"127.{100 + int(major)}.{minor}.{node}:7401"


@contextmanager
def cluster(engram: Engram) -> Iterator[tuple[Engram, list[subprocess.Popen[bytes]]]]:
    """Runs three nodes, and kills them."""
    version = engram.output(["--version"]).stdout.split()[1]
    with ExitStack() as running:
        nodes = []
        for node in NODES:
            (engram.directory / f"node-{node}/addresses.json").unlink(missing_ok=True)
            options = [f"--data-dir=node-{node}", f"--peer-listen={peer_address(version, node)}"]
            options += ["--listen=127.0.0.1:0", "--http-listen=127.0.0.1:0", "--log-level=error"]
            options += [f"--join={peer_address(version, 1)}"] if node > 1 else []
            command = [str(engram.binary), "start", NO_FOLDING, *options]
            process = subprocess.Popen(command, cwd=engram.directory, env=ENVIRONMENT)
            nodes.append(running.enter_context(process))
            running.callback(process.kill)
        for _ in attempts("the nodes to start"):
            if all((engram.directory / f"node-{it}/addresses.json").exists() for it in NODES):
                break
        served = replace(engram, endpoint=first_address(engram, "client"))
        for _ in attempts("three voters"):
            if sum(it["votes"] for it in served.ask("cluster nodes")["nodes"]) == len(NODES):
                break
        yield served, nodes


def first_address(engram: Engram, port: str) -> str:
    return str(json.loads((engram.directory / "node-1/addresses.json").read_text())[port])


def has_locks(endpoint: str) -> bool:
    request = urllib.request.Request(
        f"http://{endpoint}/engram.v1.Locks/ListOverdueLocks",
        b"{}",
        {"Content-Type": "application/json"},
    )
    with urllib.request.urlopen(request, timeout=30) as response:
        return bool(json.load(response).get("locks"))


def stall_in_a_commit(engram: Engram, second: subprocess.Popen[bytes]) -> None:
    """Stops the second node during transfers, until that leaves a transaction prepared on the first."""
    transfers = "".join(
        f"MATCH (a {{_id: 'a{n % ACCOUNTS}'}}), (b {{_id: 'a{(3 * n + 1) % ACCOUNTS}'}}) "
        "SET a.balance = a.balance - 7 SET b.balance = b.balance + 7;\n"
        for n in range(1000)
    )
    (engram.directory / "transfers.cypher").write_text(transfers)
    command = [str(engram.binary), "query", "bank", "--file=transfers.cypher"]
    for _ in attempts("a prepared transaction"):
        with subprocess.Popen(
            [*command, f"--endpoint={engram.endpoint}"],
            cwd=engram.directory,
            env=ENVIRONMENT,
            stdout=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL,
        ) as client:
            time.sleep(1)
            second.send_signal(signal.SIGSTOP)
            client.kill()
        # Only an old lock is listed.
        time.sleep(12)
        if has_locks(engram.endpoint):
            return
        second.send_signal(signal.SIGCONT)
        engram.ask("query bank 'MATCH (a) RETURN count(a)'")


def write_killed(engram: Engram, target: Path) -> None:
    lines = (BEFORE_SNAPSHOTS + AFTER_SNAPSHOTS + DOUBTFUL_WRITES).splitlines()
    lines = [it for it in lines if "embedded" not in it and "halves" not in it]
    creations = [it for it in lines if "space create" in it]
    with cluster(engram) as (served, nodes):
        served.run("\n".join(creations) + OPEN_BANK + "cluster health --wait")
        nodes[2].kill()
        served.run("\n".join(it for it in lines if it not in creations))
        stall_in_a_commit(served, nodes[1])
    for node in NODES:
        copy(engram.directory / f"node-{node}", target / f"node-{node}")
    # What this release makes of them. Either outcome of the prepared transaction is right, so `bank` has no digests.
    with cluster(engram) as (served, _):
        served.ask("cluster health --wait")
        (target / "digests").write_text(settled_digests(served, LOGGED))


def main() -> None:
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    binary, release = (Path(argument).resolve() for argument in sys.argv[1:])
    if (release / "killed").exists():
        sys.exit(f"{release} already has its killed replicas")
    with tempfile.TemporaryDirectory() as scratch:
        write_inputs(Path(scratch, "inputs"))
        write_killed(Engram(binary, Path(scratch)), release / "killed")


if __name__ == "__main__":
    main()
