"""Runs one benchmark: checks its needs, provides them, builds, measures and records."""

import ctypes
import os
import re
import shlex
import subprocess
import sys
import tempfile
import time
from collections.abc import Sequence
from contextlib import suppress
from datetime import UTC, datetime
from pathlib import Path

from . import ROOT, Refusal, build, cache_directory, nodes, results, tables
from .catalog import Benchmark
from .needs import Data, Need, data_directory
from .results import RUNS, Result
from .timing import children_seconds

PR_SET_CHILD_SUBREAPER = 36
# How long a server may take to end after its benchmark, and still have its time counted.
ORPHAN_SECONDS_MAX = 5
SETTINGS = {
    "PYTHONPATH": f"{ROOT}/python/src:{ROOT}/benches:{ROOT}/benches/filter:{ROOT}/benches/quality",
    "PYTHONDONTWRITEBYTECODE": "1",
    "PYTHONUNBUFFERED": "1",
    "DO_NOT_TRACK": "1",
    "HF_HUB_DISABLE_TELEMETRY": "1",
    "ORT_DISABLE_TELEMETRY": "1",
    "QDRANT__TELEMETRY_DISABLED": "true",
}


def say(text: str) -> None:
    print(text, file=sys.stderr, flush=True)


def available(needs: list[Need]) -> list[Need]:
    """Leaves out optional needs that are missing, and reports all other missing ones at once."""
    found, missing = [], []
    for need in needs:
        if not (problem := need.problem()):
            found.append(need)
        elif need.is_optional:
            say(f"Measuring without {need.name}: {problem}.")
        else:
            missing.append(f"- {need.name}: {problem}.\n  {need.advice}")
    if missing:
        raise Refusal("\n".join(["nothing was built, because this is missing:", *missing]))
    return found


def command_line(name: str, arguments: Sequence[str], variables: dict[str, str]) -> str:
    """Returns the command that repeats the run, without this machine's directories."""
    settings = {"NAME": name, **variables, "ARGS": shlex.join(arguments)}
    words = (f"{key}={shlex.quote(value)}" for key, value in settings.items() if value)
    return re.sub(r"(?<=[ =:'])/(?:[^ /']+/)+(?=[^ '])", "…/", "make bench " + " ".join(words))


def reap_orphans() -> None:
    deadline = time.monotonic() + ORPHAN_SECONDS_MAX
    with suppress(ChildProcessError):
        while time.monotonic() < deadline:
            if os.waitpid(-1, os.WNOHANG)[0] == 0:
                time.sleep(0.01)
        say("A process of the benchmark is still running. Its processor time is not counted.")


def measure(command: list[str], environment: dict[str, str], result: Result) -> str:
    """Shows and returns the command's output, and notes its exit code and times in `result`."""
    if sys.platform == "linux":
        # A server that detaches, as PostgreSQL does, becomes our child, so its time counts too.
        ctypes.CDLL(None).prctl(PR_SET_CHILD_SUBREAPER, ctypes.c_ulong(1), 0, 0, 0)
    began, used, output = time.monotonic(), children_seconds(), []
    with subprocess.Popen(
        command, env=environment, stdout=subprocess.PIPE, encoding="utf-8", errors="replace"
    ) as process:
        for line in process.stdout or ():
            print(line, end="", flush=True)
            # The programs named bench_*.py write a report, and print only its path.
            is_report = line.endswith(".md\n") and os.path.isfile(line[:-1])
            output.append(Path(line[:-1]).read_text(encoding="utf-8") if is_report else line)
    result.exit_code, result.wall_seconds = process.returncode, round(time.monotonic() - began, 2)
    reap_orphans()
    result.processor_seconds = round(children_seconds() - used, 2)
    return "".join(output)


def environment_with(variables: dict[str, str]) -> dict[str, str]:
    environment = (
        nodes.environment() | SETTINGS | {"ENGRAM_DATA": str(data_directory())} | variables
    )
    if ignored := sorted(set(os.environ) - set(environment)):
        say(f"Ignoring {', '.join(ignored)}.")
    return environment


def run(
    name: str, benchmark: Benchmark, arguments: Sequence[str], profile: str, prebuilt: Path | None
) -> Result:
    benchmark, passed = benchmark.select(arguments)
    needs = benchmark.needs_with(passed)
    say(f"{name}: {benchmark.summary}\nNeeds: {', '.join(it.name for it in needs) or 'nothing'}")
    needs = available(needs)
    if prebuilt and build.ENGRAM not in benchmark.programs:
        say("Ignoring BINARY, because this benchmark runs no server.")
        prebuilt = None
    identity = results.identify(prebuilt) if prebuilt else None

    variables = {it: os.environ[it] for it in benchmark.variables if os.environ.get(it)}
    provided = {key: value for need in needs for key, value in need.provide().items()}
    data = {it.name: it.origin() for it in needs if isinstance(it, Data)}
    if "generated" in data.values():
        say(f"Using a generated stand-in from {data_directory()}; ENGRAM_DATA names real data.")
    commit, dirty = results.checkout()
    with tempfile.TemporaryDirectory() as scratch:
        # benches/import/bench_import.py reports this directory's name as the build.
        programs = Path(scratch, "prebuilt" if prebuilt else profile)
        build.gather(benchmark.programs, profile, prebuilt, programs)
        values = {"bin": programs, "cache": cache_directory(), "python": sys.executable}
        values |= {"postgres": "", **benchmark.variables, **variables, **provided}
        command = [word.format_map(values) for word in benchmark.command.split()]
        result = Result(
            command=command_line(name, arguments, variables),
            commit=commit,
            dirty=dirty,
            profile=programs.name,
            prebuilt=identity,
            machine=results.machine(),
            started=datetime.now(UTC).isoformat(timespec="seconds"),
            data=data,
            packages=results.packages(Path(provided["python"])) if "python" in provided else {},
        )
        RUNS.mkdir(parents=True, exist_ok=True)
        output = measure([*command, *passed], environment_with(variables), result)
    record(name, result, output)
    return result


def record(name: str, result: Result, output: str) -> None:
    """Keeps the last good result when a run fails, or prints only its help."""
    result.tables = tables.parse(output)
    if not result.tables:
        say("No result was written, because the benchmark printed no figures.")
        return
    path = RUNS / (f"{name}.failed.json" if result.exit_code else f"{name}.json")
    result.write(path)
    path.with_suffix(".txt").write_text(output, encoding="utf-8")
    say(f"\n{result.wall_seconds} s, and {result.processor_seconds} s of processor time: {path}")
