"""The reads in NeuG's dialect, which is close to Ladybug's."""

from pathlib import Path

from query.typed_tables import TYPES, Loader

from . import for_ladybug
from .dialect import Dialect, Rule

COMMON: list[Rule] = [
    (r"coalesce\(([\w.]+),\s*([\w.]+)\)", r"CASE WHEN \1 IS NULL OR \1 = '' THEN \2 ELSE \1 END"),
    *for_ladybug.COMMON,
]

LADYBUG = for_ladybug.RULES
RULES: dict[str, list[Rule]] = LADYBUG | {
    "complex-10": [
        (r"datetime\(\{epochMillis: .*?\}\)", "friend.birthTime"),
        *LADYBUG["complex-10"][1:],
    ],
    "complex-12": [
        (
            r"MATCH \(tag:Tag\).*?(MATCH.*?)WHERE tag.id in tags",
            r"""\1-[:HAS_TYPE]->(:TagClass)-[:IS_SUBCLASS_OF*0..8]->(:TagClass {name: $tagClassName})""",
        )
    ],
    "complex-14": [
        (
            r"path = allShortestPaths\((.*?)\[:KNOWS\*0\.\.(.*?\))\).*",
            r"""\1[route:KNOWS* ALL SHORTEST 1..\2
            UNWIND rels(route) AS step
            WITH route, START_NODE(step) AS x, END_NODE(step) AS y
            OPTIONAL MATCH (x:Person)<-[:HAS_CREATOR]-(m:Message)-[:REPLY_OF]-(n:Message)
                -[:HAS_CREATOR]->(y:Person)
            WITH route,
                sum(CASE WHEN m IS NULL THEN 0 WHEN label(m) = label(n) THEN 1 ELSE 2 END) AS halves
            UNWIND nodes(route) AS node
            WITH route, halves, collect(node.id) AS ids RETURN ids, halves * 0.5""",
        )
    ],
    # An empty cell is loaded as an empty text.
    "bi-1": [*LADYBUG["bi-1"], (r"IS NOT NULL", "<> ''")],
    "bi-2": [(r"abs\((\w+) - (\w+)\)", r"CASE WHEN \1 > \2 THEN \1 - \2 ELSE \2 - \1 END")],
    "bi-12": [(r"IS NOT NULL", "<> ''")],
    # It would join the three persons of a country before it looks at their friendships.
    "lsqb-3": [
        (
            r"MATCH \(country:Country\) MATCH (.*?)->\(country\)(.*)MATCH \(person1\)-.*?RETURN",
            r"""MATCH \1->(country:Country), (person1)-[:KNOWS]-(person2:Person)
                -[:IS_LOCATED_IN]->(:City)-[:IS_PART_OF]->(country)
            WITH person1, person2, country
            MATCH (person2)-[:KNOWS]-(person3:Person)-[:KNOWS]-(person1)
            WITH person3, country
            MATCH (person3)-[:IS_LOCATED_IN]->(:City)-[:IS_PART_OF]->(country)
            RETURN""",
        )
    ],
}

ABSENT = {
    **dict.fromkeys(("complex-1", "complex-7"), "an internal error"),
    **dict.fromkeys(("bi-4", "bi-13"), "`IN` takes no collected list"),
    "bi-14": "it cannot index a collected list",
}
DIALECT = Dialect(RULES, COMMON, ABSENT)


def loader(file: Path) -> Loader:
    # STRING cuts long texts.
    types = TYPES | {"STRING": "VARCHAR(2048)", "DATETIME": "TIMESTAMP"}
    return Loader(file, types, "header=false, delim='|', quoting=false")
