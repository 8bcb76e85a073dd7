"""The log positions that a client has read or written, for reads with session consistency."""

import threading

from engram_graph._proto import engram_pb2 as pb
from engram_graph._proto.envelopes_pb2 import OverlayContext, OverlayDot


class Session:
    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._sequences: dict[int, int] = {}
        self._overlays: dict[int, bytes] = {}

    def merge(self, token: pb.SessionToken) -> None:
        with self._lock:
            for position in token.positions[:]:
                partition = position.partition
                if position.sequence > self._sequences.get(partition, -1):
                    self._sequences[partition] = position.sequence
                if overlay := position.overlay:
                    known = self._overlays.get(partition, b"")
                    if overlay != known:
                        self._overlays[partition] = join_overlays(known, overlay)

    def fill(self, token: pb.SessionToken) -> None:
        with self._lock:
            for partition, sequence in self._sequences.items():
                overlay = self._overlays.get(partition, b"")
                token.positions.add(partition=partition, sequence=sequence, overlay=overlay)


def join_overlays(first: bytes, second: bytes) -> bytes:
    """The union of two sets of local changes: per actor, all up to a floor and single ones above."""
    both = OverlayContext.FromString(first + second)
    floors: dict[bytes, int] = {}
    for dot in both.floors:
        floors[dot.actor] = max(dot.n, floors.get(dot.actor, 0))
    above = []
    for actor, n in sorted({(dot.actor, dot.n) for dot in both.above}):
        floor = floors.get(actor, 0)
        if n == floor + 1:
            floors[actor] = n
        elif n > floor:
            above.append(OverlayDot(actor=actor, n=n))
    dots = [OverlayDot(actor=actor, n=n) for actor, n in sorted(floors.items())]
    return OverlayContext(floors=dots, above=above).SerializeToString()
