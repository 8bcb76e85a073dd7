"""Memories and associations, written to three replicas."""

from functools import partial
from typing import Any

from query.cluster import Cluster

from .comparison import SPACE, Comparison, create_space

NODES = 3
VALUE_BYTES = 256
CLIENTS = 64
# By the number of clients.
WRITES_PER_TURN = {1: 25, CLIENTS: 256}
# Reading an association back takes a call.
EDGES_PER_CHECK = 25


def content(id: str) -> str:
    return id.ljust(VALUE_BYTES, "v")


def remember(clients: int, space: Any, number: int) -> str:
    id = f"{clients}-{number}"
    space.remember(content(id), id=id)
    return id


def stored_memories(space: Any, ids: list[str]) -> float:
    return sum(1 for it in space.get_many(ids) if it.content == content(it.id)) / len(ids)


def associate(ids: list[str], space: Any, number: int) -> tuple[str, str]:
    ends = ids[number], ids[number - 1]
    if (durability := space.associate(*ends, "follows")) != "majority":
        raise RuntimeError(f"an association was not replicated: its durability is {durability}")
    return ends


def stored_edges(space: Any, edges: list[tuple[str, str]]) -> float:
    def is_stored(source: str, target: str) -> bool:
        return [(it.to_id, it.evidence) for it in space.neighbors(source).edges] == [(target, 1)]

    sample = edges[::EDGES_PER_CHECK]
    return sum(is_stored(*it) for it in sample) / len(sample)


def run(comparison: Comparison, partitions: int) -> None:
    def load(cluster: Cluster) -> None:
        create_space(cluster, f"--partitions={partitions}", f"--replicas={NODES}")

    def title(call: str, clients: int) -> str:
        layout = f"{partitions} partition{'s' * (partitions > 1)}"
        return f"{call}, {layout}, {clients} client{'s' * (clients > 1)}"

    with comparison.clusters(NODES, load) as both:
        spaces = [it.database.space(SPACE) for it in both]
        for clients, per_turn in WRITES_PER_TURN.items():
            timers, ids = comparison.measure(both, partial(remember, clients), per_turn, clients)
            stored = min(map(stored_memories, spaces, ids))
            comparison.show(title("Remember", clients), timers, stored)
        link = partial(associate, ids[0])
        timers, edges = comparison.measure(both, link, WRITES_PER_TURN[CLIENTS], CLIENTS)
        comparison.show(title("Associate", CLIENTS), timers, min(map(stored_edges, spaces, edges)))
        for cluster in both:
            # This fails if replicas differ.
            cluster.run("verify", SPACE)
