#!/usr/bin/env python3
"""Usage: freeze_release.py ENGRAM_BINARY DIRECTORY

Has the binary write the golden files of its release into a new directory. Called by `make golden`;
engram-node/tests/it/contract opens the files with every later version.

Nothing in them may depend on the date, so history is kept for ever and nothing expires. Nothing
needs a model: the one embedder is a provider that this script serves on loopback.
"""

import hashlib
import json
import os
import re
import shlex
import shutil
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, replace
from http.server import BaseHTTPRequestHandler, HTTPServer
from itertools import groupby
from pathlib import Path
from typing import Any

Json = Any

# RocksDB's files that describe the machine, the disk's reserve, and a node's records of its last run.
NOT_KEPT = ("LOG*", "OPTIONS*", "LOCK", "BALLAST", "addresses.json", "audit/*")
# Folding old evidence changes the digests.
NO_FOLDING = "--fold-after-seconds=4294967295"
# In a recorded answer, this stands for any value.
VARIES = "<varies>"
# Wording, log positions and durations can be equal in two runs, but are not promised.
VARYING_KEY = re.compile("message|next|warnings|version|sequence|.*cursor|.*seconds")
PATIENCE = 120
# The user's settings could point a command at a real cluster.
ENVIRONMENT = {k: v for k, v in os.environ.items() if not k.startswith(("ENGRAM_", "OTEL_"))}


@dataclass(frozen=True)
class Engram:
    """The command line in a working directory."""

    binary: Path
    directory: Path
    endpoint: str = ""

    def output(self, words: list[str]) -> subprocess.CompletedProcess[str]:
        """`-` reads the sample documents. From a file, `add` would store its absolute path."""
        settings = ENVIRONMENT | {"ENGRAM_ENDPOINT": self.endpoint, "ENGRAM_DEADLINE": "60s"}
        if (self.directory / "admin.token").exists():
            settings["ENGRAM_CLIENT_TOKEN_FILE"] = "admin.token"
        return subprocess.run(
            [self.binary, *(word.replace("$ENDPOINT", self.endpoint) for word in words)],
            cwd=self.directory,
            env=settings,
            input=(self.directory / "inputs/documents.jsonl").read_text() if "-" in words else "",
            capture_output=True,
            text=True,
            check=False,
        )

    def record(self, line: str) -> Json:
        """Runs a command. A line that is to fail starts with its exit code."""
        words = shlex.split(line)
        code = int(words.pop(0)) if words[0].isdigit() else 0
        done = self.output([*words, "--output=json"])
        if done.returncode != code:
            sys.exit(f"engram {line}: exit code {done.returncode}\n{done.stdout}{done.stderr}")
        try:
            answer = json.loads(done.stdout or done.stderr.splitlines()[-1])
        except json.JSONDecodeError:
            answer = list(map(json.loads, done.stdout.splitlines()))
        if words[0] == "diff" and isinstance(answer, list):
            answer = sorted_within_kinds(answer)
        return {"words": words, "exit": code, "answer": answer}

    def ask(self, line: str) -> Json:
        return self.record(line)["answer"]

    def run(self, script: str) -> list[Json]:
        return [self.record(line) for line in script.splitlines() if line.strip()]

    def save(self, file: str, line: str) -> None:
        """Keeps the secret that a command prints."""
        done = self.output(shlex.split(line))
        done.check_returncode()
        (self.directory / file).write_text(done.stdout)

    @contextmanager
    def node(self, data: str, *options: str) -> Iterator["Engram"]:
        addresses = self.directory / data / "addresses.json"
        addresses.unlink(missing_ok=True)
        ports = [f"--{port}=127.0.0.1:0" for port in ("listen", "peer-listen", "http-listen")]
        command = [str(self.binary), "start", f"--data-dir={data}", "--log-level=error", NO_FOLDING]
        with subprocess.Popen(
            [*command, *ports, *options], cwd=self.directory, env=ENVIRONMENT
        ) as process:
            try:
                for _ in attempts("the node to start"):
                    if process.poll() is not None:
                        sys.exit(f"the node in {data} ended with exit code {process.returncode}")
                    if addresses.exists():
                        break
                served = replace(self, endpoint=json.loads(addresses.read_text())["client"])
                served.ask("cluster health --wait")
                yield served
            finally:
                process.terminate()


def sorted_within_kinds(diff: list[Json]) -> list[Json]:
    """A diff promises only the order of its kinds of operation, so two runs may differ in the rest."""
    keys = ("id", "from", "relation", "to")
    kinds = (lines for _, lines in groupby(diff, key=lambda line: line.get("op")))
    return [
        line
        for lines in kinds
        for line in sorted(lines, key=lambda line: [line.get(key, "") for key in keys])
    ]


def attempts(what: str) -> Iterator[None]:
    end = time.monotonic() + PATIENCE
    while time.monotonic() < end:
        yield
        time.sleep(0.1)
    sys.exit(f"timed out waiting for {what}")


def write_lines(file: Path, records: Iterable[Json]) -> None:
    file.parent.mkdir(parents=True, exist_ok=True)
    lines = (json.dumps(record, ensure_ascii=False, separators=(",", ":")) for record in records)
    file.write_text("".join(f"{line}\n" for line in lines), encoding="utf-8")


def copy(source: Path, target: Path) -> None:
    """Copies what git would keep: files, without their modes."""
    for file in source.rglob("*"):
        if file.is_file() and not any(map(file.match, NOT_KEPT)):
            destination = target / file.relative_to(source)
            destination.parent.mkdir(parents=True, exist_ok=True)
            shutil.copyfile(file, destination)


def keep(work: Path, release: Path, *names: str) -> None:
    for name in names:
        copy(work / name, release / name)


# The sample: one small space with every kind of record of release 0.1, in a backup and an export.

SAMPLE_SIZE = 24
FILL_SAMPLE = """\
space create kept --dimension 4 --metric l2 --partitions 2 --replicas 1 --embedding-model toy@1
space create fading --dimension 8 --metric dot --replicas 1 --half-life 24h \
--quantization int8 --m 8 --ef-construction 50
import kept --memories inputs/memories.jsonl --edges inputs/edges.jsonl
remember kept gone --id gone --label temporary --property n=1 --edge is:m1=0.5
forget kept gone
associate kept m0 m1 --relation is --weight 0.9
strengthen kept m0 m1 --relation is --confidence 0.5
associate kept m2 m3 --relation locally --weight 0.8 --durability local
dissociate kept m1 m6 --relation near
"""


def sample_memory(n: int) -> Json:
    memory = {
        "id": f"m{n}",
        "content": f'memory {n}: "größer"\n記憶',
        "labels": [f"group-{n % 3}"],
        "properties": {"text": "a", "number": n + 0.5, "flag": n % 2 == 0, "list": ["x", "y"]},
        "confidence": (n % 4 + 1) / 4,
    }
    vector = {"embedding": [n / 3, float(n * n % 17), -0.1, 1e-3], "embedding_model": "toy@1"}
    return memory if n % 8 == 7 else memory | vector


def sample_edge(n: int) -> Json:
    return {
        "from": f"m{n % SAMPLE_SIZE}",
        "to": f"m{(n * 5 + 1 + n // SAMPLE_SIZE) % SAMPLE_SIZE}",
        "relation": "is" if n % 3 == 0 else "near",
        "weight": (n + 1) / 64,
        "confidence": 0.75,
    }


def write_sample(engram: Engram, release: Path) -> None:
    ids = [f"m{n}" for n in range(SAMPLE_SIZE)]
    questions = [
        f"get kept --with-embedding {' '.join(ids)}",
        "space describe kept",
        "space describe fading",
        "recall kept --like m3 --limit 5",
        "spread kept --seed m0 --seed m2=0.5 --hops 3 --explain",
        "path kept m0 m9 --by strength",
        "component kept m0",
        *(f"neighbors kept {id} --direction both" for id in ids),
    ]
    with engram.node("sample") as served:
        served.run(FILL_SAMPLE)
        served.run("backup create backup\nexport kept --output-dir export")
        answers = [{"command": line, "answer": served.ask(line)} for line in questions]
    write_lines(release / "answers.jsonl", answers)
    keep(engram.directory, release, "backup", "export")


# The node: a space of each kind.

DOCUMENTS = {
    "harbour": "The Harbour Council approved the budget in May. Ada Marsh chairs the council.",
    "ferry": "Ada Marsh rides the ferry to Gull Island. The ferry leaves at nine.",
    "island": "Gull Island has a lighthouse. Die größeren Möwen nisten dort.",
}
SOURCES = {
    "store.ts": "export function load(id: string) { return id; }\n"
    "export class Store { get(id: string) { return load(id); } }\n",
    "main.ts": 'import { load } from "./store";\nexport function main() { return load("a"); }\n',
}
ADDED_SOURCE = 'import { main } from "./main";\nexport function again() { return main(); }\n'
TURNS = [
    {"role": "system", "content": "You help Ada Marsh."},
    {"role": "user", "content": "When does the ferry leave?", "time": "2023-05-08T08:00:00Z"},
    {"role": "assistant", "content": "At nine.", "time": "2023-05-08T08:00:05Z"},
    {"role": "user", "content": "Thanks", "time": "2023-05-08T08:01:00Z"},
    {"role": "user", "content": "Thanks", "time": "2023-05-08T08:02:00Z"},
]
ADDED_TURN = {"role": "assistant", "content": "Have a calm crossing.", "time": "2023-05-09"}
NUMBERED_TURNS = [
    {"id": "1", "time": "2023-06-01", "speaker": "Ann", "text": "Did you adopt a pet?"},
    {"id": "2", "time": "2023-06-01", "speaker": "Bob", "text": "Yes, a tortoise named Bruno."},
]
# Each kind of constraint, index and time, and parallel relationships.
GRAPH = """\
CREATE CONSTRAINT one_name FOR (n:Person) REQUIRE n.name IS UNIQUE;
CREATE CONSTRAINT one_berth FOR (n:Boat) REQUIRE (n.pier, n.berth) IS UNIQUE;
CREATE CONSTRAINT one_ticket FOR ()-[r:RODE]-() REQUIRE r.ticket IS UNIQUE;
CREATE INDEX born FOR (n:Person) ON n.born;
CREATE INDEX fares FOR ()-[r:RODE]-() ON r.fare;
CREATE FULLTEXT INDEX notes FOR (n:Person|Boat) ON EACH [n.note]
  OPTIONS {indexConfig: {`fulltext.analyzer`: 'english'}};
CREATE FULLTEXT INDEX remarks FOR ()-[r:RODE]-() ON EACH [r.remark];
CREATE VECTOR INDEX styles FOR (n:Person) ON n.style
  OPTIONS {indexConfig: {`vector.dimensions`: 2}};
CREATE VECTOR INDEX courses FOR ()-[r:RODE]-() ON r.course
  OPTIONS {indexConfig: {`vector.dimensions`: 2, `vector.similarity_function`: 'euclidean'}};
CREATE (ada:Person {_id: 'ada', name: 'Ada', note: 'chairs the councils', born: date('1980-02-29'),
    seen: datetime('2023-05-08T09:30:15.25+02:00'), met: datetime('2023-05-08T09:30:15[Europe/Oslo]'),
    rose: localdatetime('2023-05-08T06:15:30'), sails: time('09:00:30Z'), dines: localtime('18:45:10'),
    rests: duration('P1M2DT3H4.5S'), trips: [date('2023-05-08'), date('2023-05-09')]}),
  (:Person {_id: 'bo', name: 'Bo', note: 'mends nets', style: [1.0, 0.0]}),
  (ferry:Boat {_id: 'ferry', pier: 1, berth: 'a', note: 'sails to the island'}),
  (ada)-[:RODE {ticket: 1, fare: 3, remark: 'calm sea', course: [0.0, 1.0]}]->(ferry),
  (ada)-[:RODE {ticket: 2, fare: 4, remark: 'rough sea', course: [1.0, 0.0]}]->(ferry);
MATCH (n:Person {name: 'Ada'}) CALL db.create.setNodeVectorProperty(n, 'style', [0.6, 0.8]);
"""
# Constraints of each kind on several partitions, and a projected graph. The lookups fill the directory of unique values.
LEDGER = """\
CREATE CONSTRAINT one_number FOR (n:Account) REQUIRE n.no IS NODE KEY;
CREATE CONSTRAINT has_amount FOR ()-[r:PAID]-() REQUIRE r.amount IS NOT NULL;
CREATE CONSTRAINT whole_balance FOR (n:Account) REQUIRE n.balance IS :: INTEGER;
UNWIND range(1, 6) AS no CREATE (:Account {_id: 'a' + no, no: no, balance: 100});
MATCH (a:Account), (b:Account {no: a.no + 1}) CREATE (a)-[:PAID {amount: 10 * a.no}]->(b);
MATCH (a:Account {no: 6}) SET a._id = 'foreign';
CALL gds.graph.project('payments', 'Account', {PAID: {orientation: 'REVERSE'}});
"""
LOOKUPS = "MATCH (a:Account {no: 3}) RETURN a.balance;\n" * 40


def write_inputs(inputs: Path) -> None:
    write_lines(inputs / "chat.jsonl", TURNS)
    write_lines(inputs / "later/chat.jsonl", [*TURNS, ADDED_TURN])
    write_lines(inputs / "numbered.jsonl", NUMBERED_TURNS)
    (inputs / "graph.cypher").write_text(GRAPH)
    (inputs / "ledger.cypher").write_text(LEDGER + LOOKUPS)
    write_lines(inputs / "memories.jsonl", map(sample_memory, range(SAMPLE_SIZE)))
    write_lines(inputs / "edges.jsonl", map(sample_edge, range(2 * SAMPLE_SIZE)))
    (inputs / "fill.txt").write_text(FILL_SAMPLE)
    documents = [{"id": id, "title": id.title(), "text": text} for id, text in DOCUMENTS.items()]
    write_lines(inputs / "documents.jsonl", documents)
    write_lines(inputs / "more.jsonl", [{"id": "pier", "text": "Ada Marsh opened a new pier."}])
    write_lines(inputs / "ferry.json", [embed(DOCUMENTS["ferry"])])
    write_lines(inputs / "episode.json", [[1, 0.02, 0, 0]])
    episodes = (
        {"id": f"e{n}", "content": f"episode {n}", "embedding": [n % 2, n / 100, 1 - n % 2, 0]}
        for n in range(6)
    )
    write_lines(inputs / "episodes.jsonl", episodes)
    for tree, sources in (("tree", SOURCES), ("grown", SOURCES | {"again.ts": ADDED_SOURCE})):
        (inputs / tree).mkdir()
        for name, text in sources.items():
            (inputs / tree / name).write_text(text)


def embed(text: str) -> list[float]:
    return [byte / 256 - 0.5 for byte in hashlib.sha256(text.encode()).digest()[:8]]


class Provider(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        texts = json.loads(self.rfile.read(int(self.headers["Content-Length"])))["input"]
        rows = [{"index": n, "embedding": embed(text)} for n, text in enumerate(texts)]
        self.send_response(200)
        self.end_headers()
        self.wfile.write(json.dumps({"data": rows}).encode())

    def log_message(self, format: str, *args: Any) -> None:
        pass


def fill_large(engram: Engram) -> None:
    """So many memories that windows of the index are linked."""
    memories = (
        {
            "id": f"memory-{n}",
            "content": f"what is kept of {n}",
            "embedding": [(n * 7 + lane * 3) % 101 - 50 for lane in range(4)],
            "labels": [f"of-{n % 3}"],
        }
        for n in range(600)
    )
    edges = (
        {
            "from": f"memory-{n}",
            "to": f"memory-{n * 5 % 60}",
            "relation": "leads to",
            "weight": n / 60,
        }
        for n in range(1, 60)
    )
    write_lines(engram.directory / "large.jsonl", memories)
    write_lines(engram.directory / "large-edges.jsonl", edges)
    engram.run("""
        space create kept --dimension 4 --partitions 2 --history off
        import kept --memories large.jsonl --edges large-edges.jsonl
        associate kept memory-4 memory-20 --relation 'leads to' --weight 0.5 --durability local
        dissociate kept memory-10 memory-50 --relation 'leads to'
        forget kept memory-100
    """)


SAMPLE = "--memories inputs/memories.jsonl --edges inputs/edges.jsonl"
VECTORS = "--dimension 4 --metric l2 --embedding-model toy@1 --history forever"
SYNC = "--local device --endpoint $ENDPOINT"
CODE = "--space code --embedder none --no-git --no-cache"

# A purge makes its partition's group write a Raft snapshot and cut its log.
BEFORE_SNAPSHOTS = f"""
    space create text --keywords --history forever
    add text - --format jsonl
    space create embedded --embedder toy --history forever
    add embedded - --format jsonl

    space create past {VECTORS} --partitions 2
    import past {SAMPLE}
    tag create past first
    update past m0 --content changed --property 'owner={{"id":7,"teams":["a",null]}}'
    associate past m0 m9 --relation cites --source survey --property page=12
    replace-edges past m1 --source parser --weighted-edge calls m2 0.5
    branch create past merged
    remember past@merged 'from a branch' --id b0 --edge is:m0=0.5
    merge past@merged --into past
    branch create past idea
    update past@idea m2 --content 'of the branch'

    space create synced {VECTORS}
    import synced {SAMPLE}
    space create synced {VECTORS} --local device
    sync register synced --name laptop {SYNC}
    remember synced 'from the device' --id d0 --edge is:m0=0.5 --local device
    sync all synced {SYNC}

    space create halves {VECTORS}
    import halves {SAMPLE}
    tag create halves whole
    space alter halves --partitions 2

    space create code --keywords --history forever
    code index inputs/tree {CODE}

    space create episodes --dimension 4 --history forever
    import episodes --memories inputs/episodes.jsonl
    consolidate episodes

    space create graph --keywords --history forever
    query graph --file inputs/graph.cypher
    branch create graph draft
    query graph@draft "CREATE CONSTRAINT one_note FOR (n:Boat) REQUIRE n.note IS UNIQUE"
    space create graph --keywords --history forever --local device
    sync register graph --name laptop {SYNC}
    sync all graph {SYNC}

    space create scoped --keywords --history forever --partitions 2
    remember scoped 'Ann drinks tea' --id drink --scope ann
    remember scoped 'Bob drinks coffee' --id drink --scope bob
    query scoped --scope ann "CREATE CONSTRAINT one_cup FOR (n:Cup) REQUIRE n.size IS UNIQUE"
    query scoped --scope ann "CREATE (:Cup {{_id: 'cup', size: 1}})"
    query scoped "CREATE CONSTRAINT one_pin FOR (n:Card) REQUIRE n.pin IS UNIQUE OPTIONS {{scopes: 'each'}}"
    query scoped "CREATE CONSTRAINT one_key FOR (n:Key) REQUIRE n.cut IS UNIQUE"
    query scoped --scope ann "CREATE (:Card {{_id: 'card', pin: 1}})"
    query scoped --scope bob "CREATE (:Card {{_id: 'card', pin: 1}})"
    query scoped --scope bob "CREATE (:Key {{_id: 'k1', cut: 1}}), (:Key {{_id: 'k2', cut: 1}})"
    quota scoped --scope ann --memories 20
    quota scoped --each-scope --memories 50

    space create chats --keywords --history forever
    add chats --messages inputs/chat.jsonl
    add chats --messages inputs/numbered.jsonl
    remember chats 'I live in Lisbon' --id lisbon --property engram_valid_from=2020-01-01
    remember chats 'I live in Oslo' --id oslo --property engram_valid_from=2024-03-01
    supersede chats oslo lisbon

    space create ledger --keywords --history forever --partitions 3
    query ledger --file inputs/ledger.cypher
    space alter ledger --protect
    branch create ledger audit
    query ledger@audit "MATCH ()-[r:PAID {{amount: 10}}]->() SET r.amount = 70"
"""
# These stay in the logs. Both sides of the branch and of the device have changes for the other.
AFTER_SNAPSHOTS = """
    update past m3 --label later
    update past m4 --content ours
    update past@idea m4 --content theirs
    forget past@idea m5
    associate past@idea m6 m7 --relation cites --property page=3
    update synced m1 --content 'of the cluster'
    update synced m2 --content ours --local device
    update synced m2 --content theirs
    associate synced d0 m3 --relation cites --property page=1 --local device
    forget synced m4 --local device
    update halves m0 --content 'after the split'
    query graph "MATCH (a {name: 'Ada'}), (b:Boat) CREATE (a)-[:RODE {ticket: 3, fare: 3}]->(b)"
    query graph "CREATE INDEX piers FOR (n:Boat) ON n.pier"
    query ledger "MATCH (a {no: 1}), (b {no: 2}) SET a.balance = 70, b.balance = 130"
    query ledger "MATCH ()-[r:PAID {amount: 10}]->() SET r.amount = 150"
    forget past m9
    remember past 'another memory under a forgotten id' --id m9
"""
ARCHIVED = (
    *("text", "past", "synced", "halves", "code", "episodes", "graph", "scoped", "chats"),
    "ledger",
)
# `kept` is large, and a node without its embedder cannot create `embedded`.
SPACES = ("kept", "embedded", *ARCHIVED)

# What every copy of the spaces answers.
READ = """
    search text 'who rides the ferry' --mode keyword --explain
    search text 'Harbour Council' --explain
    context text lighthouse --tokens 200
    list past --all --with-embedding
    list past --filter 'property.owner.id = 7'
    neighbors past m0 --direction both
    neighbors past m1
    list synced --all
    list halves --all --with-embedding
    recall halves --like m3 --limit 5
    spread halves --seed m0 --hops 3 --explain
    code find code load
    code callers code store.ts:load
    code impact code store.ts:load
    list episodes --all --with-embedding
    consolidate episodes --dry-run
    get scoped drink --scope ann
    search scoped drinks --scope bob
    query scoped --scope ann "SHOW CONSTRAINTS YIELD name"
    query scoped --scope bob "SHOW CONSTRAINTS YIELD name"
    4 query scoped --scope ann "CREATE (:Cup {size: 1})"
    4 query graph "CREATE (:Person {name: 'Ada'})"
    4 query graph "CREATE (:Boat {pier: 1, berth: 'a'})"
    4 query graph "MATCH (a {name: 'Bo'}), (b:Boat) CREATE (a)-[:RODE {ticket: 2}]->(b)"
    4 query scoped --scope ann "CREATE (:Card {pin: 1})"
    query scoped --scope bob "MATCH (n:Key) RETURN n._id, n.cut ORDER BY n._id"
    query ledger "SHOW CONSTRAINTS YIELD name, type"
    query ledger "MATCH (a:Account {no: 2}) RETURN a.balance"
    query ledger "MATCH (a {_id: 'foreign'}) RETURN a.no"
    query ledger "MATCH (a)-[r]->(b) RETURN a.no, id(a), r.amount, b.no ORDER BY a.no"
    query ledger "CALL gds.pageRank.stream('payments') YIELD score RETURN round(score, 6) AS s ORDER BY s"
    4 query ledger "CREATE (:Account {no: 2, balance: 0})"
    4 query ledger "CREATE (:Account {balance: 0})"
    4 query ledger "CREATE (:Account {no: 9, balance: 0.5})"
"""
# Packs answer these too.
READ_PACKED = {
    "past": ["list past --all --with-embedding", "recall past --like m3 --limit 5"],
    "code": ["code callers code store.ts:load"],
    "chats": [
        "list chats --all",
        "search chats 'When does the ferry leave?' --mode keyword",
        "search chats live --mode keyword --valid-at 2023",
    ],
    "graph": [
        "get graph ada",
        *(
            f"query graph {shlex.quote(statement)}"
            for statement in (
                "SHOW CONSTRAINTS YIELD name, type, labelsOrTypes, properties",
                "SHOW INDEXES YIELD name, type, labelsOrTypes, properties",
                "MATCH (n {name: 'Ada'}) RETURN properties(n), n.seen < n.met, n.born.year",
                "MATCH ()-[r:RODE]->() RETURN r.ticket, r.fare ORDER BY r.ticket",
                "MATCH ()-[r:RODE {fare: 3}]->() RETURN count(r)",
                "CALL db.index.fulltext.queryNodes('notes', 'council') YIELD node RETURN node.name",
                (
                    "CALL db.index.fulltext.queryRelationships('remarks', 'rough') "
                    "YIELD relationship, score RETURN relationship.ticket, score"
                ),
                (
                    "CALL db.index.vector.queryNodes('styles', 2, [1, 1]) "
                    "YIELD node, score RETURN node.name, score"
                ),
                (
                    "CALL db.index.vector.queryRelationships('courses', 1, [0, 2]) "
                    "YIELD relationship RETURN relationship.ticket"
                ),
            )
        ),
    ],
}
READ += "".join(f"{line}\n" for lines in READ_PACKED.values() for line in lines)
READ_PACKS = "".join(
    f"{line} --pack packs/{space}.pack\n" for space, lines in READ_PACKED.items() for line in lines
)
# Backups have these too, and exports do not.
READ_BRANCHES = """
    get past m0 --as-of first
    get halves m0 --as-of whole
    list past@idea --all
    neighbors past@idea m6
    diff past past@idea
    query graph@draft "SHOW CONSTRAINTS YIELD name"
    query ledger@audit "MATCH ()-[r]->() RETURN r.amount ORDER BY r.amount"
    quota scoped --scope ann
    quota scoped --each-scope
    4 space drop ledger --yes
"""
USE_NODE = f"""
    search embedded ferry --vector-file inputs/ferry.json --explain
    history past m0
    tag list past
    branch list past
    sync devices synced
    sync status synced --local device

    add text inputs/more.jsonl
    search text 'Ada Marsh' --mode keyword

    1 merge past@idea --into past
    merge past@idea --into past --theirs
    list past --all
    neighbors past m6
    revert past --to first
    diff past:first past

    1 sync all synced {SYNC}
    sync resolve synced m2 --ours --local device
    sync all synced {SYNC}
    list synced --all
    list synced --all --local device
    neighbors synced d0

    space alter halves --partitions 4
    list halves --all
    get halves m0 --as-of whole

    code index inputs/grown {CODE}
    code impact code store.ts:load

    remember episodes 'episode 6' --id e6 --vector-file inputs/episode.json
    consolidate episodes
    neighbors episodes e6

    add chats --messages inputs/later/chat.jsonl
    add chats --messages inputs/numbered.jsonl
    count chats

    query graph "DROP INDEX born"
    sync all graph {SYNC}
    query graph "SHOW INDEXES YIELD name" --local device
    4 query graph "CREATE (:Person {{name: 'Ada'}})" --local device

    restore packs/graph.pack --space graph --as unpacked
    4 query unpacked "CREATE (:Person {{name: 'Ada'}})"
"""


def digests(engram: Engram, spaces: Iterable[str]) -> str:
    """One line for each partition of each space and branch."""
    lines = {}
    for space in spaces:
        verified = engram.ask(f"verify {space} --deep")
        for partition in (
            it for one in (verified, *verified["branches"]) for it in one["partitions"]
        ):
            lines[partition["partition"]] = (
                "partition {0} memories {memory_digest} edges {edge_digest} index {topology_digest}\n"
            ).format(partition["partition"], **partition["replicas"][0])
    return "".join(line for _, line in sorted(lines.items()))


def settled_digests(engram: Engram, spaces: Sequence[str]) -> str:
    for _ in attempts("the digests to settle"):
        settled = digests(engram, spaces)
        time.sleep(1)
        if digests(engram, spaces) == settled:
            break
    return settled


def write_node(engram: Engram, release: Path) -> None:
    provider = HTTPServer(("127.0.0.1", 0), Provider)
    threading.Thread(target=provider.serve_forever, daemon=True).start()
    (engram.directory / "toy.toml").write_text(
        f'[embedders.toy]\nurl = "http://127.0.0.1:{provider.server_port}/v1"\nmodel = "toy"\n'
    )
    with engram.node("node", "--config=toy.toml") as served:
        fill_large(served)
        served.run(BEFORE_SNAPSHOTS)
        for space in SPACES:
            served.ask(f"remember {space} --id secret")
            served.ask(f"forget {space} secret --purge")
    provider.shutdown()
    for space in SPACES:
        # In local mode, this waits for the purge.
        engram.ask(f"space describe {space} --local node")
    with engram.node("node") as served:
        served.run(AFTER_SNAPSHOTS)
        served.ask("backup create archives/backup " + " ".join(f"--space {it}" for it in ARCHIVED))
        for space in ARCHIVED:
            served.ask(f"export {space} --output-dir archives/{space}")
        (engram.directory / "packs").mkdir()
        for space in READ_PACKED:
            served.ask(f"pack {space} packs/{space}.pack")
    # The store writes tables from its log when it is opened.
    with engram.node("node") as served:
        (release / "digests").write_text(settled_digests(served, SPACES))
    keep(engram.directory, release, "node", "device", "archives", "packs")


# Keys and quotas have a node of their own, because a node that knows a key admits nobody without one.

WITH_TOKENS = ["--token-file=tokens", "--insecure"]
AS_TENANT = "--token-file tenant.token"
USE_TENANTS = f"""
    key list
    quota team/notes
    get team/notes first {AS_TENANT}
    4 get other first {AS_TENANT}
    4 get team/notes first --token-file revoked.token
    4 remember team/notes --id second --token-file reader.token
    remember team/notes --id second {AS_TENANT}
    4 remember team/notes --id third {AS_TENANT}
    quota team/notes --memories none
    key revoke reader
"""


def write_tenants(engram: Engram, release: Path) -> None:
    engram.save("admin.token", "token create --token-file tokens --name admin --role admin")
    with engram.node("node", *WITH_TOKENS) as served:
        served.run("space create team/notes --history forever\nspace create other --history off")
        served.save("tenant.token", "key create tenant --role write --space team/* --rate 500")
        for name in ("reader", "revoked"):
            served.save(f"{name}.token", f"key create {name} --role read --space team/notes")
        served.run(f"""
            key revoke revoked
            quota team/notes --memories 2 --bytes 1GiB
            remember team/notes 'tea at four' --id first {AS_TENANT}
        """)
    copy(engram.directory, release / "tenants")


# A following backup: a full copy, and the changes after it.

BEFORE_FOLLOWING = f"""
    space create past {VECTORS} --partitions 2
    import past {SAMPLE}
    space create ledger --keywords --history forever --partitions 3
    query ledger --file inputs/ledger.cypher
"""
FOLLOWED_CHANGES = (
    """
    update past m0 --content 'after the full copy'
    associate past m0 m9 --relation cites --property page=12
    query ledger "MATCH (a {no: 1}), (b {no: 2}) SET a.balance = 70, b.balance = 130"
    """,
    """
    forget past m1
    dissociate past m0 m9 --relation cites
    query ledger "MATCH (a {no: 2}), (b {no: 3}) SET a.balance = 0, b.balance = 230"
    query ledger "CREATE INDEX balances FOR (n:Account) ON n.balance"
    """,
)
# Several rounds of the follower.
FOLLOWING_SECONDS = 8


def read_followed(past: str, ledger: str) -> str:
    return f"""
        list {past} --all --with-embedding
        neighbors {past} m0
        query {ledger} "MATCH (a:Account) RETURN a.no, a.balance ORDER BY a.no"
        query {ledger} "SHOW INDEXES YIELD name"
    """


def write_followed(engram: Engram, release: Path) -> str:
    """Returns the session that restores the newest moment, and one between the two groups of changes."""
    with engram.node("following") as served:
        served.run(BEFORE_FOLLOWING)
        command = ["backup", "create", "followed", "--follow", f"--endpoint={served.endpoint}"]
        with subprocess.Popen(
            [engram.binary, *command],
            cwd=engram.directory,
            env=ENVIRONMENT,
            stdout=subprocess.PIPE,
            text=True,
        ) as follower:
            next(line for line in follower.stdout or () if "following" in line)
            moments = []
            for changes in FOLLOWED_CHANGES:
                served.run(changes)
                time.sleep(FOLLOWING_SECONDS)
                moments.append(time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime()))
                time.sleep(1)
            follower.terminate()
    keep(engram.directory, release, "followed")
    earlier = "".join(
        f"restore followed --space {it} --as earlier-{it} --as-of {moments[0]}\n"
        for it in ("past", "ledger")
    )
    return (
        "backup verify followed\nrestore followed"
        + read_followed("past", "ledger")
        + earlier
        + read_followed("earlier-past", "earlier-ledger")
    )


# Sessions: commands with the answers of the release, which later versions must repeat.


def stable(first: Json, second: Json) -> Json:
    """What two runs have in common."""
    if isinstance(first, dict) and isinstance(second, dict):
        common = (key for key in first if key in second)
        return {
            it: VARIES if VARYING_KEY.fullmatch(it) else stable(first[it], second[it])
            for it in common
        }
    if isinstance(first, list) and isinstance(second, list) and len(first) == len(second):
        return list(map(stable, first, second))
    return first if first == second else VARIES


def write_sessions(binary: Path, release: Path, followed: str) -> None:
    imports = "".join(f"import {it} --from archives/{it} --create\n" for it in ARCHIVED)
    sessions = {
        "node": (release, "node", READ + READ_BRANCHES + READ_PACKS + USE_NODE, []),
        "tenants": (release / "tenants", "node", USE_TENANTS, WITH_TOKENS),
        "backup": (release, "empty", "restore archives/backup" + READ + READ_BRANCHES, []),
        "exports": (release, "empty", imports + READ, []),
        "followed": (release, "empty", followed, []),
    }
    for name, (files, data, script, options) in sessions.items():
        runs = []
        for _ in range(2):
            with tempfile.TemporaryDirectory() as scratch:
                copy(files, Path(scratch))
                with Engram(binary, Path(scratch)).node(data, *options) as served:
                    runs.append(served.run(script))
        write_lines(release / "sessions" / f"{name}.jsonl", stable(*runs))


def main() -> None:
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    binary, target = (Path(argument).resolve() for argument in sys.argv[1:])
    if target.exists():
        sys.exit(f"{target} is already frozen; raise the version in Cargo.toml first")
    with tempfile.TemporaryDirectory() as scratch:
        release, work, tenants = (Path(scratch, name) for name in ("release", "work", "tenants"))
        tenants.mkdir()
        write_inputs(work / "inputs")
        keep(work, release, "inputs")
        write_sample(Engram(binary, work), release)
        write_node(Engram(binary, work), release)
        write_tenants(Engram(binary, tenants), release)
        write_sessions(binary, release, write_followed(Engram(binary, work), release))
        copy(release, target)
    print(f"Wrote {target}. Its RocksDB tables hold the host name {os.uname().nodename}.")


if __name__ == "__main__":
    main()
