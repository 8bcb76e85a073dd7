"""The measurements, their tables, and the summary beside the targets."""

import itertools
import statistics
import time
from collections.abc import Callable, Collection, Iterator
from dataclasses import dataclass, field
from functools import partial

from runner.report import Report
from runner.timing import Timer, turns

from .. import writes
from ..engine import paused
from ..graph import Statement
from .calls import CREATED, ByKey, Call, Read, Spread
from .layouts import CALL_SECONDS_MAX, Layout, Layouts
from .rates import NODES, Clients, Tally, Work
from .store import Dataset

READ_NODES, SPREAD_NODES = 3, 9
# For each node. Two long calls keep a node busy, and the client has eight framed connections.
LONG_CLIENTS, SHORT_CLIENTS = 2, 8
KEY_WARM_UP_CALLS = 400
# A node writes new arrays to a checkpoint five to six seconds after it has built them.
CHECKPOINT_REST_SECONDS = 7

TOP_SCORES = "YIELD node, score RETURN node.id, score ORDER BY score DESC LIMIT 10"
ALGORITHMS = {
    "pagerank": f"CALL engram.pageRank({{}}) {TOP_SCORES}",
    "pagerank-partitioned": f"CALL engram.pageRank({{method: 'partitioned'}}) {TOP_SCORES}",
    "components": """CALL engram.weakComponents({}) YIELD component
        RETURN component, count(*) AS size ORDER BY size DESC, component LIMIT 10""",
}
LARGE_SPREAD, SMALL_SPREAD = "large-spread", "small-spread"

# `writes.spelled` replaces Node and node_key.
CONSTRAINT = "CREATE CONSTRAINT FOR (n:Node) REQUIRE n.id IS UNIQUE"
BY_KEY = {
    "lookup": "MATCH (n:Node {id: $key}) RETURN n.node_key",
    "merge": f"MERGE (n:Node {{id: $key}}) ON CREATE SET n.node_key = {CREATED} RETURN n.node_key",
}
NODE_COUNT = "MATCH (n:Node) RETURN count(n)"
NEW_KEYS = "MATCH (n:Node) WHERE n.id < 0 RETURN count(n), count(DISTINCT n.id)"

TIMEOUT, FAILED = "timeout", "FAILED"
# A number, or why there is none.
Figure = float | str


@dataclass(frozen=True)
class Target:
    title: str
    must: float
    aim: float

    def verdicts(self, ratio: Figure) -> list[str]:
        def is_met(bound: float) -> bool:
            if isinstance(ratio, str):
                return False
            return ratio >= bound if self.aim > self.must else ratio <= bound

        return [f"{it:g}: {'met' if is_met(it) else 'MISSED'}" for it in (self.must, self.aim)]


TARGETS = {
    "reads": Target("Reads: processor time of three nodes over one", 2.5, 1.5),
    "scans": Target("Scans and aggregates: speed of five nodes over one", 3.5, 4.5),
    "lookup": Target("Lookups by a unique key: throughput of five nodes over one", 2, 4),
    "merge": Target("`MERGE` by a unique key: throughput of five nodes over one", 2, 4),
    LARGE_SPREAD: Target("Large spreads: speed of five nodes over one", 2.5, 3.5),
    "pagerank": Target("PageRank, default: speed of five nodes over one", 2.5, 3.5),
    "pagerank-partitioned": Target("PageRank, partitioned: speed of five nodes over one", 2.5, 3.5),
    SMALL_SPREAD: Target("A three-hop spread: processor time of nine nodes over one", 12, 8),
}


def cell(figure: Figure) -> str:
    if isinstance(figure, str):
        return figure
    return (
        f"{figure:,.0f}" if figure >= 1000 else f"{figure:.2f}" if figure >= 1 else f"{figure:.3f}"
    )


def over(many: Figure, one: Figure) -> Figure:
    return many if isinstance(many, str) else one if isinstance(one, str) else many / one


def mean(ratios: list[Figure]) -> Figure:
    """The geometric mean. A mean of only some ratios is text, and so meets no target."""
    known = [it for it in ratios if not isinstance(it, str)]
    if not known:
        return ratios[0]
    value = statistics.geometric_mean(known)
    return value if known == ratios else f"{cell(value)} for {len(known)} of {len(ratios)}"


def rate_columns(unit: str) -> list[str]:
    sides = "1 node", f"{NODES} nodes"
    measures = "processor ms a call", "% of a share used"
    rest = [f"{side}, {it}" for it in measures for side in sides]
    return [*(f"{it}, {unit}" for it in sides), "Ratio", *rest, "Clients, cores"]


@dataclass
class Run:
    dataset: Dataset
    scans: dict[str, bool]
    layouts: Layouts
    clients: Clients
    selected: Collection[str]
    rounds: int
    limit_seconds: float
    report: Report
    # By the keys of TARGETS.
    ratios: dict[str, Figure] = field(default_factory=dict)

    def begin(self, title: str, *columns: str) -> None:
        self.report.paragraph(f"## {title}")
        self.report.table(*columns)

    def flaw(self, name: str, layout: Layout, *tallies: Tally) -> str | None:
        """An error or a wrong answer fails the run. A timeout does not."""
        if errors := [error for it in tallies for error in it.errors]:
            self.report.fail(f"{name} on {layout.name}: {errors[0]}")
            return FAILED
        return TIMEOUT if any(it.timeouts for it in tallies) else None

    def turn(self, call: Call, calls: int, layout: Layout, timer: Timer, tally: Tally) -> None:
        """The limit holds for all calls together."""
        space = layout.space.with_options(timeout=self.limit_seconds)
        deadline = time.monotonic() + self.limit_seconds

        def attempts() -> Iterator[Callable[[], None]]:
            for number in range(calls):
                yield partial(tally.attempt, call, space, number)
                tally.timeouts += time.monotonic() > deadline and number < calls - 1
                if not tally.is_whole:
                    return

        timer.run(attempts())
        if calls > 1 or not tally.is_whole:
            layout.rest()

    def costs(
        self,
        name: str,
        layouts: list[Layout],
        call_in: Callable[[int], Call],
        calls: int = 1,
        before: Callable[[Layout, int], None] = lambda _layout, _round: None,
    ) -> tuple[Figure, list[str], Tally]:
        """Returns the ratio of processor times, the cells of a row, and the tally of one node."""
        timers = {it: Timer(paused(it.clock)) for it in layouts}
        tallies, deadline = {it: Tally() for it in layouts}, time.monotonic() + self.limit_seconds
        for number, order in itertools.groupby(turns(layouts, self.rounds + 1), lambda it: it[0]):
            call = call_in(number)
            for _, layout in order:
                before(layout, number)
                if tallies[layout].is_whole:
                    self.turn(call, calls, layout, timers[layout], tallies[layout])
                if number == 0:
                    timers[layout].reset()
            # The writes of an odd round undo those of the round before.
            if number % 2 and time.monotonic() > deadline:
                break
        flaws = {it: self.flaw(name, it, tallies[it]) for it in layouts}
        one, many = (flaws[it] or timers[it].processor * 1e3 for it in layouts)
        walls = (flaws[it] or timers[it].wall * 1e3 for it in layouts)
        ratio = over(many, one)
        return ratio, [*map(cell, (one, many, ratio, *walls))], tallies[layouts[0]]

    def begin_costs(self, title: str, size: int, *more: str) -> list[Layout]:
        layouts = self.layouts.beside_one(size)
        processor, wall = (
            [f"{it.name}, {clock} ms" for it in layouts] for clock in ("processor", "wall")
        )
        self.begin(title, "Statement", *processor, "Ratio", *wall, *more)
        return layouts

    def reads(self) -> None:
        graph = self.dataset.graph
        if not (names := [it for it in graph.reads if it in self.selected]):
            return
        layouts, ratios = self.begin_costs("Reads", READ_NODES), []

        def write(layout: Layout, number: int) -> None:
            for statement in writes.before_read(graph.network, number):
                layout.ask(statement)

        for name in names:
            call_in = partial(lambda statement, _: Read(statement), graph.reads[name])
            ratio, cells, _ = self.costs(name, layouts, call_in, before=write)
            self.report.row([name, *cells])
            ratios.append(ratio)
        self.ratios["reads"] = mean(ratios)
        self.report.row(["Geometric mean", "", "", cell(mean(ratios)), "", ""])
        self.layouts.stop(READ_NODES)

    def spread(self) -> None:
        if SMALL_SPREAD not in self.selected:
            return
        layouts = self.begin_costs("A three-hop spread", SPREAD_NODES, "Activated, mean")
        call = Spread(self.dataset.ordinary_nodes)
        ratio, cells, tally = self.costs(SMALL_SPREAD, layouts, lambda _: call, len(call.seeds))
        self.report.row([SMALL_SPREAD, *cells, f"{tally.counted / max(tally.calls, 1):,.0f}"])
        self.ratios[SMALL_SPREAD] = ratio
        self.layouts.stop(SPREAD_NODES)

    def rates(
        self, name: str, works: list[Work], done: Callable[[Work], int] = lambda it: it.calls
    ) -> tuple[Figure, list[str]]:
        """Returns the ratio of the rates, and the cells of `rate_columns`."""

        def used(work: Work) -> str:
            shares = [100 * it / work.seconds / self.clients.share for it in work.nodes]
            return " ".join(f"{it:.0f}" for it in shares)

        sides = zip(self.layouts.beside_one(NODES), works, strict=True)
        flawed = [(self.flaw(name, layout, it.warm_up, it), it) for layout, it in sides]
        one, many = (flaw or done(it) / it.seconds for flaw, it in flawed)
        costs = (flaw or 1e3 * sum(it.nodes) / it.calls for flaw, it in flawed)
        cores = max((it.clients / it.seconds for it in works if it.seconds), default=0)
        ratio = over(many, one)
        return ratio, [*map(cell, (one, many, ratio, *costs)), *map(used, works), f"{cores:.2f}"]

    def on_each_node(self, clients: int) -> dict[Layout, int]:
        return {it: clients * it.size for it in self.layouts.beside_one(NODES)}

    def scan(self) -> None:
        if not (names := [it for it in self.scans if it in self.selected]):
            return
        clients, ratios, columns = self.on_each_node(LONG_CLIENTS), [], rate_columns("a second")
        self.begin("Scans", "Statement", "Joins both ends", *columns)
        for name in names:
            call = Read(self.dataset.graph.reads[name])
            ratio, cells = self.rates(name, self.clients.measure(call, clients, self.limit_seconds))
            self.report.row([name, "yes" if self.scans[name] else "no", *cells])
            ratios.append(ratio)
        self.ratios["scans"] = mean(ratios)
        means = (cell(mean(ratios)) if it == "Ratio" else "" for it in columns)
        self.report.row(["Geometric mean", "", *means])

    def algorithms(self) -> None:
        if not (names := [it for it in (*ALGORITHMS, LARGE_SPREAD) if it in self.selected]):
            return
        # Several calls at once would gain from more nodes even if each ran on one of them.
        alone, hubs = dict.fromkeys(self.layouts.beside_one(NODES), 1), self.dataset.hubs
        self.begin("Algorithms", "Statement", "Counted", *rate_columns("a second"))
        for name in names:
            if name == LARGE_SPREAD:
                clients, limit = self.on_each_node(LONG_CLIENTS), self.limit_seconds
                # A node builds arrays only for the hubs that spreads have read often enough.
                works = self.clients.measure(
                    Spread(hubs), clients, limit, 2 * len(hubs), CHECKPOINT_REST_SECONDS
                )
                ratio, cells = self.rates(name, works, lambda it: it.counted)
            else:
                call = Read(Statement(ALGORITHMS[name]))
                ratio, cells = self.rates(name, self.clients.measure(call, alone, CALL_SECONDS_MAX))
            self.report.row([name, "activations" if name == LARGE_SPREAD else "calls", *cells])
            self.ratios[name] = ratio

    def spelled(self, text: str) -> Statement:
        return writes.spelled(text, self.dataset.graph.network)

    def constrain(self, layout: Layout) -> bool:
        timer = Timer(layout.clock)
        try:
            timer.call(partial(layout.ask, self.spelled(CONSTRAINT)))
        except TimeoutError:
            self.report.row([layout.name, TIMEOUT, TIMEOUT])
        else:
            self.report.row([layout.name, cell(timer.wall), cell(timer.processor)])
        layout.rest()
        return bool(timer.walls)

    def unique(self) -> None:
        if not (names := [it for it in BY_KEY if it in self.selected]):
            return
        clients, dataset = self.on_each_node(SHORT_CLIENTS), self.dataset
        self.begin("Creating the constraint", "Cluster", "Wall s", "Processor s")
        if not all(map(self.constrain, clients)):
            self.ratios |= dict.fromkeys(names, TIMEOUT)
            return
        self.begin("Unique keys", "Statement", *rate_columns("a second"))
        for name in names:
            text = self.spelled(BY_KEY[name]).text
            call = ByKey(text, dataset.keys, dataset.values, creates=name == "merge")
            works = self.clients.measure(call, clients, self.limit_seconds, KEY_WARM_UP_CALLS)
            self.ratios[name], cells = self.rates(name, works)
            self.report.row([name, *cells])
            if call.creates:
                for layout, work in zip(clients, works, strict=True):
                    self.check_count(layout, work)

    def check_count(self, layout: Layout, work: Work) -> None:
        created = work.counted + work.warm_up.counted
        unknown = sum(it.timeouts + len(it.errors) for it in (work, work.warm_up))
        [[new, distinct]] = layout.ask(self.spelled(NEW_KEYS))
        [[total]] = layout.ask(self.spelled(NODE_COUNT))
        expected = len(self.dataset.graph.network.ids) + new
        if not created <= new <= created + unknown or (distinct, total) != (new, expected):
            self.report.fail(
                f"merge on {layout.name}: {created} keys were created, but {new} nodes have "
                f"{distinct} new keys, and the label has {total} nodes instead of {expected}"
            )

    def summary(self) -> None:
        if names := [it for it in TARGETS if it in self.ratios]:
            self.begin("Summary", "Graph", "Measure", "Ratio", "Target", "Aim")
        for name in names:
            target, ratio = TARGETS[name], self.ratios[name]
            graph = self.dataset.graph.workload.name
            self.report.row([graph, target.title, cell(ratio), *target.verdicts(ratio)])


# In the order in which they run: the last two write, and the others compare unchanged graphs.
PARTS: dict[str, Callable[[Run], None]] = {
    "scans": Run.scan,
    "algorithms": Run.algorithms,
    "spread": Run.spread,
    "reads": Run.reads,
    "unique": Run.unique,
}
