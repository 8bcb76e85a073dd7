"""Filtered recall beside pgvector and Qdrant Edge. Cells are p50 / processor ms (recall@10)."""

import argparse
import os
import tempfile
from contextlib import ExitStack
from pathlib import Path

import ours
import peers
from measure import in_turns, wall_and_processor
from runner.report import print_header, print_row
from runner.timing import Timer
from workload import GROUPS, KINDS, Workload

EFFORTS = (16, 32, 48, 64, 96, 128, 192, 256, 512)
# Recalls that differ by no more count as equal.
RECALL_TOLERANCE = 0.005
# The recalls that follow the load. Each has a filter of its own, which one memory in so many passes.
FIRST_RECALLS, FIRST_GROUPS = 300, 1_000


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binaries", type=Path, help="directory with engram and filter_local")
    parser.add_argument("postgres", type=Path, help="directory with initdb and pg_ctl")
    parser.add_argument("--scale", type=float, default=1, help="multiplies the memories")
    parser.add_argument("--queries", type=int, default=200)
    parser.add_argument("--no-peers", action="store_true")
    parser.add_argument("--first-only", action="store_true", help="only the recalls after the load")
    options = parser.parse_args()
    workload = Workload(Path(os.environ["ENGRAM_DATA"]) / "wordnet", options.scale)
    cases = [("none", 1), *((kind, groups) for kind in KINDS for groups in GROUPS)]
    first = workload.each_for_another_owner(FIRST_GROUPS, FIRST_RECALLS)
    queries = {case: workload.queries(*case, options.queries) for case in cases}
    exact = {case: workload.nearest(queries[case]) for case in cases}
    cells: dict[tuple[str, int], list[str]] = {case: [] for case in cases}

    with tempfile.TemporaryDirectory() as directory:
        scratch = Path(directory)
        server = ours.Server(options.binaries / "engram", scratch)
        with server.running(), ExitStack() as stack:
            server.load(workload)
            systems = [server.client()]
            if not options.no_peers:
                systems.append(
                    stack.enter_context(peers.pgvector(options.postgres, scratch, workload))
                )
            results = in_turns(systems, first, workload.nearest(first), warms_up=False)
            title = f"The first {FIRST_RECALLS} recalls among {workload.size} memories"
            print_header(title, "System", "p50 / processor ms (recall@10)")
            for name, result in zip(("Engram", "pgvector"), results, strict=False):
                print_row(name, str(result))
            if options.first_only:
                return
            for case in cases:
                cells[case] += map(str, in_turns(systems, queries[case], exact[case]))
            floor = Timer(server.clock)
            floor.run([server.health_check()] * options.queries)
            per_memory = server.attribute_bytes() / workload.size
        with ours.local(options.binaries / "filter_local", server.data) as local:
            edge = None if options.no_peers else peers.qdrant_edge(scratch, workload)
            for case in cases:
                for effort in EFFORTS:
                    systems = [local, edge(effort)] if edge else [local]
                    results = in_turns(systems, queries[case], exact[case])
                    if results[-1].recall >= results[0].recall - RECALL_TOLERANCE:
                        break
                cells[case] += map(str, results)

    names = ["Engram", "local mode"]
    if not options.no_peers:
        names = ["Engram", "pgvector", "local mode", "Qdrant Edge"]
    print(f"{workload.size} memories, {options.queries} queries per row")
    columns = (f"{it}: p50 / processor ms (recall@10)" for it in names)
    print_header("Filtered recall", "Filter", "Matches", *columns)
    for (kind, groups), row in cells.items():
        print_row(kind, f"{100 / groups:g} %", *row)
    print(
        f"\nattribute index: {per_memory:.0f} bytes per memory with {len(workload.columns)} properties"
    )
    print(f"gRPC health check from Python: {wall_and_processor(floor)} ms")


if __name__ == "__main__":
    main()
