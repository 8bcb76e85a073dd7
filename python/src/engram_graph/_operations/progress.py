"""The progress bar of bulk writes."""

from collections.abc import Callable, Iterator, Sized
from contextlib import contextmanager

_DELAY_SECONDS = 1.0


@contextmanager
def progress_bar(
    shown: bool | None, space: str, unit: str, items: object
) -> Iterator[Callable[[int], object]]:
    """Yields a function that counts items. By default only long work on a terminal has a bar."""
    if shown is False:
        yield lambda _: None
        return
    from tqdm import tqdm

    with tqdm(
        desc=space,
        total=len(items) if isinstance(items, Sized) else None,
        unit=f" {unit}",
        disable=False if shown else None,
        delay=0 if shown else _DELAY_SECONDS,
    ) as bar:
        yield bar.update
