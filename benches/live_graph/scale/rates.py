"""The rate of a call on clusters whose nodes all have the same share of a core."""

import itertools
import multiprocessing
import time
from concurrent.futures import ProcessPoolExecutor, ThreadPoolExecutor
from contextlib import ExitStack
from dataclasses import dataclass, field
from functools import partial
from multiprocessing.synchronize import Barrier

from runner.machine import core_shares
from runner.timing import turns

from engram_graph.errors import DeadlineExceededError, EngramError

from ..on_engram import SPACE
from .calls import Call, WrongAnswer
from .layouts import Layout, connect

NODES = 5
START_SECONDS_MAX = 120
WARM_UP_SECONDS, BUILD_REST_SECONDS = 0.5, 1.5
# Separates the numbers of two clients' calls. It is odd, so they start with different calls.
CLIENT_STEP = 10_000_019


@dataclass
class Tally:
    calls: int = 0
    # The sum of what the calls returned.
    counted: int = 0
    timeouts: int = 0
    errors: list[str] = field(default_factory=list)

    def add(self, other: "Tally") -> None:
        self.calls += other.calls
        self.counted += other.counted
        self.timeouts += other.timeouts
        self.errors += other.errors

    @property
    def is_whole(self) -> bool:
        return not (self.timeouts or self.errors)

    def attempt(self, call: Call, space: object, number: int) -> None:
        try:
            self.counted += call(space, number)
            self.calls += 1
        except DeadlineExceededError:
            self.timeouts += 1
        except (EngramError, WrongAnswer) as error:
            self.errors.append(repr(error))


@dataclass
class Work(Tally):
    """What one cluster has done in its timed turns."""

    seconds: float = 0
    # Processor seconds.
    nodes: list[float] = field(default_factory=list)
    clients: float = 0
    warm_up: Tally = field(default_factory=Tally)


@dataclass(frozen=True)
class Job:
    """The clients of one node in one turn."""

    call: Call
    address: str
    clients: int
    first_number: int
    seconds: float
    limit_seconds: float


# A barrier can reach a process only when that starts.
start: Barrier


def set_start(barrier: Barrier) -> None:
    global start
    start = barrier


def repeat(job: Job, space: object, first: int) -> Tally:
    tally, deadline = Tally(), time.monotonic() + job.seconds
    for number in itertools.count(first):
        tally.attempt(job.call, space, number)
        if not tally.is_whole or time.monotonic() >= deadline:
            break
    return tally


def play(job: Job) -> tuple[list[Tally], float, float]:
    """Runs in a client process. Also returns when its last call ended, and its processor time."""
    with connect(job.address) as database, ThreadPoolExecutor(max(job.clients, 1)) as threads:
        space = database.space(SPACE).with_options(timeout=job.limit_seconds)
        firsts = [job.first_number + it * CLIENT_STEP for it in range(job.clients)]
        # The nodes get their shares between these two.
        start.wait(START_SECONDS_MAX)
        start.wait(START_SECONDS_MAX)
        used = time.process_time()
        tallies = list(threads.map(partial(repeat, job, space), firsts))
        return tallies, time.monotonic(), time.process_time() - used


class Clients(ExitStack):
    """A process for each node, with a thread for each of its clients."""

    def __init__(self, share: float, seconds: float, rounds: int) -> None:
        super().__init__()
        self.share, self.seconds, self.rounds = share, seconds, rounds
        # gRPC does not survive a fork.
        context = multiprocessing.get_context("spawn")
        self.start = context.Barrier(NODES + 1)
        pool = ProcessPoolExecutor(NODES, context, set_start, (self.start,))
        self.pool = self.enter_context(pool)
        self.callback(self.start.abort)
        self.clients_so_far = 0

    def turn(self, call: Call, layout: Layout, clients: int, limit: float, work: Work) -> None:
        """Clients start calls for `seconds`, and the turn lasts until all of those are answered."""
        jobs = []
        for at in range(NODES):
            count = len(range(at, clients, layout.size)) if at < layout.size else 0
            first, address = self.numbers(count), layout.addresses[at % layout.size]
            jobs.append(
                self.pool.submit(play, Job(call, address, count, first, self.seconds, limit))
            )
        self.start.wait(START_SECONDS_MAX)
        with core_shares(layout.pids, self.share):
            began, before = time.monotonic(), layout.clocks()
            self.start.wait(START_SECONDS_MAX)
            tallies, ended, used = zip(*(it.result() for it in jobs), strict=True)
            spent = [now - then for now, then in zip(layout.clocks(), before, strict=True)]
        for tally in itertools.chain(*tallies):
            work.add(tally)
        work.seconds += max(ended) - began
        work.clients += sum(used)
        work.nodes = [sum(it) for it in itertools.zip_longest(work.nodes, spent, fillvalue=0.0)]
        layout.rest()

    def numbers(self, clients: int) -> int:
        """Returns the first number of the first of so many new clients."""
        self.clients_so_far += clients
        return (self.clients_so_far - clients) * CLIENT_STEP

    def warm_up(self, call: Call, layout: Layout, calls: int, limit: float, rest: float) -> Tally:
        """Calls without the shares, and in this process, so that `call` keeps the first answers."""
        tally, began = Tally(), time.monotonic()
        with ExitStack() as stack:
            databases = [stack.enter_context(connect(it)) for it in layout.addresses]
            spaces = [it.space(SPACE).with_options(timeout=limit) for it in databases]
            for number, space in enumerate(itertools.cycle(spaces), self.numbers(1)):
                tally.attempt(call, space, number)
                # The first calls may have started a build, and the rest meet its result.
                if tally.is_whole and tally.calls == calls // 2:
                    layout.rest(rest)
                    began = time.monotonic()
                seconds = time.monotonic() - began
                is_warm = tally.calls >= calls and seconds >= WARM_UP_SECONDS
                if is_warm or seconds >= limit or not tally.is_whole:
                    break
        layout.rest()
        return tally

    def measure(
        self,
        call: Call,
        clients: dict[Layout, int],
        limit: float,
        warm_up_calls: int = 1,
        build_rest: float = BUILD_REST_SECONDS,
    ) -> list[Work]:
        """A cluster takes no further turn after a timeout or an error, or once it has used `limit`."""
        works = {
            it: Work(warm_up=self.warm_up(call, it, warm_up_calls, limit, build_rest))
            for it in clients
        }
        for _, layout in turns(clients, self.rounds):
            work = works[layout]
            if work.is_whole and work.warm_up.is_whole and work.seconds < limit:
                self.turn(call, layout, clients[layout], limit, work)
        return list(works.values())
