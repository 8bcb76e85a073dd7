"""Times reads derived from SNB Interactive, SNB BI and LSQB beside NeuG, Ladybug and FalkorDB.

A write precedes each read. It fails if rows differ or a statement fails. The summary says which
times meet their targets.
"""

import argparse
import sys
import tempfile
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import replace
from pathlib import Path

from live_graph.compare import cell
from live_graph.engine import ENGRAM, FALKORDB, LADYBUG, Engine
from live_graph.graph import Graph, Network, Statement
from live_graph.measure import Costs, Diverged, Trial, comparable
from query import tables
from query.enlarge import enlarged
from query.workloads import Rows
from runner.needs import data_directory
from runner.report import Report

from . import engines, for_falkordb, for_ladybug, for_neug, graph, library, reads, summary
from .reads import Read
from .summary import BASELINE, FRAGMENTS, NEUG, THREE_NODES

DIALECTS = {NEUG: for_neug.DIALECT, LADYBUG: for_ladybug.DIALECT, FALKORDB: for_falkordb.DIALECT}
SIDES = {"three-nodes": THREE_NODES, "no-copies": FRAGMENTS}
SIDES |= {"neug": NEUG, "ladybug": LADYBUG, "falkordb": FALKORDB}


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="suites", description=__doc__)
    add = parser.add_argument
    add("binary", type=Path)
    add("falkordb", type=Path, help="the directory into which the runner installed it")
    add("neug", type=Path, help="a Python that has it")
    add("--copies", nargs="+", type=int, default=[1, 10], help="sizes, in copies of scale 0.1")
    add("--reads", nargs="+", metavar="NAME", help="only these, such as complex-2, bi-8 or lsqb-6")
    add("--sides", nargs="*", choices=SIDES, default=list(SIDES), help="what runs beside one node")
    add("--baseline", type=Path, metavar="BINARY", help="another build, to run beside this one")
    add("--rounds", type=int, default=5, help="timed calls of each read on each engine; odd")
    add("--limit", type=float, default=10, help="seconds that one read may take")
    add("--seed", type=int, default=1, help="of the parameters")
    options = parser.parse_args()
    # With the untimed first round, the writes then leave the graph as it was.
    if options.rounds < 1 or options.rounds % 2 == 0:
        parser.error("--rounds must be positive and odd")
    if min(options.copies) < 1 or options.limit <= 0:
        parser.error("--copies and --limit must be positive")
    return options


@contextmanager
def loaded(graph: Graph, options: argparse.Namespace, scratch: Path) -> Iterator[list[Engine]]:
    files, binary = graph.workload, options.binary.resolve()
    sides = {
        THREE_NODES: engines.engram(THREE_NODES, graph, binary, 3),
        FRAGMENTS: engines.engram(FRAGMENTS, graph, binary, 3, "--copy-memory-bytes=0"),
        NEUG: library.loaded(NEUG, files, for_neug.loader(scratch / "neug/rows.csv"), options.neug),
        LADYBUG: library.loaded(LADYBUG, files, for_ladybug.loader(scratch / "ladybug/rows.csv")),
        FALKORDB: engines.falkordb(graph, options.falkordb.resolve(), scratch / "falkordb"),
    }
    chosen = [engines.engram(ENGRAM, graph, binary), *(sides[SIDES[it]] for it in options.sides)]
    if options.baseline:
        chosen.append(engines.engram(BASELINE, graph, options.baseline.resolve()))
    with ExitStack() as stack:
        yield [stack.enter_context(it) for it in chosen]


def speaking(engine: Engine, read: Read) -> Engine:
    """Asks the engine for the read in its own dialect, and for a write as it is."""
    dialect = DIALECTS.get(engine.name)
    spelled = dialect.spelled(read.name, read.statement) if dialect else read.statement

    def ask(statement: Statement, seconds: float) -> Rows:
        if statement is not read.statement:
            return engine.ask(statement, seconds)
        return read.canonical(comparable(engine.ask(spelled, seconds)))

    return replace(engine, ask=ask)


def measure(read: Read, trial: Trial) -> Costs:
    absent = {side for side, it in DIALECTS.items() if read.name in it.absent}
    speakers = [speaking(it, read) for it in trial.engines if it.name not in absent]
    return replace(trial, engines=speakers).time_read(read.name)


def run(copies: int, options: argparse.Namespace, scratch: Path, report: Report) -> None:
    data = data_directory()
    files = graph.build(data, scratch / "graph")
    original = tables.read(files)
    named = {it.name: it for it in original}
    network = Network(named["Person"], named["KNOWS"], "visits", "creationDate")
    chosen = reads.all_reads(data, reads.Draw(original, network, options.seed))
    if unknown := set(options.reads or ()) - {it.name for it in chosen}:
        sys.exit(f"no read is named {min(unknown)}; use a name such as complex-2, bi-8 or lsqb-6")
    chosen = [it for it in chosen if not options.reads or it.name in options.reads]
    if copies > 1:
        files = enlarged(files, copies, scratch)
    whole = Graph(files, network, engines.INDEXES, {it.name: it.statement for it in chosen}, {})
    with loaded(whole, options, scratch) as running:
        trial, results = Trial(whole, running, options.rounds, options.limit, report), {}
        report.paragraph(f"## {files.name}: processor time, ms")
        report.table("Read", *(it.name for it in running))
        for read in chosen:
            costs = results[read.name] = measure(read, trial)
            cells = (cell(costs.get(it.name), "processor", bool(costs)) for it in running)
            report.row([read.name, *cells])
    summary.show(files.name, results, report)


def main() -> int:
    options, report = parse_arguments(), Report()
    report.line("# Reads from outside suites")
    report.paragraph("The queries are derived from LDBC's workloads. The figures are not audited.")
    for side, dialect in DIALECTS.items():
        reasons = (f"{name} ({reason})" for name, reason in dialect.absent.items())
        if dialect.absent:
            report.paragraph(f"{side} leaves out {', '.join(reasons)}.")
    for copies in options.copies:
        with tempfile.TemporaryDirectory() as scratch:
            try:
                run(copies, options, Path(scratch), report)
            except Diverged as error:
                report.fail(f"a write failed: {error}")
    report.show_failures()
    return 1 if report.failures else 0


if __name__ == "__main__":
    sys.exit(main())
