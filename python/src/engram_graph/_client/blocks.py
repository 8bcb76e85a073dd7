"""The `with space.transaction():` blocks around the running code, in this thread or task."""

from contextvars import ContextVar
from dataclasses import dataclass
from typing import Any

from engram_graph._client.names import split_scope
from engram_graph.errors import InvalidError


@dataclass(eq=False)
class Block:
    client: object
    space: str
    transaction: Any
    is_open: bool = True
    """A task that began inside the block still sees it after its end."""


_BLOCKS: ContextVar[tuple[Block, ...]] = ContextVar("engram_blocks", default=())


def enter(block: Block) -> None:
    _BLOCKS.set((*_BLOCKS.get(), block))


def leave(block: Block) -> None:
    block.is_open = False
    _BLOCKS.set(tuple(it for it in _BLOCKS.get() if it.is_open))


def transaction_of(client: object, space: str) -> Any:
    """Returns the transaction that a statement on this space joins, or None."""
    for block in _BLOCKS.get():
        if block.is_open and block.client is client and block.space == space:
            return block.transaction
    return None


def refuse_write(client: object, space: str) -> None:
    """Raises if a write to this space would escape the transaction of a block around it."""
    for block in _BLOCKS.get():
        (revision, scope), (own_revision, own_scope) = split_scope(space), split_scope(block.space)
        overlaps = revision == own_revision and (scope == own_scope or not scope or not own_scope)
        if block.is_open and block.client is client and overlaps:
            raise InvalidError(
                "IN_TRANSACTION",
                f"this call would not be part of the open transaction on {block.space!r}",
                hint="write with the transaction's `query`, or make the call outside its block",
            )
