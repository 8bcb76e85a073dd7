"""A generated graph of symbols, files, authors and tickets, with its own reads and writes."""

import itertools
import random
from collections import Counter
from collections.abc import Iterable, Iterator
from pathlib import Path

from query import tables
from query.workloads import Workload

from .graph import Graph, Network, Write, all_bound
from .writes import EDGE_SUMS, HUB_SUMS, PAIRS

SEED = 74
WORDS = (
    *("parse", "load", "store", "flush", "merge", "split", "open", "close"),
    *("read", "write", "scan", "plan", "send", "retry", "check"),
)
KIND_WEIGHTS = {"fn": 9, "method": 9, "struct": 3, "const": 2, "trait": 1}
HEADERS = {
    "Symbol": "id:ID(Symbol)|name:STRING|kind:STRING|lines:LONG|doc:STRING",
    "Source": "id:ID(Source)|path:STRING|lang:STRING|bytes:LONG|digest:STRING",
    "Author": "id:ID(Author)|login:STRING|team:STRING",
    "Ticket": "id:ID(Ticket)|state:STRING|reporter:LONG|frame:STRING|opened:LONG",
    "Symbol_calls_Symbol": ":START_ID(Symbol)|:END_ID(Symbol)|hits:LONG|via:STRING",
    "Source_defines_Symbol": ":START_ID(Source)|:END_ID(Symbol)|line:LONG",
    "Author_edited_Source": ":START_ID(Author)|:END_ID(Source)|commits:LONG",
    "Ticket_mentions_Symbol": ":START_ID(Ticket)|:END_ID(Symbol)|votes:LONG",
}

INDEXES = [
    *((label, "id") for label in ("Symbol", "Source", "Author", "Ticket")),
    ("Symbol", "name"),
    ("Source", "digest"),
    ("Ticket", "opened"),
]
READS = {
    "definition": """MATCH (f:Source)-[d:DEFINES]->(s:Symbol {name:$name})
        RETURN f.path, d.line, s.kind""",
    "prefix": """MATCH (s:Symbol) WHERE s.name STARTS WITH 'parse_load' RETURN s.name
        ORDER BY s.name LIMIT 20""",
    "id-list": "MATCH (s:Symbol) WHERE s.id IN $ids RETURN s.name, s.lines",
    "undocumented": """MATCH (s:Symbol) WHERE s.doc IS NULL AND s.lines > 40
        RETURN s.kind, count(*), sum(s.lines)""",
    "join-integer": "MATCH (t:Ticket),(a:Author) WHERE t.reporter = a.id RETURN a.team, count(*)",
    "join-string": """MATCH (t:Ticket),(s:Symbol) WHERE t.frame = s.name AND t.state = 'open'
        RETURN s.kind, count(*), max(s.lines)""",
    "join-self": """MATCH (a:Source),(b:Source) WHERE a.digest = b.digest AND a.id < b.id
        RETURN count(*)""",
    "join-large": "MATCH (s:Symbol),(f:Source) WHERE s.lines = f.id RETURN count(*)",
    "hub-callers-by-file": """MATCH (:Symbol {id:$hub})<-[:CALLS]-(c:Symbol)<-[:DEFINES]-(f:Source)
        RETURN f.path AS p, count(c.id) AS n ORDER BY n DESC, p LIMIT 10""",
    "impact": """MATCH (:Symbol {id:$middle})<-[:CALLS*1..3]-(c:Symbol) WHERE c.id <> $middle
        RETURN count(DISTINCT c.id)""",
    "hot-calls": """MATCH (a:Symbol)-[r:CALLS]->(b:Symbol)
        WHERE r.via = 'virtual' AND r.hits > 490 RETURN a.id, b.id, r.hits
        ORDER BY r.hits DESC, a.id, b.id LIMIT 20""",
    "large-files": """MATCH (f:Source)-[:DEFINES]->(s:Symbol) WITH f, sum(s.lines) AS n
        WHERE n > 500 RETURN f.lang, count(*), max(n)""",
    "experts": """MATCH
        (t:Ticket)-[:MENTIONS]->(s:Symbol)<-[:DEFINES]-(f:Source)<-[e:EDITED]-(a:Author)
        WHERE t.opened > 980000 RETURN a.login AS l, sum(e.commits) AS n
        ORDER BY n DESC, l LIMIT 5""",
    "co-editors": """MATCH (a:Author {id:$author})-[:EDITED]->(f:Source)<-[:EDITED]-(b:Author)
        WHERE b.id <> a.id RETURN b.team, count(DISTINCT f.id)""",
    "unused-traits": """MATCH (s:Symbol) WHERE s.kind = 'trait'
        OPTIONAL MATCH (s)<-[:CALLS]-(c:Symbol) WITH s, count(c.id) AS n WHERE n = 0
        RETURN count(*)""",
    "size-bands": """MATCH (s:Symbol)
        RETURN CASE WHEN s.lines < 10 THEN 'small' WHEN s.lines < 100 THEN 'medium' ELSE 'large' END
        AS band, count(*)""",
}
TICKETS = "MATCH (t:Ticket) RETURN t.state, count(*), sum(t.opened % 9973)"
WRITES = {
    "ticket-with-edge": Write(
        """MATCH (s:Symbol {id:$hub})
        CREATE (:Ticket {id:$fresh, state:'open', opened:$value})-[:MENTIONS {votes:1}]->(s)""",
        TICKETS,
    ),
    "upsert-1000-nodes": Write(
        """UNWIND $pairs AS p MERGE (t:Ticket {id:p.source})
        ON CREATE SET t.state = 'new', t.opened = 0 ON MATCH SET t.reporter = 1""",
        TICKETS,
    ),
    "set-filtered-nodes": Write(
        "MATCH (f:Source) WHERE f.lang = 'py' SET f.bytes = f.bytes + 1",
        "MATCH (f:Source) RETURN sum(f.bytes)",
    ),
    "set-hub-edges": Write(
        "MATCH (:Symbol {id:$hub})<-[r:CALLS]-(:Symbol) SET r.hits = r.hits + 1",
        HUB_SUMS,
    ),
    "set-filtered-edges": Write(
        """MATCH (a:Author)-[e:EDITED]->(:Source) WHERE a.team = 'scan'
        SET e.commits = e.commits + 1""",
        "MATCH ()-[e:EDITED]->() RETURN sum(e.commits)",
    ),
    "create-1000-edges": Write(
        PAIRS + "CREATE (a)-[:CALLS {hits:-1, via:'direct'}]->(b)",
        EDGE_SUMS,
    ),
    "detach-files-symbols": Write(
        """MATCH (f:Source)-[:DEFINES]->(s:Symbol)
        WHERE f.id >= $value * 10 AND f.id < $value * 10 + 10 AND s.id <> $hub DETACH DELETE s""",
        EDGE_SUMS,
    ),
    "detach-hub": Write("MATCH (n:Symbol {id:$victim}) DETACH DELETE n", EDGE_SUMS),
}


def pairs(sources: list[int], targets: list[int]) -> list[tuple[int, int]]:
    """Leaves out loops and parallel edges, which the engines count differently."""
    return [it for it in dict.fromkeys(zip(sources, targets, strict=True)) if it[0] != it[1]]


def rows(size: int) -> Iterator[tuple[str, Iterable[object]]]:
    """Yields each row with the name of its file."""
    chance, ranked = random.Random(SEED), dict[int, list[int]]()
    symbols, files, tickets, authors = size * 4 // 5, size // 12, size // 10, size // 60
    choice, below = chance.choice, chance.randrange

    def skewed(ids: int, exponent: float, count: int) -> list[int]:
        if ids not in ranked:
            ranked[ids] = chance.sample(range(ids), ids)
        weights = itertools.accumulate((rank + 1) ** -exponent for rank in range(ids))
        return chance.choices(ranked[ids], cum_weights=list(weights), k=count)

    names = [f"{choice(WORDS)}_{choice(WORDS)}_{id}" for id in range(symbols)]
    for id, name in enumerate(names):
        kind = chance.choices(list(KIND_WEIGHTS), list(KIND_WEIGHTS.values()))[0]
        lines = int(chance.lognormvariate(3, 1))
        doc = "" if chance.random() < 0.3 else " ".join(chance.choices(WORDS, k=9))
        yield "Symbol", (id, name, kind, lines, doc)
    for id in range(files):
        path, language = f"src/{choice(WORDS)}/f{id}", choice(["rs", "py", "ts", "go"])
        yield "Source", (id, path, language, below(90_000), f"h{below(files * 8):x}")
    for id in range(authors):
        yield "Author", (id, f"user{id}", choice(WORDS))
    for id, reporter in enumerate(skewed(authors, 0.8, tickets)):
        state = choice(["open", "done", "done"])
        yield "Ticket", (id, state, reporter, choice(names), below(1_000_000))
    for ends in pairs(skewed(symbols, 0.35, symbols * 4), skewed(symbols, 0.85, symbols * 4)):
        hits, via = below(500), choice(["direct", "direct", "virtual", "macro"])
        yield "Symbol_calls_Symbol", (*ends, hits, via)
    for id, file in enumerate(skewed(files, 0.5, symbols)):
        yield "Source_defines_Symbol", (file, id, below(3000))
    for ends in pairs(skewed(authors, 0.9, files * 5), skewed(files, 0.5, files * 5)):
        yield "Author_edited_Source", (*ends, chance.randrange(1, 40))
    for ends in pairs(skewed(tickets, 0.2, tickets * 3), skewed(symbols, 0.7, tickets * 3)):
        yield "Ticket_mentions_Symbol", (*ends, below(10))


def build(size: int, directory: Path) -> Graph:
    for name, group in itertools.groupby(rows(size), key=lambda it: it[0]):
        cells = ([str(it) for it in row] for _, row in group)
        tables.write(directory / f"{name}.csv", [HEADERS[name].split("|"), *cells])
    workload = Workload(f"code-{size}", directory, None, [])
    named = {it.name: it for it in tables.read(workload)}
    network = Network(named["Symbol"], named["CALLS"], "lines", "hits")
    edits = Counter(int(row[0]) for row in named["EDITED"].rows)
    reads = all_bound(
        READS,
        hub=network.hub,
        middle=network.ids[200],
        name=named["Symbol"].rows[network.ordinary][1],
        ids=network.ids[100:400:6],
        author=edits.most_common(1)[0][0],
    )
    return Graph(workload, network, INDEXES, reads, WRITES)
