"""The same statements in a transaction, in a scope, on a branch and with decay, on Engram alone."""

import statistics
from collections.abc import Callable, Collection, Sequence
from contextlib import ExitStack
from dataclasses import dataclass
from functools import partial
from typing import Any

from query.cluster import Cluster
from query.workloads import Rows
from runner.report import Report
from runner.timing import Timer, milliseconds, processor_seconds, turns

from engram_graph.errors import EngramError

from . import writes
from .engine import FIRST_STATEMENT, Cost, Engine, await_idle, paused
from .graph import Graph
from .measure import WRITE_SECONDS_MAX, Costs, Diverged, Trial, apply, warm_cost
from .on_engram import asking

PLAIN, TRANSACTION, OWN_WRITES = "Plain", "Transaction", "After own writes"
SCOPE, BRANCH, DECAY = "Scope", "Branch", "Decay"
CONTEXTS = (PLAIN, TRANSACTION, OWN_WRITES, SCOPE, BRANCH, DECAY)

# A scope that has its partition to itself would be the easy case.
OTHER_SCOPE = """UNWIND range(0, 999) AS i
    CREATE (:Item {id: i, score: i})-[:LINKS {strength: i}]->(:Item {id: i + 1000, score: i})"""

EDGES_PER_ROUND = 20
LINK = """MATCH (a:Node {id: $source}), (b:Node {id: $target})
    CREATE (a)-[:EDGE {edge_key: -1000}]->(b)"""
LINKED = "MATCH (a:Node)-[r:EDGE]->(b:Node) WHERE r.edge_key = -1000 RETURN a.id, b.id"
UNLINK = "MATCH (:Node)-[r:EDGE]->(:Node) WHERE r.edge_key = -1000 DELETE r"


@dataclass(frozen=True)
class Context(Engine):
    # Inside a block of its transaction, `ask` joins that.
    space: Any


def filled(context: str, graph: Graph, cluster: Cluster) -> Any:
    name, files = context.lower().replace(" ", "-"), graph.workload.import_arguments()
    cluster.run("space", "create", name, *(["--half-life=24h"] if context == DECAY else []))
    space = cluster.load(name, [*files, "--scope=own"] if context == SCOPE else files)
    if context == SCOPE:
        space.scope("other").query(OTHER_SCOPE)
        space = space.scope("own")
    elif context == BRANCH:
        space = space.create_branch("work")
    space.query(FIRST_STATEMENT.text)
    return space.with_options(timeout=WRITE_SECONDS_MAX)


def load(graph: Graph, cluster: Cluster) -> list[Context]:
    """Gives each context a copy of the graph, on one node. The loads are not measured."""
    clock = partial(processor_seconds, cluster.nodes[0].pid)
    spaces = {it: filled(it, graph, cluster) for it in CONTEXTS}
    await_idle(clock)
    return [Context(name, asking(it), clock, Cost(0, 0), 0, it) for name, it in spaces.items()]


def time_read(trial: Trial, sides: Sequence[Context], name: str) -> Costs:
    """Times only the read, not the start and the commit of its transaction."""
    statement = trial.graph.reads[name]
    timers = {it.name: Timer(paused(it.clock)) for it in sides}
    answers: list[dict[str, Rows | None]] = [{} for _ in range(trial.rounds + 1)]
    for number, side in turns(sides, len(answers)):
        with ExitStack() as stack:
            if side.name == OWN_WRITES:
                stack.enter_context(side.space.transaction())
            for write in writes.before_read(trial.graph.network, trial.rounds_done + number):
                apply(side, write)
            if side.name == TRANSACTION:
                stack.enter_context(side.space.transaction())
            read = partial(side.ask, statement, trial.limit_seconds)
            answers[number][side.name] = timers[side.name].call(read)
    trial.rounds_done += len(answers)
    is_right = all(trial.agree(name, statement, it) for it in answers)
    return {side: warm_cost(it) for side, it in timers.items() if is_right}


def time_hub_edges(trial: Trial, side: Context) -> list[float]:
    """Returns the processor time of a new edge: at an ordinary node, to the hub, and from it."""
    network, added = trial.graph.network, list[list[int]]()
    spelled, timers = (
        partial(writes.spelled, network=network),
        [Timer(paused(side.clock)) for _ in range(3)],
    )
    for number, kind in turns(range(3), trial.rounds * EDGES_PER_ROUND):
        # Another node each time, so that no edge finds its end in a cache.
        other = network.strangers[-1 - (3 * number + kind) % len(network.strangers)]
        source, target = ((other, network.ordinary), (other, network.hub), (network.hub, other))[
            kind
        ]
        timers[kind].call(partial(apply, side, spelled(LINK, source=source, target=target)))
        added.append([source, target])
    found = side.ask(spelled(LINKED), trial.limit_seconds)
    trial.agree("new edges", spelled(LINKED), {side.name: found, "the script": added})
    apply(side, spelled(UNLINK))
    return [it.processor for it in timers]


def show_ratios(
    names: list[str], measure: Callable[[str], Costs], sides: Sequence[Engine], report: Report
) -> None:
    others, rows = [it.name for it in sides if it.name != PLAIN], []
    report.table("Statement", "Plain, processor ms", *others)
    for name in names:
        if costs := measure(name):
            plain = costs[PLAIN].processor
            rows.append([costs[it].processor / plain for it in others])
            report.row([name, *milliseconds(plain), *(f"{it:.2f}" for it in rows[-1])])
    means = map(statistics.geometric_mean, zip(*rows, strict=True))
    report.row(["Geometric mean", "", *(f"{it:.2f}" for it in means)])


def run(trial: Trial, sides: Sequence[Context], selected: Collection[str]) -> None:
    report = trial.report
    # A statement that writes is a transaction anyway.
    writers = [it for it in sides if it.name not in (TRANSACTION, OWN_WRITES)]
    try:
        if names := [it for it in trial.graph.reads if it in selected]:
            report.paragraph("## Contexts: reads, over the plain case")
            show_ratios(names, partial(time_read, trial, sides), sides, report)
        report.paragraph("## Contexts: a new edge at a hub, over one elsewhere")
        report.table("Context", "Elsewhere, processor ms", "To the hub", "From the hub")
        for side in writers:
            usual, *at_hub = time_hub_edges(trial, side)
            report.row([side.name, *milliseconds(usual), *(f"{it / usual:.2f}" for it in at_hub)])
        if names := [it for it in writes.WRITES if it in selected]:
            report.paragraph("## Contexts: writes, over the plain case")
            trial.engines = list(writers)
            show_ratios(names, trial.time_write, writers, report)
        if trial.uncompared:
            trial.fail("contexts", f"not compared: {', '.join(sorted(trial.uncompared))}")
    except (Diverged, EngramError, RuntimeError, TimeoutError) as error:
        trial.fail("contexts", repr(error))
