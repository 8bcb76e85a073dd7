"""One client's transfers: within a partition, across two, and on another binary."""

from functools import partial

from runner.report import Report
from runner.timing import Timer, milliseconds, paired_ratio, turns

from .clients import update
from .cluster import PAIRS, TRANSFER, Cluster, pairs

# One for each ordered pair of partitions.
CALLS_PER_TURN = 12
WARM_UP_ROUNDS = 2
ROUNDS_MIN = 6

# The cluster, the space, and whether a transfer crosses partitions.
Side = tuple[Cluster, str, bool]


def compare(report: Report, title: str, sides: dict[str, Side], seconds: float) -> None:
    """The ratios are over the first side."""
    report.paragraph(f"## {title}")
    times = "p50, ms", "p99, ms", "Nodes' processor ms"
    report.table("Call", "Transfer", *times, "Ratio", "95 % interval")
    for way in ("session.run", "execute_write"):
        timers = {name: Timer(side[0].processor_seconds) for name, side in sides.items()}
        rounds: dict[str, list[float]] = {name: [] for name in sides}
        for number, name in turns(sides, WARM_UP_ROUNDS + ROUNDS_MIN, seconds):
            (cluster, space, is_across), timer = sides[name], timers[name]
            rows = pairs(is_across)[number * CALLS_PER_TURN % PAIRS :][:CALLS_PER_TURN]
            works = [partial(update, TRANSFER, it) for it in rows]
            with cluster.session(space, "bolt") as session:
                if way == "session.run":
                    timer.run(partial(it, session) for it in works)
                else:
                    timer.run(partial(session.execute_write, it) for it in works)
            if number < WARM_UP_ROUNDS:
                timer.reset()
            else:
                rounds[name].append(sum(timer.walls[-CALLS_PER_TURN:]))
        for name, it in timers.items():
            ratio, low, high = paired_ratio(rounds[name], next(iter(rounds.values())))
            cells = milliseconds(it.wall, it.p99, it.processor)
            report.row([f"`{way}`", name, *cells, f"{ratio:.2f}", f"{low:.2f} to {high:.2f}"])


def over_baseline(report: Report, cluster: Cluster, baseline: Cluster, seconds: float) -> None:
    sides = {"Baseline": (baseline, "one", False), "This binary": (cluster, "one", False)}
    compare(report, "A space of one partition", sides, seconds)


def across(report: Report, cluster: Cluster, seconds: float) -> None:
    sides = {
        "Within one of four partitions": (cluster, "four", False),
        "Across two of four": (cluster, "four", True),
        "In a space of one partition": (cluster, "one", False),
    }
    compare(report, "Across partitions", sides, seconds)
