"""Which node a call goes to. Any node forwards, so a wrong guess costs a hop and no answer."""

import itertools
import time
from collections import Counter
from dataclasses import dataclass, field

from engram_graph._proto import scaling_pb2 as api

CALLS_BEFORE_LEARNING = 8
"""A short program makes no call for the layout."""
LAYOUT_AGE_MAX_SECONDS = 30
AVOIDED_SECONDS = 5
SPACES_MAX = 1024

_MASK = (1 << 64) - 1


def _diffuse(word: int) -> int:
    word = word * 0x6EED0E9DA4D94A4F & _MASK
    word ^= word >> 32 >> (word >> 60)
    return word * 0x6EED0E9DA4D94A4F & _MASK


def slot_of(id: str) -> int:
    """The first 14 bits of the SeaHash of the id, or of the tag in its first braces."""
    tag, brace, _ = id.partition("{")[2].partition("}")
    data = (tag if tag and brace else id).encode()
    a, b, c, d = 0x16F11FE89B0D677C, 0xB480A793D8E6C86C, 0x6FE2E5AAF078EBC9, 0x14F994A4C5259381
    for start in range(0, len(data), 8):
        a, b, c, d = b, c, d, _diffuse(a ^ int.from_bytes(data[start : start + 8], "little"))
    return _diffuse(a ^ b ^ c ^ d ^ len(data)) >> 50


@dataclass
class _Space:
    calls: int = 0
    learn_at: float = 0
    layout: api.Layout = field(default_factory=api.Layout)
    widest: list[int] = field(default_factory=list)
    """The nodes that hold the most partitions."""


class Routes:
    def __init__(self) -> None:
        self._spaces: dict[str, _Space] = {}
        self._avoided_until: dict[str, float] = {}
        self._turns = itertools.count()

    def _space(self, name: str) -> _Space:
        if (space := self._spaces.get(name)) is None:
            if len(self._spaces) >= SPACES_MAX:
                self._spaces.clear()
            space = self._spaces[name] = _Space()
        return space

    def is_due(self, name: str) -> bool:
        """Whether the caller is to ask for the layout now."""
        space, now = self._space(name), time.monotonic()
        space.calls += 1
        if space.calls <= CALLS_BEFORE_LEARNING or now < space.learn_at:
            return False
        space.learn_at = now + LAYOUT_AGE_MAX_SECONDS
        return True

    def learned(self, name: str, layout: api.Layout) -> None:
        space = self._space(name)
        nodes = (node for it in layout.partitions for node in (*it.voters, *it.read_replicas))
        held = Counter(node for node in nodes if node in layout.addresses)
        space.layout = layout
        space.widest = [node for node, count in held.items() if count == max(held.values())]

    def failed(self, name: str, address: str) -> None:
        until = self._avoided_until[address] = time.monotonic() + AVOIDED_SECONDS
        space = self._space(name)
        space.learn_at = min(space.learn_at, until)

    def find(self, name: str, id: str | None, is_read: bool, usable: list[str]) -> str | None:
        """Reads take turns only where the space has read replicas."""
        space = self._space(name)
        is_shared = is_read and space.layout.read_replicas > 0
        nodes = space.widest if is_shared else []
        if id and space.layout.partitions:
            slot = slot_of(id)
            owner = next(it for it in space.layout.partitions if slot < it.slot_end)
            nodes = [*owner.voters, *owner.read_replicas] if is_shared else [owner.primary]
        return self._in_turn(space, nodes, usable)

    def coordinator(self, name: str, usable: list[str]) -> str | None:
        """Any node can run a statement that writes, so the primaries take turns."""
        space = self._space(name)
        return self._in_turn(space, sorted({it.primary for it in space.layout.partitions}), usable)

    def _in_turn(self, space: _Space, nodes: list[int], usable: list[str]) -> str | None:
        addresses, now = (space.layout.addresses.get(node, "") for node in nodes), time.monotonic()
        ready = [it for it in addresses if it in usable and self._avoided_until.get(it, 0) < now]
        return ready[next(self._turns) % len(ready) if len(ready) > 1 else 0] if ready else None
