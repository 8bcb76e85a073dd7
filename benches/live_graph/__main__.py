"""Times Cypher beside Ladybug and FalkorDB on a graph that is being written to.

It fails if rows differ or a statement fails. The summary says which times meet their targets.
The part `scale` compares clusters of several sizes, and has its own options: see `scale --help`.
"""

import argparse
import gc
import sys
import tempfile
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

from query.cluster import running
from runner.report import Report

from . import (
    clients,
    code_graph,
    compare,
    contexts,
    large,
    on_engram,
    on_falkordb,
    on_ladybug,
    power_law,
    restart,
    similarity,
    snb,
    summary,
    sustained,
    transactions,
)
from .engine import Engine, Server
from .graph import Graph
from .measure import Trial
from .writes import WRITES

# The statements of each graph.
GRAPHS = {
    "snb": [*snb.READS, *WRITES],
    "power-law": [*power_law.READS, *WRITES],
    "code": [*code_graph.READS, *code_graph.WRITES],
}
DEFAULT_PARTS = (*GRAPHS, "clients", "sustained", "contexts", "similarity", "restart")
PARTS = (*DEFAULT_PARTS, "large", "large-transactions")
STATEMENTS = list(dict.fromkeys(name for names in GRAPHS.values() for name in names))


def parse_arguments() -> argparse.Namespace:
    epilog = f"Statements: {', '.join(STATEMENTS)}."
    parser = argparse.ArgumentParser(prog="live-graph", description=__doc__, epilog=epilog)
    add = parser.add_argument
    add("binary", type=Path)
    add("falkordb", type=Path, help="the directory into which the runner installed it")
    add("parts", nargs="*", metavar="PART", help=f"{', '.join(PARTS)} (default: no large one)")
    add("--nodes", nargs="+", type=int, default=[60_000, 600_000], help="the sizes of each graph")
    add("--vectors", type=int, default=30_000, help="nodes of the parts similarity and restart")
    add("--large-nodes", type=int, default=5_000_000, help="of the part large, with 10 edges each")
    add("--records", type=int, default=1_000_000, help="of each large transaction")
    add("--memory-limit", type=int, default=2048, help="MiB of the node in the part large")
    add("--statements", nargs="+", choices=STATEMENTS, metavar="NAME", help="only these")
    add("--rounds", type=int, default=7, help="timed calls of each statement on each engine")
    add("--operations", type=int, default=1000, help="of each client in a round of clients")
    add("--limit", type=float, default=30, help="seconds that one read may take")
    add("--seed", type=int, default=1, help="of the power-law graph and the clients' operations")
    options = parser.parse_intermixed_args()
    if unknown := set(options.parts) - set(PARTS):
        parser.error(f"no part is named {min(unknown)}; use {', '.join(PARTS)}")
    if min(*options.nodes, options.large_nodes, options.vectors) < 500:
        parser.error("--nodes, --large-nodes and --vectors must be at least 500")
    if not 1 <= options.rounds <= 50 or options.limit < 0.001:
        parser.error("--rounds must be 1 to 50, and --limit at least 0.001")
    if not 100 <= options.operations <= 10_000:
        parser.error("--operations must be 100 to 10000")
    return options


@contextmanager
def without_collections() -> Iterator[None]:
    """Garbage collections of our rows would slow their making, and count as Ladybug's time."""
    gc.unfreeze()
    gc.collect()
    gc.disable()
    try:
        yield
    finally:
        gc.freeze()
        gc.enable()


@contextmanager
def built(name: str, size: int, seed: int) -> Iterator[Graph]:
    with tempfile.TemporaryDirectory() as scratch:
        with without_collections():
            files = Path(scratch)
            if name == "snb":
                graph = snb.build(size, files)
            elif name == "code":
                graph = code_graph.build(size, files)
            else:
                graph = power_law.build(size, seed, files)
        yield graph


@contextmanager
def loaded(graph: Graph, options: argparse.Namespace, with_ladybug: bool) -> Iterator[list[Engine]]:
    with ExitStack() as stack:
        scratch, peers = Path(stack.enter_context(tempfile.TemporaryDirectory())), list[Engine]()

        def load_peers() -> None:
            if with_ladybug:
                peers.append(stack.enter_context(on_ladybug.loaded(graph, scratch / "ladybug")))
            falkordb = on_falkordb.loaded(graph, options.falkordb.resolve(), scratch / "falkordb")
            peers.append(stack.enter_context(falkordb))

        with without_collections():
            ours = stack.enter_context(
                on_engram.loaded(graph, options.binary.resolve(), load_peers)
            )
        yield [ours, *peers]


def run(name: str, size: int, options: argparse.Namespace, report: Report) -> summary.Outcome:
    with (
        built(name, size, options.seed) as graph,
        loaded(graph, options, with_ladybug=True) as engines,
    ):
        trial = Trial(graph, engines, options.rounds, options.limit, report)
        return compare.run(trial, options.statements or STATEMENTS)


def run_servers(part: str, size: int, options: argparse.Namespace, report: Report) -> None:
    with (
        built("power-law", size, options.seed) as graph,
        loaded(graph, options, with_ladybug=False) as engines,
    ):
        trial = Trial(graph, engines, options.rounds, options.limit, report)
        servers = [it for it in engines if isinstance(it, Server)]
        if part == "clients":
            clients.run(trial, servers, options.operations, options.seed)
        else:
            sustained.run(trial, servers)


def run_contexts(size: int, options: argparse.Namespace, report: Report) -> None:
    with (
        built("power-law", size, options.seed) as graph,
        running(options.binary.resolve()) as cluster,
    ):
        sides = contexts.load(graph, cluster)
        trial = Trial(graph, list(sides), options.rounds, options.limit, report)
        contexts.run(trial, sides, options.statements or STATEMENTS)


def main() -> int:
    options, report, outcomes = parse_arguments(), Report(), []
    named = set(options.statements or ())
    parts = options.parts or [it for it in GRAPHS if named & set(GRAPHS[it])] or DEFAULT_PARTS
    report.line("# A graph that is being written to")
    try:
        for size in options.nodes:
            for name in (it for it in parts if it in GRAPHS):
                outcomes.append(run(name, size, options, report))
            for part in (it for it in parts if it in ("clients", "sustained")):
                run_servers(part, size, options, report)
        if "contexts" in parts:
            run_contexts(min(options.nodes), options, report)
        if "similarity" in parts:
            similarity.run(options.binary.resolve(), options.vectors, options.rounds, report)
        if "restart" in parts:
            restart.run(options.binary.resolve(), options.vectors, report)
        if "large" in parts:
            large.run(options.binary.resolve(), options, report)
        if "large-transactions" in parts:
            transactions.run(options.binary.resolve(), options.records, report)
    finally:
        if outcomes:
            summary.show(outcomes, report)
        report.show_failures()
    return 1 if report.failures else 0


if __name__ == "__main__":
    sys.exit(main())
