"""The table of benchmarks. A new benchmark is one entry here, and a program that prints tables."""

from collections.abc import Sequence
from dataclasses import dataclass, field, replace

from .build import ENGRAM, Extra, Peer, Program, Wasm
from .needs import (
    BI,
    CONVERSATIONS,
    CYPHER,
    ETCD,
    FALKORDB,
    NODE,
    PASSAGES,
    POSTGRES,
    RETRIEVAL,
    SNB,
    SNB_SF01,
    WORDNET,
    WORDNET_GRAPH,
    Conda,
    FileVariable,
    Need,
    Packages,
)


@dataclass(frozen=True)
class Benchmark:
    summary: str
    # Runs in the checkout's root, with ARGS appended. `{bin}` is the directory of `programs`.
    # The other placeholders are `{python}`, `{cache}`, `variables` and what `needs` provide.
    command: str
    programs: tuple[Program, ...] = (ENGRAM,)
    needs: tuple[Need, ...] = ()
    # The words of ARGS that select parts, if the needs differ between those.
    parts: tuple[str, ...] = ()
    # The parts that run if ARGS names none. Empty means all.
    default_parts: tuple[str, ...] = ()
    # Parts that are programs of their own. Such a word of ARGS selects one, and is not passed on.
    subcommands: dict[str, "Benchmark"] = field(default_factory=dict)
    # The variables of make or the environment that it reads, with their defaults.
    variables: dict[str, str] = field(default_factory=dict)

    def select(self, arguments: Sequence[str]) -> tuple["Benchmark", list[str]]:
        """Returns the benchmark or subcommand to run, and its arguments."""
        for at, word in enumerate(arguments):
            if word in self.subcommands:
                return self.subcommands[word], [*arguments[:at], *arguments[at + 1 :]]
        return self, list(arguments)

    def needs_with(self, arguments: Sequence[str]) -> list[Need]:
        words = {word for argument in arguments for word in argument.split("=") if word}
        parts = words.intersection(self.parts) or set(self.default_parts or self.parts)
        wanted = (it for it in self.needs if not it.parts or parts.intersection(it.parts))
        return [it for it in wanted if it.unless not in words]


def server_and(*paths: str) -> tuple[Program, ...]:
    return (ENGRAM, *map(Program, paths))


def engine_only(name: str) -> Program:
    return Program(name, "-p engram-benches --no-default-features")


def driver(name: str, summary: str, *needs: Need, parts: tuple[str, ...] = ()) -> Benchmark:
    """Describes a Rust program that starts its own nodes."""
    command = f"{{bin}}/{name} --binary {{bin}}/engram"
    return Benchmark(summary, command, server_and(name), needs, parts)


BASELINE = FileVariable("BASELINE", "Set it to another engram binary.")
LADYBUG = Packages("Ladybug, igraph", folder="query")
ONNX = Packages("onnxruntime", folder="embed")
QDRANT = Packages("Qdrant Edge", folder="filter")
GRPC = Packages("grpcio", folder="filter")
GRPC_AND_NUMPY = Packages("grpcio, numpy", folder="baseline")
# Engram's algorithms use one thread, and idle OpenMP threads would add to igraph's processor time.
QUERY = "env OMP_NUM_THREADS=1 OPENBLAS_NUM_THREADS=1 {python} -m query {bin}/engram"

BENCHMARKS = {
    # Clusters
    "wordnet": Benchmark(
        "WordNet through three nodes: import, recall, spread (the default)",
        "{python} benches/on_cluster.py {bin} wordnet",
        server_and("wordnet"),
        (WORDNET,),
        variables={"NODES": "3"},
    ),
    "etcd": Benchmark(
        "replicated writes beside etcd's",
        "{python} benches/beside_etcd.py {bin}",
        server_and("peer"),
        (ETCD,),
    ),
    "baseline": Benchmark(
        "recall, search, spreads and replicated writes beside another binary",
        "env OPENBLAS_NUM_THREADS=1 {python} -m baseline {bin}/engram {BASELINE}",
        needs=(
            BASELINE,
            WORDNET.only_for("recall", "search", "conversation", "spread"),
            RETRIEVAL.only_for("search"),
            CONVERSATIONS.only_for("conversation"),
            GRPC_AND_NUMPY,
        ),
        parts=("recall", "search", "conversation", "spread", "writes"),
        variables={"BASELINE": ""},
    ),
    "transactions": Benchmark(
        "transactions on three nodes: across partitions, beside readers, in conflict",
        "{python} -m transactions {bin}/engram --baseline={BASELINE}",
        needs=(replace(BASELINE, is_optional=True), Packages("Neo4j's driver", folder="bolt")),
        variables={"BASELINE": ""},
    ),
    "operations": Benchmark(
        "writers beside a following backup, and short reads beside a greedy tenant",
        "{python} -m operations {bin}/engram",
        needs=(Packages("Neo4j's driver", folder="bolt"),),
    ),
    "scale": driver("scale", "throughput of five nodes beside one, and a call on nine", WORDNET),
    "failover": driver("failover", "time without writes after kill -9 of a primary"),
    "move": driver("moves", "a replica moves while clients write and read"),
    "idle": driver("idle", "the cost of many unused spaces, and their first writes after a kill"),
    "tenants": Benchmark(
        "one tenant's p99 while another sends ten times its rate limit",
        "{bin}/peer --binary {bin}/engram --tenants {RATE}",
        server_and("peer"),
        variables={"RATE": "200"},
    ),
    "gossip": Benchmark(
        "3 to 300 nodes in virtual time: convergence after a split, bytes of gossip",
        "{bin}/gossip --svg target/benchmarks/gossip.svg",
        (Program("gossip"),),
    ),
    # Graphs
    "query": Benchmark(
        "Cypher's answers, and its times beside `remember` and igraph",
        QUERY + " --algorithms {bin}/examples/algorithms --output target/benchmarks/query.md",
        (ENGRAM, Extra("examples/algorithms", "-p engram-cypher")),
        (
            CYPHER.only_for("answers"),
            SNB.only_for("answers"),
            WORDNET_GRAPH.only_for("algorithms").optional(),
            LADYBUG,
        ),
        parts=("answers", "writes", "indexes", "algorithms"),
    ),
    "query-answers": Benchmark(
        "only Cypher's answers, on one node and on three",
        QUERY + " answers",
        needs=(CYPHER, SNB, LADYBUG),
    ),
    "suites": Benchmark(
        "reads from outside suites, beside NeuG, Ladybug and FalkorDB, and on three nodes",
        "env OPENBLAS_NUM_THREADS=1 {python} -m suites {bin}/engram {conda} {neug}",
        needs=(
            *(CYPHER, BI, SNB_SF01, FALKORDB),
            Packages("Ladybug, FalkorDB's client and loader", folder="live_graph"),
            Packages("NeuG", folder="suites", placeholder="neug"),
        ),
    ),
    "load-csv": Benchmark(
        "LOAD CSV of a million rows, beside FalkorDB",
        "{python} -m live_graph.load_csv {bin}/engram {conda}",
        needs=(Packages("Ladybug, FalkorDB's client and loader", folder="live_graph"), FALKORDB),
    ),
    "live-graph": Benchmark(
        "Cypher on a graph that is being written to, beside Ladybug and FalkorDB",
        "env OPENBLAS_NUM_THREADS=1 {python} -m live_graph {bin}/engram {conda}",
        needs=(
            CYPHER.only_for("snb"),
            SNB.only_for("snb"),
            Packages("Ladybug, FalkorDB's client and loader", folder="live_graph"),
            FALKORDB,
        ),
        parts=(
            *("snb", "power-law", "code", "similarity", "restart", "clients", "sustained"),
            *("contexts", "large", "large-transactions"),
        ),
        subcommands={
            "scale": Benchmark(
                "Cypher, algorithms and spreads on three, five and nine nodes beside one",
                "{python} -m live_graph.scale {bin}/engram",
                needs=(CYPHER.only_for("snb"), SNB.only_for("snb"), GRPC_AND_NUMPY),
                parts=("snb", "power-law"),
                default_parts=("power-law",),
            )
        },
    ),
    "bolt": Benchmark(
        "short reads over Bolt and gRPC, beside FalkorDB",
        "{python} benches/bolt/short_reads.py {bin}/engram {conda}",
        needs=(Packages("Neo4j's driver, FalkorDB's client", folder="bolt"), FALKORDB),
    ),
    "spread": Benchmark(
        "a local spread beside a CSR loop, graph libraries, SQLite and PostgreSQL if installed",
        "{python} benches/spread/bench_spread.py {bin}/spread",
        (engine_only("spread"),),
        (Packages("igraph, networkx", folder="spread"),),
        variables={"ENGRAM_WORDNET": ""},
    ),
    "spread-cluster": Benchmark(
        "spreads through three nodes, and through one",
        "{python} benches/spread/bench_spread_cluster.py {bin}",
        server_and("spread_cluster"),
        (WORDNET_GRAPH,),
    ),
    "import": Benchmark(
        "a graph without embeddings from JSONL into one node",
        "{python} benches/import/bench_import.py {bin}",
        server_and("graph_lines", "spread_times"),
    ),
    "edges": Benchmark(
        "bytes of an association after many observations", "{bin}/edges", (engine_only("edges"),)
    ),
    "consolidate": Benchmark(
        "consolidation: purity beside k-means, and growth of its time",
        "{bin}/consolidate",
        (engine_only("consolidate"),),
        (WORDNET,),
    ),
    # Vectors
    "index": Benchmark(
        "the vector index beside five others",
        "{python} benches/index/parts.py {bin}",
        (engine_only("index"), Peer("bench-hnsw-rs", "--manifest-path benches/hnsw_rs/Cargo.toml")),
        (WORDNET.optional(), Packages("hnswlib, usearch, faiss, SymphonyQG", folder="index")),
        variables={"PARTS": "", "BENCH_ARGS": "", "QUIET": ""},
    ),
    "filter": Benchmark(
        "filtered recall beside pgvector and Qdrant Edge",
        "{python} benches/filter/main.py {bin} {postgres}",
        server_and("filter_local"),
        (WORDNET, POSTGRES, QDRANT),
    ),
    "filter-writes": Benchmark(
        "an import with many properties, beside another binary",
        "{python} benches/filter/writes.py {BASELINE} {bin}/engram",
        needs=(WORDNET, BASELINE, GRPC),
        variables={"BASELINE": ""},
    ),
    "large": Benchmark(
        "a million memories beside Qdrant Edge: memory, disk, starts, queries",
        "{python} benches/large/large.py {bin}/engram",
        needs=(WORDNET, QDRANT),
    ),
    "spaces": Benchmark(
        "100,000 small spaces on one node: memory, starts, first queries",
        "{python} benches/large/spaces.py {bin}/engram",
        needs=(WORDNET, GRPC),
    ),
    # Text
    "quality": Benchmark(
        "retrieval quality of every search mode and in conversations",
        "{python} benches/quality/quality.py {bin}",
        server_and("analyse"),
        (RETRIEVAL, CONVERSATIONS, Packages("bm25s", folder="quality")),
    ),
    "search": Benchmark(
        "search beside plain recall, and adding a directory again",
        "{python} benches/quality/speed.py {bin}",
        needs=(
            RETRIEVAL,
            CONVERSATIONS.only_for("conversation"),
            WORDNET,
            Packages("numpy", folder="quality"),
        ),
        parts=("latency", "conversation", "add"),
    ),
    "embed": Benchmark(
        "the built-in embedding model beside onnxruntime",
        "{python} benches/embed/throughput.py {bin}/examples/embed_texts",
        (Program("examples/embed_texts"),),
        (PASSAGES, ONNX),
    ),
    "embed-quality": Benchmark(
        "what the built-in model loses in retrieval with int8 weights",
        "{python} benches/embed/int8_loss.py {bin}/examples/embed_texts",
        (Program("examples/embed_texts"),),
        (RETRIEVAL, ONNX),
    ),
    # History
    "history": driver(
        "history",
        "watches beside etcd's, forks, merges, reads of branches, the cost to writes",
        ETCD.only_for("watch"),
        WORDNET.only_for("reads"),
        parts=("watch", "fork", "merge", "reads", "writes"),
    ),
    "sync": Benchmark(
        "device sync beside PostgreSQL with pgvector",
        "env POSTGRES_BIN={postgres} {bin}/device_sync --binary {bin}/engram --python {python}",
        server_and("device_sync"),
        (POSTGRES, Packages("psycopg", folder="sync")),
    ),
    "purge": driver("purge", "one purge among a million memories, and writes beside purges"),
    # Code
    "code": driver("code_graph", "the code graph: indexing, watching, conflicts, queries"),
    "code-precision": Benchmark(
        "callers against jedi, rust-analyzer and the TypeScript compiler",
        "{python} benches/code/precision.py --cache {cache}/code-precision --tools {conda} "
        "{bin}/examples/resolved_calls",
        (Program("examples/resolved_calls"),),
        (
            NODE,
            Packages("jedi", folder="code"),
            Conda(
                "rust-analyzer, TypeScript",
                "Install micromamba.",
                folder="code-precision/tools",
                arguments="--no-deps typescript=5.9.3 rust=1.95.0 rust-src=1.95.0",
            ),
        ),
    ),
    # Clients
    "python": Benchmark(
        "the Python client beside a bare stub and the command line",
        "{python} benches/python/overhead.py {bin}/engram",
        needs=(Packages("grpcio"),),
    ),
    "console": Benchmark(
        "frame times of the web console with 2,000 memories on screen",
        "scripts/test-console.sh {bin}/engram -s bench_frames.py",
        needs=(Need("Chromium (installed with apt)"),),
    ),
    "pack": Benchmark(
        "the WebAssembly module on a pack: requests, memory, and time beside native code",
        "wasm/tests/serve.sh {PACK_DIRECTORY} "
        "node benches/pack/measure.mjs {bin} {bin}/engram-pack {PACK}",
        (*server_and("examples/native_times"), Wasm("engram-pack")),
        (
            FileVariable("PACK", "Set it to a file that `engram pack` wrote."),
            NODE,
            Need("nginx (fetched with apt)"),
        ),
        variables={"PACK": ""},
    ),
}
