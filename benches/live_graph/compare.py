"""Takes one loaded graph through its reads and writes, and prints their tables."""

from collections.abc import Callable, Collection

from .engine import Cost
from .graph import Statement
from .measure import UNWRITTEN, Costs, Diverged, Trial
from .summary import Outcome

COUNTS = {
    "nodes": Statement("MATCH (n) RETURN count(n)"),
    "edges": Statement("MATCH ()-[r]->() RETURN count(r)"),
}


def cell(cost: Cost | None, clock: str, is_retired: bool) -> str:
    if cost is None:
        return "" if is_retired else "FAILED"
    text = f"{getattr(cost, clock) * 1e3:.2f}"
    return f"timeout ({text})" if cost.timed_out else text


def fill(
    results: dict[str, Costs], measure: Callable[[str], Costs], sides: list[str], trial: Trial
) -> None:
    columns = [(side, clock) for clock in ("processor", "wall") for side in sides]
    trial.report.table("Statement", *(f"{side}, {clock} ms" for side, clock in columns))
    for name in results:
        costs = results[name] = measure(name)
        cells = (cell(costs.get(side), clock, side in trial.retired) for side, clock in columns)
        trial.report.row([name, *cells])


def show_load(trial: Trial) -> None:
    trial.report.paragraph(f"## {trial.graph.workload.name}: load")
    for name, statement in COUNTS.items():
        trial.check(f"{name} after the load", statement)
    nodes, edges = (trial.engines[-1].ask(it, 60)[0][0] for it in COUNTS.values())
    trial.report.paragraph(f"{nodes:,} nodes and {edges:,} edges.")
    trial.report.table("Engine", "Processor s", "Wall s", "Disk, MiB")
    for engine in trial.engines:
        figures = engine.load.processor, engine.load.wall, engine.disk_bytes / 2**20
        trial.report.row([engine.name, *(f"{it:.2f}" for it in figures)])


def run(trial: Trial, selected: Collection[str]) -> Outcome:
    graph, report, sides = trial.graph, trial.report, [it.name for it in trial.engines]
    reads = {name: it for name, it in graph.reads.items() if name in selected}
    outcome = Outcome(
        graph.workload.name,
        reads={name: {} for name in reads},
        writes={name: {} for name in graph.writes if name in selected},
        load={it.name: it.load for it in trial.engines},
        disk_bytes={it.name: it.disk_bytes for it in trial.engines},
    )
    show_load(trial)
    try:
        if outcome.reads:
            report.paragraph(f"## {outcome.graph}: reads")
            fill(outcome.reads, trial.time_read, [UNWRITTEN, *sides], trial)
        if outcome.writes:
            report.paragraph(f"## {outcome.graph}: writes")
            fill(outcome.writes, trial.time_write, sides, trial)
            for name, statement in (COUNTS | reads).items():
                trial.check(f"{name} after the writes", statement)
    except Diverged as error:
        trial.fail("stopped at a write", str(error))
    for side, reason in trial.retired.items():
        report.paragraph(f"{side} left the run, because {reason}.")
    if trial.uncompared:
        names = ", ".join(sorted(trial.uncompared))
        report.paragraph(f"Not compared, because of a timeout or an error: {names}.")
    return outcome
