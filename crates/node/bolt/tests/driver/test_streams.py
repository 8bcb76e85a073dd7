"""Results that are larger than the node's memory for statements."""

import re
import sys
import time
from pathlib import Path

import neo4j
import pytest

from bolt_nodes import BoltNode, connect

MEMORY_BYTES = 512 << 20
GROUPS, MEMBERS = 1_000, 101
CREATE = """
UNWIND range($first, $first + 99) AS g CREATE (group:Group {n: g})
WITH g, group UNWIND range(g * $members, (g + 1) * $members - 1) AS n
CREATE (:Item {n: n, name: 'item ' + toString(n)})-[:IN]->(group)
"""


@pytest.mark.short
def test_the_driver_reads_a_part_of_an_endless_result(driver: neo4j.Driver) -> None:
    endless = "UNWIND range(1, 1000000000000) AS n RETURN n"
    with driver.session() as session:
        result = session.run(endless)
        assert result.fetch(30_000)[-1]["n"] == 30_000
        assert result.consume().query_type == "r"
        assert session.execute_read(lambda tx: tx.run(endless).peek()["n"]) == 1


@pytest.mark.skipif(sys.platform != "linux", reason="it reads the node's peak memory from /proc")
@pytest.mark.parametrize("source", ["generated", "stored"])
def test_ten_million_rows_come_from_a_node_with_512_mib(tmp_path: Path, source: str) -> None:
    limit = f"--memory-limit-bytes={MEMORY_BYTES}"
    with BoltNode(tmp_path / "data", limit) as node, connect(node.uri) as driver:
        if source == "generated":
            text = "UNWIND range(0, 9999999) AS n RETURN n, 'item ' + toString(n)"
            numbers, repeats = 10_000_000, 1
        else:
            for first in range(0, GROUPS, 100):
                driver.execute_query(CREATE, first=first, members=MEMBERS)
            text = "MATCH (a:Item)-[:IN]->()<-[:IN]-(b:Item) RETURN a.n, b.name"
            numbers, repeats = GROUPS * MEMBERS, MEMBERS - 1
        began, rows, total = time.monotonic(), 0, 0
        with driver.session() as session:
            for record in session.run(text):
                rows, total = rows + 1, total + record[0]
        assert (rows, total) == (numbers * repeats, sum(range(numbers)) * repeats)
        status = Path(f"/proc/{node.process.pid}/status").read_text()
        peak = int(re.findall(r"VmHWM:\s*(\d+) kB", status)[0]) << 10
        print(f"{rows} {source} rows in {time.monotonic() - began:.0f} s, peak {peak >> 20} MiB")
        assert peak < MEMORY_BYTES
