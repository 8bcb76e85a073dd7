"""The reads in Ladybug's dialect."""

from pathlib import Path

from query.typed_tables import TYPES, Loader

from .dialect import DAY, Dialect, Rule

COMMON: list[Rule] = [
    (r"toInteger\(([\w.]+)\)", r"\1"),
    # Comparisons do not chain.
    (r"(\$\w+ [<>]=?) ([\w.]+) ([<>]=? \$\w+)", r"\1 \2 AND \2 \3"),
    # Without a label, a node may be in any table.
    (r"\(friend\)(?=\s*(WHERE|RETURN|,|-\[:IS_LOC))", "(friend:Person)"),
    (r"toFloat\((\w+)\)", r"CAST(\1, 'DOUBLE')"),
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
    "bi-1": [
        (r"(\w+\.creationTime)\.year", r"date_part('year', \1)"),
        (r"message:Comment", "label(message) = 'Comment'"),
        (r"sum\(message.length\) / toFloat\(count\(message\)\)", "avg(message.length)"),
    ],
    "bi-4": [
        (
            r"ORDER BY numberOf.*?LIMIT",
            r"WITH forum, max(numberOfMembers) AS n ORDER BY n DESC, forum.id LIMIT",
        ),
        (
            r"WITH collect\(topForum\).*\}(.*)sum\(messageCount\)(.*)person\.id",
            r"""OPTIONAL MATCH (forum)-[:CONTAINER_OF]->(:Post)<-[:REPLY_OF*0..]-(m:Message)
                -[:HAS_CREATOR]->(author:Person)
            WITH collect(DISTINCT forum.id) AS forums, collect(author.id) AS authors
            MATCH (top:Forum)-[:HAS_MEMBER]->(person:Person) WHERE top.id IN forums
            WITH DISTINCT person, authors
            \1size(list_filter(authors, it -> it = person.id))\2personId""",
        ),
    ],
    "bi-6": [(r"\blike\b", "liking")],
    "bi-8": [
        (
            r"MATCH (\(tag:.*?\)).*?WHERE (.*?) WITH tag, inter.*(LIMIT.*)",
            r"""MATCH \1, (person:Person)
            OPTIONAL MATCH (tag)<-[i:HAS_INTEREST]-(person)
            WITH tag, person, count(i) AS interests
            OPTIONAL MATCH (tag)<-[:HAS_TAG]-(message:Message)-[:HAS_CREATOR]->(person) WHERE \2
            WITH tag, person, interests, count(message.id) AS messages
            WITH tag, person, 100 * interests + messages AS score WHERE score > 0
            OPTIONAL MATCH (person)-[:KNOWS]-(friend:Person)
            OPTIONAL MATCH (tag)<-[i:HAS_INTEREST]-(friend)
            WITH tag, person, score, friend, count(i) AS interests
            OPTIONAL MATCH (tag)<-[:HAS_TAG]-(message:Message)-[:HAS_CREATOR]->(friend) WHERE \2
            WITH person, score, friend, interests, count(message.id) AS messages
            WITH person, score, sum(100 * interests + messages) AS friendsScore
            RETURN person.id, score, friendsScore ORDER BY score + friendsScore DESC, person.id \3""",
        )
    ],
    "bi-10": [
        (
            r"MATCH (\(startPerson.*?\)).*?UNWIND \w+ AS (\w+)",
            r"""MATCH \1-[route:KNOWS* SHORTEST 1..4]-(\2:Person)
            WITH \2, length(route) AS distance WHERE distance >= $minPathDistance""",
        )
    ],
    "bi-13": [
        (r"(\w+\.creationTime)\.(year|month)", r"date_part('\2', \1)"),
        (
            r"collect\(zombie\)(.*?)UNWIND zombies AS zombie",
            r"collect(zombie.id)\1MATCH (zombie:Person) WHERE zombie.id IN zombies",
        ),
        (r"likerZombie IN", "likerZombie.id IN"),
    ],
    "bi-14": [
        (
            r"DISTINCT (person1, person2, city1), score \+ \(CASE WHEN (\w) IS NULL (.*?)\) AS",
            r"\1, score, count(\2.id) AS found WITH \1, score + (CASE WHEN found = 0 \3) AS",
        ),
        # `collect` does not keep the order of a sort.
        (
            r"ORDER BY city1.*",
            """WITH city1, max(score) AS best,
                collect({a: person1.id, b: person2.id, s: score}) AS pairs
            UNWIND pairs AS p WITH city1, best, p.a AS a, p.b AS b, p.s AS s WHERE s = best
            WITH city1, best, min(a) AS first, collect({a: a, b: b}) AS ties
            UNWIND ties AS t WITH city1, best, first, t.a AS a, t.b AS b WHERE a = first
            RETURN first, min(b) AS second, city1.name, best
            ORDER BY best DESC, first, second LIMIT 100""",
        ),
    ],
    "bi-16": [
        (
            r"UNWIND.*?(MATCH.*?)RETURN person1, cm.*(ORDER BY.*)",
            r"""\1 WITH person1, cm AS messageCountA <second>\1
            RETURN person1.id, messageCountA, cm AS messageCountB \2""",
        ),
        (r"(<second>.*?WITH person1,)", r"\1 messageCountA,"),
        (r"paramTagX(?=.*<second>)", "$tagA"),
        (r"paramDateX(?=.*<second>)", "$dateA"),
        (r"paramTagX", "$tagB"),
        (r"paramDateX", "$dateB"),
        (r"<second>", ""),
        (
            r"date\((\w+)\.creationTime\) = date\((\$\w+)\)",
            rf"\2 <= \1.creationDate AND \1.creationDate < \2 + {DAY}",
        ),
    ],
    # A relationship may repeat in a pattern.
    "bi-17": [
        (r"<-\[:HAS_MEMBER\]->", "-[:HAS_MEMBER]->"),
        (r"WHERE", "WHERE person2 <> person3 AND"),
    ],
}

DIALECT = Dialect(RULES, COMMON)


def loader(file: Path) -> Loader:
    return Loader(file, TYPES | {"DATETIME": "TIMESTAMP"})
