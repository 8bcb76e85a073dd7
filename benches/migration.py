"""Fills a directory with an earlier release, and converts it with this one, killing it meanwhile.

Fails unless records, history, tags, branches, cursors and unpushed changes are as before.
Usage: python -m migration OLD_BINARY NEW_BINARY [NODES]
"""

import json
import subprocess
import sys
import tempfile
import time
from pathlib import Path
from typing import Any

from runner.nodes import environment, start_node

BATCH = 20_000
TIMEOUT = "--request-timeout-millis=600000"
LIMITS = (f"--memory-limit-bytes={2 << 30}", TIMEOUT)
# After the conversion of the partitions has begun.
KILL_SECONDS = (0.1, 1, 3)

FILL = """UNWIND range({first}, {last}, 2) AS i
    CREATE (a:Item {{_id: 'n' + i, k: i, name: 'item ' + i}}), (b:Item {{_id: 'n' + (i + 1)}}),
           (a)-[:LINK {{k: i}}]->(b), (b)-[:LINK {{k: i + 1, note: 'back'}}]->(a)"""
CHANGE = """UNWIND range(0, 999) AS i MATCH (a {{_id: 'n' + i * {step}}})-[r]->()
    SET a.k = -{step}, r.k = -{step}"""
SAMPLE = """UNWIND range(0, 7000) AS i MATCH (a {_id: 'n' + i})-[r]->(b)
    RETURN properties(a), properties(r), b._id ORDER BY a._id"""


def call(binary: Path, *words: str) -> Any:
    command = [str(binary), *words, "--output=json", "--deadline=10m"]
    done = subprocess.run(command, check=True, stdout=subprocess.PIPE, env=environment())
    return json.loads(done.stdout)


def fill(binary: Path, endpoint: str, nodes: int) -> str:
    """Returns a cursor."""
    call(binary, "space", "create", "s", "--history=forever", endpoint)
    for first in range(0, nodes, BATCH):
        call(binary, "query", "s", FILL.format(first=first, last=first + BATCH - 1), endpoint)
    call(binary, "tag", "create", "s", "v1", endpoint)
    call(binary, "query", "s", CHANGE.format(step=2), endpoint)
    cursor: str = call(binary, "list", "s", "--limit=1", endpoint)["cursor"]
    call(binary, "branch", "create", "s", "idea", endpoint)
    call(binary, "query", "s@idea", CHANGE.format(step=3), endpoint)
    call(binary, "query", "s", CHANGE.format(step=5), endpoint)
    return cursor


def state(binary: Path, endpoint: str, cursor: str) -> dict[str, Any]:
    points = ["s", "s:v1", f"s:{cursor}", "s@idea"]
    found = {it: call(binary, "query", it, SAMPLE, endpoint)["rows"] for it in points}
    found["count"] = call(binary, "count", "s", endpoint)["count"]
    found["history"] = call(binary, "history", "s", "n10", endpoint)
    # It fails unless all records on disk add up to the digests, which a conversion keeps.
    call(binary, "verify", "s", "--deep", endpoint)
    return found


def kill_while_converting(binary: Path, data: Path, seconds: float) -> bool:
    """Returns whether the conversion was unfinished."""
    ports = [f"--{it}=127.0.0.1:0" for it in ("listen", "peer-listen", "http-listen")]
    command = [str(binary), "start", f"--data-dir={data}", *LIMITS, *ports]
    with subprocess.Popen(command, stderr=subprocess.PIPE, env=environment()) as node:
        log = node.stderr
        assert log is not None
        next(it for it in log if b"converting the partitions" in it)
        time.sleep(seconds)
        node.kill()
        return not any(b"is upgraded" in it for it in log)


def leave_unpushed(binary: Path, hub: str, device: str) -> None:
    call(binary, "space", "create", "notes", hub)
    call(binary, "sync", "register", "notes", "--name=laptop", hub, device)
    call(binary, "query", "notes", "CREATE (:Note)-[:ABOUT {unpushed: true}]->(:Topic)", device)


def main() -> int:
    old, new = (Path(it).resolve() for it in sys.argv[1:3])
    nodes = int(sys.argv[3]) if sys.argv[3:] else 5_000_000
    with (
        tempfile.TemporaryDirectory() as scratch,
        start_node(old, Path(scratch, "hub"), stop_cleanly=True) as hub,
    ):
        data = Path(scratch, "data")
        leave_unpushed(old, f"--endpoint={hub.client}", f"--local={data}")
        with start_node(old, data, TIMEOUT) as node:
            cursor = fill(old, f"--endpoint={node.client}", nodes)
            before = state(old, f"--endpoint={node.client}", cursor)
        for seconds in KILL_SECONDS:
            if not kill_while_converting(new, data, seconds):
                break
            print(f"killed after {seconds} s of the conversion")
        began = time.monotonic()
        with start_node(new, data, *LIMITS, stop_cleanly=True) as node:
            print(f"started after {time.monotonic() - began:.1f} s")
            after = state(new, f"--endpoint={node.client}", cursor)
        hub.process.terminate()
        hub.process.wait()
        with start_node(new, Path(scratch, "hub")) as upgraded:
            endpoint = f"--endpoint={upgraded.client}"
            call(new, "sync", "all", "notes", endpoint, f"--local={data}")
            pushed = call(new, "query", "notes", "MATCH ()-[r]->() RETURN r.unpushed", endpoint)
        before["unpushed"], after["unpushed"] = [[True]], pushed["rows"]
    for name in before:
        print(f"{name}: {'equal' if before[name] == after[name] else 'DIFFERS'}")
    return int(before != after)


if __name__ == "__main__":
    sys.exit(main())
