"""An embedded peer in a process of its own, which a crash or a timeout replaces."""

import pickle
import select
import subprocess
import sys
from collections.abc import Iterator
from contextlib import closing, contextmanager
from pathlib import Path

from live_graph.engine import BUSY_SECONDS_MAX, Cost, Engine
from live_graph.graph import Statement
from query.typed_tables import Loader
from query.workloads import Rows, Workload
from runner.timing import processor_seconds

WORKER = Path(__file__).with_name("worker.py")


class Library:
    def __init__(self, name: str, python: Path, directory: Path) -> None:
        # Isolated, so that this folder's modules do not hide the peers' own.
        self.command = [str(python), "-I", str(WORKER), name, str(directory / "database")]
        self.log, self.processor_seconds = directory / "log", 0.0
        self.start()

    def start(self) -> None:
        with self.log.open("a") as log:
            pipe = subprocess.PIPE
            self.process = subprocess.Popen(self.command, stdin=pipe, stdout=pipe, stderr=log)

    def ask(self, statement: Statement, seconds: float) -> Rows:
        assert self.process.stdin and self.process.stdout
        before = processor_seconds(self.process.pid)
        pickle.dump((statement.text, statement.parameters), self.process.stdin)
        self.process.stdin.flush()
        try:
            if not select.select([self.process.stdout], [], [], seconds)[0]:
                self.processor_seconds += processor_seconds(self.process.pid) - before
                raise TimeoutError
            rows, error_text, used = pickle.load(self.process.stdout)
        except (TimeoutError, EOFError) as error:
            self.close()
            self.start()
            raise RuntimeError("it crashed") if isinstance(error, EOFError) else error from None
        self.processor_seconds += used
        if error_text:
            raise RuntimeError(error_text)
        return list(rows)

    def close(self) -> None:
        with self.process:
            self.process.kill()


@contextmanager
def loaded(
    name: str, workload: Workload, loader: Loader, python: Path = Path(sys.executable)
) -> Iterator[Engine]:
    loader.file.parent.mkdir()
    with closing(Library(name, python, loader.file.parent)) as library:
        for text in loader.statements(workload):
            library.ask(Statement(text), BUSY_SECONDS_MAX)
        yield Engine(name, library.ask, lambda: library.processor_seconds, Cost(0, 0), 0)
