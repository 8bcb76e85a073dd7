"""Many writes of one kind in a row, with all the work that they cause later, beside FalkorDB."""

import random
import statistics
from collections.abc import Iterator

from .engine import Server, await_idle
from .graph import Network, Statement
from .measure import Trial, apply
from .writes import BATCH, EDGE_SUMS, MERGE, NODE_SUMS, PAIRS, UNMERGE, WRITES, spelled

SINGLE_ROUNDS, BATCH_ROUNDS, HUB_ROUNDS = 2000, 30, 5
PAIR = "MATCH (a:Node {id: $source}) MATCH (b:Node {id: $target}) "
# In this order, each finds what an earlier one has created.
SINGLE = {
    "create-node": "CREATE (:Node {id: $fresh, node_key: 7})",
    "set-property": "MATCH (n:Node {id: $source}) SET n.node_key = n.node_key + 1",
    "delete-node": "MATCH (n:Node {id: $fresh}) DELETE n",
    "create-edge": PAIR + "CREATE (a)-[:EDGE {edge_key: -1}]->(b)",
    "set-edge": PAIR + "MATCH (a)-[r:EDGE]->(b) SET r.edge_key = -2",
    "delete-edge": PAIR + "MATCH (a)-[r:EDGE]->(b) DELETE r",
}
BATCHES = {
    "merge-1000-nodes": "UNWIND $batch AS i MERGE (n:Node {id: i}) SET n.node_key = 7",
    "set-1000-nodes": "UNWIND $ids AS i MATCH (n:Node {id: i}) SET n.node_key = n.node_key + 1",
    "merge-1000-edges": MERGE,
    "set-1000-edges": PAIRS + "MATCH (a)-[r:EDGE]->(b) SET r.edge_key = -2",
    "delete-1000-edges": UNMERGE,
}


def streams(network: Network) -> Iterator[tuple[str, list[Statement]]]:
    pairs = network.new_edges(SINGLE_ROUNDS, seed=0)
    for name, text in SINGLE.items():
        yield name, [spelled(text, network, fresh=-1 - n, **it) for n, it in enumerate(pairs)]
    batches = [
        {
            "batch": range(-(number + 1) * BATCH, -number * BATCH),
            "ids": random.Random(number).sample(network.ids, min(BATCH, len(network.ids))),
            "pairs": network.new_edges(BATCH, number),
        }
        for number in range(BATCH_ROUNDS)
    ]
    lists = [{key: list(values) for key, values in it.items()} for it in batches]
    for name, text in BATCHES.items():
        yield name, [spelled(text, network, **it) for it in lists]
    hubs = network.ids[1 : 1 + HUB_ROUNDS]
    yield "delete-hub", [spelled(WRITES["delete-hub"].text, network, victim=it) for it in hubs]


def milliseconds_each(server: Server, statements: list[Statement]) -> float:
    before = server.clock_with_children()
    for statement in statements:
        apply(server, statement)
    _, used = await_idle(server.clock_with_children)
    return (used - before) * 1e3 / len(statements)


def run(trial: Trial, servers: list[Server]) -> None:
    report, network, ratios = trial.report, trial.graph.network, []
    report.paragraph(f"## {trial.graph.workload.name}: sustained writes")
    report.table("Statement", *(f"{it.name}, processor ms" for it in servers), "Ratio")
    for name, statements in streams(network):
        ours, theirs = (milliseconds_each(it, statements) for it in servers)
        ratios.append(ours / theirs)
        report.row([name, *(f"{it:.2f}" for it in (ours, theirs, ratios[-1]))])
        for sums in NODE_SUMS, EDGE_SUMS:
            trial.check(name, spelled(sums, network))
    report.row(["Geometric mean", "", "", f"{statistics.geometric_mean(ratios):.2f}"])
