"""Rewrites the workloads' queries into Ladybug's dialect. Each run checks the answers."""

import re

from .workloads import Query

# A regular expression, in which a space matches any white space, and its replacement.
Rule = tuple[str, str]

COMMON: list[Rule] = [
    (r"//[^\n]*", ""),
    (r"toInteger\(([\w.]+)\)", r"\1"),
    # Comparisons do not chain.
    (r"(\$\w+ [<>]=?) ([\w.]+) ([<>]=? \$\w+)", r"\1 \2 AND \2 \3"),
    # Without a label, a node may be in any table.
    (r"\(friend\)(?=\s*(WHERE|RETURN|,|-\[:IS_LOC))", "(friend:Person)"),
    # Several labels mean any of them.
    (r":Message", ":Post:Comment"),
]

# There is no `shortestPath`, `reduce` or pattern comprehension, and a node that was in a list or a
# map cannot start a pattern.
RULES: dict[str, list[Rule]] = {
    "complex-1": [
        (
            r"MATCH (\(p:.*?\)), (\(.*?\)).*?shortestPath\(.*?\)\)",
            r"MATCH path = \1-[:KNOWS* SHORTEST 1..3]-\2 WHERE p <> friend",
        ),
        # A list holds values of one type.
        (r"\[(\w+\.name), ([\w.]+), (\w+\.name)\]", r"{name: \1, since: \2, place: \3}"),
    ],
    "complex-3": [
        (r"city(?=\) AS| IN)", "city.id"),
        (r"country IN \[(\w+), (\w+)\]", r"(country = \1 OR country = \2)"),
        (r"->\(city\)", "->(city:City)"),
        (r"->\(country\)", "->(country:Country)"),
        (r"-\(message\)", "-(message:Message)"),
    ],
    "complex-4": [(r"->\(tag\)", "->(tag:Tag)")],
    "complex-5": [
        (r"WITH forum, collect.*?(OPTIONAL.*?) WHERE.*?IN friends", r"\1"),
        (r"-\(post\)", "-(post:Post)"),
    ],
    "complex-6": [(r"WITH (\w+), collect\(.*?UNWIND \w+", r"WITH DISTINCT \1, friend")],
    "complex-7": [
        (
            r"(<-\[:HAS_CREATOR.*?\(liker):Person\).*?AS latestLike, person",
            r"""\1:Person) WITH liker, person, max(like.creationDate) AS likeTime
            MATCH (person)\1) WHERE like.creationDate = likeTime
            WITH liker, person, likeTime, min(message.id) AS firstId
            MATCH (person)<-[:HAS_CREATOR]-(msg:Message) WHERE msg.id = firstId""",
        ),
        (r"latestLike\.", ""),
        (r"toInteger\(floor\(toFloat(\(.*?\)).*? AS", r"\1 / 60000 AS"),
    ],
    "complex-9": [(r"collect\(.*?UNWIND \w+ as", "DISTINCT")],
    "complex-10": [
        (r"datetime\(\{epochMillis: (.*?)\}\)", r"epoch_ms(\1)"),
        (r"birthday\.(month|day)", r"date_part('\1', birthday)"),
        (
            r"collect\(post\).*?WHERE \(p\)(.*?)\]\) AS",
            r"""person, count(post) AS postCount
            OPTIONAL MATCH (friend)<-[:HAS_CREATOR]-(p:Post)\1
            WITH friend, city, postCount, count(DISTINCT p.id) AS""",
        ),
    ],
    # One step to the class first is much faster than a recursion from each tag.
    "complex-12": [(r"\|(\w+\*0\.\.)", r"]->(:TagClass)-[:\1")],
    "complex-13": [
        (
            r"MATCH (\(.*?\)), (\(.*?\)),.*",
            r"MATCH \1-[route:KNOWS* SHORTEST]-\2 RETURN length(route)",
        )
    ],
    "complex-14": [
        (
            r"allShortestPaths\((.*?)\*0\.\.(.*?\))\).*",
            r"""\1* ALL SHORTEST\2
            WITH properties(nodes(path), 'id') AS ids
            UNWIND range(1, size(ids) - 1) AS step
            UNWIND [0, 1] AS back
            WITH ids, ids[step + back] AS replier, ids[step + 1 - back] AS author
            OPTIONAL MATCH (x:Person)<-[:HAS_CREATOR]-(:Comment)-[:REPLY_OF]->(m:Message),
                (m)-[:HAS_CREATOR]->(y:Person)
            WHERE x.id = replier AND y.id = author
            RETURN ids,
                sum(CASE WHEN m.id IS NULL THEN 0.0 WHEN label(m) = 'Post' THEN 1.0 ELSE 0.5 END) AS w
            ORDER BY w DESC""",
        )
    ],
    "short-2": [(r"-\(message\)", "-(message:Message)"), (r"->\(person\)", "->(person:Person)")],
    # Only a pattern with one label uses the primary key.
    "short-4": [
        (
            r"(MATCH.*?)Message(.*)(coalesce.*?\))(.*)",
            r"\1Post\2\3\4 UNION ALL \1Comment\2m.content\4",
        )
    ],
}


def rewritten(text: str, rule: Rule) -> str:
    return re.sub(rule[0].replace(" ", r"\s+"), rule[1], text, flags=re.DOTALL)


def adapted(query: Query) -> str:
    text = query.text
    for rule in RULES.get(query.name, []):
        before, text = text, rewritten(text, rule)
        if text == before:
            raise ValueError(f"{query.name} has changed: nothing in it matches {rule[0]}")
    for rule in COMMON:
        text = rewritten(text, rule)
    return text
