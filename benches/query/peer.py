"""A workload's graph in Ladybug, in this process."""

from decimal import Decimal
from pathlib import Path
from typing import Any

import ladybug
from runner.timing import Timer

from .typed_tables import Loader
from .workloads import Rows, Workload

BUFFER_POOL_BYTES = 2 << 30


def plain(value: Any) -> Any:
    """Ladybug sums integers to decimals, and the adapted queries return structures for lists."""
    if isinstance(value, dict | list):
        return [plain(it) for it in (value.values() if isinstance(value, dict) else value)]
    return int(value) if isinstance(value, Decimal) else value


class Ladybug:
    def __init__(self, workload: Workload, directory: Path, threads: int, seconds: float) -> None:
        directory.mkdir()
        self.database = ladybug.Database(
            directory / "database", buffer_pool_size=BUFFER_POOL_BYTES, max_num_threads=threads
        )
        self.connection = ladybug.Connection(self.database)
        self.statements: dict[str, Any] = {}
        # Times the statements of the load, without our conversion of the files.
        self.loading = Timer()
        for statement in Loader(directory / "rows.csv").statements(workload):
            self.load(statement)
        self.connection.set_query_timeout(int(seconds * 1000))

    def load(self, statement: str) -> None:
        self.loading.call(lambda: self.connection.execute(statement))

    def query(self, text: str, parameters: dict[str, Any]) -> Rows:
        """Prepares each text once: planning a long pattern takes longer than running it."""
        if text not in self.statements:
            self.statements[text] = ladybug.PreparedStatement(self.connection, text, parameters)
        try:
            rows: Rows = self.connection.execute(self.statements[text], parameters).get_all()
        except RuntimeError as error:
            if "Interrupted" in str(error):
                raise TimeoutError from error
            raise
        return rows

    def close(self) -> None:
        self.statements.clear()
        self.connection.close()
        self.database.close()
