"""One traced cluster of three nodes for all tests."""

from collections.abc import Iterator
from contextlib import ExitStack

import pytest
from monitored import Collector, Node, Site, wait


@pytest.fixture(scope="session")
def collector() -> Iterator[Collector]:
    with Collector() as server:
        yield server
        server.shutdown()


@pytest.fixture(scope="session")
def nodes(tmp_path_factory: pytest.TempPathFactory, collector: Collector) -> Iterator[list[Node]]:
    """The space `graph` has one replica of each partition, so every node has to ask the others."""
    site = Site(tmp_path_factory.mktemp("cluster"))
    embedder = f'[embedders.test]\nurl = "{collector.url}/v1"\nmodel = "test"\n'
    (site.directory / "engram.toml").write_text(embedder)
    env = {
        "OTEL_EXPORTER_OTLP_ENDPOINT": collector.url,
        "OTEL_EXPORTER_OTLP_HEADERS": "x-collector-key=dummy",
        "OTEL_BSP_SCHEDULE_DELAY": "100",
    }
    with ExitStack() as stack:
        nodes: list[Node] = []
        for name in ["a", "b", "c"]:
            join = f"--join {nodes[0].addresses['peer']}" if nodes else ""
            options = f"--config engram.toml --trace-one-in 0 {join}"
            nodes.append(stack.enter_context(site.node(name, options, env)))
        first = nodes[0]
        wait("all nodes are alive", lambda: "membership_nodes_alive 3\n" in first.metrics())
        graph = {"name": "graph", "dimension": 2, "partitions": 6, "replicas": 1}
        first.call("Spaces/CreateSpace", graph)
        first.call("Spaces/CreateSpace", {"name": "texts", "embedder": "test", "partitions": 2})
        ids = [f"private-{number}" for number in range(40)]
        memories = [{"id": it, "content": "private", "embedding": [1, len(it)]} for it in ids]
        edges = [{"from": ids[0], "to": it, "relation": "private"} for it in ids[1:]]
        batch = {"space": "graph", "memories": memories, "edges": edges}
        assert not first.call("Memories/Import", batch)["rejected"]
        yield nodes
