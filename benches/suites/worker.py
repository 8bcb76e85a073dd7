"""Serves one embedded peer over standard input and output. It imports nothing of ours.

Each request is a statement and its parameters. Each reply has the rows, an error's text, and the
processor time that it took.
"""

import importlib
import os
import pickle
import sys
import time
from collections.abc import Callable
from typing import Any

BUFFER_POOL_BYTES = 4 << 30

Run = Callable[[str, dict[str, Any]], list[list[Any]]]


def ladybug(path: str) -> Run:
    library = importlib.import_module("ladybug")
    database = library.Database(path, buffer_pool_size=BUFFER_POOL_BYTES)
    connection, prepared = library.Connection(database), {}

    def run(text: str, parameters: dict[str, Any]) -> list[list[Any]]:
        # Planning a long pattern takes longer than running it.
        if text not in prepared and "RETURN" in text:
            prepared[text] = library.PreparedStatement(connection, text, parameters)
        return list(connection.execute(prepared.get(text, text), parameters).get_all())

    return run


def neug(path: str) -> Run:
    database = importlib.import_module("neug").Database(path)
    # The connection does not keep its database alive.
    opened = database, database.connect()
    return lambda text, parameters: list(opened[1].execute(text, parameters=parameters))


def main() -> None:
    # The libraries log to standard output.
    replies = os.fdopen(os.dup(1), "wb")
    os.dup2(2, 1)
    run = {"Ladybug": ladybug, "NeuG": neug}[sys.argv[1]](sys.argv[2])
    while True:
        text, parameters = pickle.load(sys.stdin.buffer)
        began = time.process_time()
        try:
            # A write makes NeuG plan again, which takes a hundred times as long as a short read.
            if sys.argv[1] == "NeuG" and "RETURN" in text:
                run(text, parameters)
                began = time.process_time()
            rows, error_text = run(text, parameters), ""
        except RuntimeError as error:
            rows, error_text = [], str(error)
        pickle.dump((rows, error_text, time.process_time() - began), replies)
        replies.flush()


if __name__ == "__main__":
    main()
