"""Loads a large power-law graph into a node under a memory limit, and reads it between writes."""

import argparse
import tempfile
import threading
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from functools import partial
from pathlib import Path
from subprocess import CalledProcessError

from query.load import import_files, lsqb_arguments
from query.workloads import Case
from runner import machine
from runner.nodes import start_node
from runner.report import Report
from runner.timing import Timer, processor_seconds

from .arrays import EDGES_PER_NODE, ArrayGraph
from .engine import BUSY_SECONDS_MAX, Ask, await_idle, disk_bytes
from .graph import all_bound, bound
from .measure import WRITE_SECONDS_MAX, discard_first
from .on_engram import SPACE, connected
from .power_law import READS

SAMPLE_SECONDS = 0.02
# It arrives before the columns are built.
FIRST_READ = "filter-edges"
# A node gives a call one minute, and the build may take longer.
ATTEMPTS_MAX = 10

SET = "MATCH (n:Item {id: $ordinary}) SET n.score = n.score + 1"
LINK = """MATCH (a:Item {id: $stranger}), (b:Item {id: $hub})
    CREATE (a)-[:LINKS {strength: -1}]->(b)"""
UNLINK = "MATCH (:Item {id: $stranger})-[r:LINKS]->(:Item {id: $hub}) DELETE r"


@contextmanager
def step(name: str, pid: int, report: Report) -> Iterator[Timer]:
    """Reports the timer's times, and the node's peak of memory that is not backed by files."""
    timer, samples, done = Timer(partial(processor_seconds, pid)), [0.0], threading.Event()

    def sample() -> None:
        # The kernel may have killed the node.
        with suppress(OSError, StopIteration):
            samples.append(machine.anonymous_mebibytes(pid))
            while not done.wait(SAMPLE_SECONDS):
                samples.append(machine.anonymous_mebibytes(pid))

    sampler, times = threading.Thread(target=sample), ["failed", "failed"]
    sampler.start()
    try:
        yield timer
        times = [f"{1000 * it:,.1f}" for it in (timer.wall, timer.processor)]
    except (OSError, RuntimeError, CalledProcessError) as error:
        report.fail(f"large, {name}: {error!r}")
    finally:
        done.set()
        sampler.join()
    report.row([name, *times, f"{max(samples):,.0f}"])


def change(graph: ArrayGraph, ask: Ask) -> None:
    ids = {"hub": graph.hub, "ordinary": graph.ordinary, "stranger": graph.stranger}
    ask(bound(SET, **ids), WRITE_SECONDS_MAX)
    graph.scores[graph.ordinary] += 1
    ask(bound(UNLINK if graph.is_linked else LINK, **ids), WRITE_SECONDS_MAX)
    graph.is_linked = not graph.is_linked


def checked_reader(graph: ArrayGraph, ask: Ask) -> Callable[[str, Timer, float], None]:
    node = graph.ordinary
    reads = all_bound(READS, hub=graph.hub, ordinary=node, name=f"item-{node}")

    def read(name: str, timer: Timer, seconds: float) -> None:
        rows, expected = timer.call(partial(ask, reads[name], seconds)), graph.answer(name)
        case = Case({}, None, ordered="ORDER BY" in reads[name].text)
        if expected is not None and (reason := case.difference(rows, expected)):
            raise RuntimeError(f"the answer differs from numpy's: {reason}")

    return read


def repeat_after_timeouts(attempt: Callable[[], None]) -> int:
    """Returns how many attempts have timed out."""
    for timeouts in range(ATTEMPTS_MAX):
        with suppress(TimeoutError):
            attempt()
            return timeouts
    raise TimeoutError


def run(binary: Path, options: argparse.Namespace, report: Report) -> None:
    size, mebibytes = options.large_nodes, options.memory_limit
    with ExitStack() as stack:
        try:
            before = stack.enter_context(machine.memory_limit("large", mebibytes << 20))
        except OSError as error:
            report.fail(f"large needs the right to create a cgroup with a memory limit: {error}")
            return
        scratch = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        graph = ArrayGraph(size, options.seed)
        graph.write(scratch / "files")
        node = stack.enter_context(start_node(binary, scratch / "node", before=before))
        edges, failures = size * sum(EDGES_PER_NODE.values()), len(report.failures)
        report.paragraph(f"## {size:,} nodes and {edges:,} edges in {mebibytes:,} MiB")
        report.table("Step", "Wall ms", "The node's processor ms", "Peak of anonymous MiB")
        with step("Import", node.pid, report) as timer:
            flags = [f"--endpoint={node.client}", "--partitions=1", "--replicas=1"]
            flags.append(f"--report={scratch / 'rejected.jsonl'}")
            files = lsqb_arguments(scratch / "files")
            timer.call(partial(import_files, binary, SPACE, files, flags))
        if len(report.failures) > failures:
            return
        ask = stack.enter_context(connected(node.client))
        read, timeouts = checked_reader(graph, ask), ATTEMPTS_MAX
        with step("First scan, with the build of the columns", node.pid, report) as timer:
            attempt = partial(read, FIRST_READ, Timer(timer.clock), BUSY_SECONDS_MAX)
            timeouts = timer.call(partial(repeat_after_timeouts, attempt))
        with step("Background work, and the wait until idle", node.pid, report) as timer:
            timer.call(partial(await_idle, timer.clock))
        for name in (it for it in READS if it in (options.statements or READS)):
            if (code := node.process.poll()) is not None:
                report.fail(f"large: the node has ended with status {code}")
                return
            with step(name, node.pid, report) as timer:
                for _ in range(options.rounds + 1):
                    change(graph, ask)
                    read(name, timer, options.limit)
                discard_first(timer)
        report.paragraph(f"Timeouts of the first scan: {timeouts}.")
        report.paragraph(f"The data directory has {disk_bytes(scratch / 'node') >> 20:,} MiB.")
