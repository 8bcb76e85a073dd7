"""The reads of the three suites, with parameters that are drawn from the graph."""

import json
import random
import re
from collections import Counter, defaultdict
from dataclasses import dataclass
from datetime import timedelta
from pathlib import Path
from typing import Any

from live_graph.graph import Network, Statement, bound
from query import workloads
from query.tables import Table
from query.workloads import Rows

from .graph import day, milliseconds

# 15, 19 and 20 need graph projections.
BI = (*range(1, 15), 16, 17, 18)


@dataclass(frozen=True)
class Read:
    name: str
    statement: Statement
    is_ordered: bool = True
    # The positions of the columns whose lists have no defined order.
    unordered_lists: tuple[int, ...] = ()

    def canonical(self, rows: Rows) -> Rows:
        """Sorts what has no defined order, and rounds what depends on the order of a sum."""

        def cell(at: int, value: Any) -> Any:
            if at in self.unordered_lists:
                return sorted(value, key=json.dumps)
            return round(value, 6) if isinstance(value, float) else value

        rows = [[cell(at, value) for at, value in enumerate(row)] for row in rows]
        return rows if self.is_ordered else sorted(rows, key=json.dumps)


class Draw:
    """Takes each value from among the frequent ones, so that a read has work to do."""

    def __init__(self, tables: list[Table], network: Network, seed: int) -> None:
        self.chance, self.network = random.Random(seed), network
        self.rows = {it.path.stem: it.rows for it in tables}

    def frequent(self, values: list[str], among: int) -> list[str]:
        return self.chance.sample([it for it, _ in Counter(values).most_common(among)], 2)

    def names(self, nodes: str, edges: str, among: int) -> list[str]:
        names = {row[0]: row[1] for row in self.rows[nodes]}
        return self.frequent([names[row[1]] for row in self.rows[edges]], among)

    def busy_days(self) -> list[tuple[str, Any]]:
        """Two pairs of a tag and a day, on both of which some person wrote about the tag."""
        tags = {row[0]: row[1] for row in self.rows["tag"]}
        days = {row[0]: row[-1][:10] for row in self.rows["comment"]}
        authors = {row[0]: row[1] for row in self.rows["comment_hasCreator_person"]}
        writers = defaultdict(set)
        for comment, tag in self.rows["comment_hasTag_tag"]:
            writers[tags[tag], days[comment]].add(authors[comment])
        first, *others = sorted(writers, key=lambda it: -len(writers[it]))[:100]
        second = max(others, key=lambda it: len(writers[it] & writers[first]))
        return [(tag, day(*map(int, date.split("-")))) for tag, date in (first, second)]

    def parameters(self) -> dict[str, dict[str, Any]]:
        """By the name of a suite, and by that of a read which differs from its suite."""
        ids = self.network.ids
        person, other = self.chance.sample(ids[len(ids) // 20 : len(ids) // 4], 2)
        far = self.chance.choice([it for it in ids[len(ids) // 2 :][:100] if it != person])
        tag, _ = self.names("tag", "comment_hasTag_tag", 20)
        tag_class, _ = self.names("tagclass", "tag_hasType_tagclass", 3)
        country, abroad = self.names("place", "post_isLocatedIn_place", 6)
        name, _ = self.frequent([row[1] for row in self.rows["person"]], 5)
        message, _ = self.frequent([row[1] for row in self.rows["comment_replyOf_comment"]], 50)
        start = day(2012, self.chance.randint(1, 4), 1)
        end = start + timedelta(days=60)
        (tag_a, date_a), (tag_b, date_b) = self.busy_days()
        interactive = {
            "personId": person,
            "person1Id": other,
            "person2Id": far,
            "messageId": int(message),
            "countryXName": country,
            "countryYName": abroad,
            "countryName": country,
            "firstName": name,
            "tagName": tag,
            "tagClassName": tag_class,
            "month": start.month,
            "workFromYear": 2010,
            **dict.fromkeys(("startDate", "minDate"), milliseconds(start)),
            **dict.fromkeys(("endDate", "maxDate"), milliseconds(end)),
        }
        bi = {
            "datetime": end,
            "date": start,
            "startDate": start,
            "endDate": end,
            "delta": 4,
            "tag": tag,
            "tagClass": tag_class,
            "personId": person,
            "country": country,
            "country1": country,
            "country2": abroad,
            "minPathDistance": 3,
            "maxPathDistance": 4,
            "maxKnowsLimit": 4,
            "lengthThreshold": 100,
            "languages": ["ar", "tk"],
            "tagA": tag_a,
            "dateA": date_a,
            "tagB": tag_b,
            "dateB": date_b,
        }
        early = day(2010, 1, 1)
        return {
            "interactive": interactive,
            "complex-3": interactive | {"startDate": milliseconds(early)},
            "bi": bi,
            "bi-11": bi | {"startDate": early},
        }


def bi_text(path: Path) -> str:
    """Compares datetimes. A time that is only returned stays an integer, as the peers have it."""
    text = re.sub(r"/\*.*?\*/", "", path.read_text(encoding="utf-8"), flags=re.DOTALL)
    return re.sub(r"\.creationDate(?!,| AS)", ".creationTime", text)


def all_reads(data: Path, draw: Draw) -> list[Read]:
    values, reads = draw.parameters(), []
    for query in workloads.snb(data).queries:
        statement = bound(query.text, **values.get(query.name, values["interactive"]))
        case = query.cases[0]
        reads.append(Read(query.name, statement, case.ordered, tuple(case.unordered_lists)))
    for name in (f"bi-{number}" for number in BI):
        text = bi_text(data / f"cypher/bi/queries/{name}.cypher")
        reads.append(Read(name, bound(text, **values.get(name, values["bi"]))))
    counts = workloads.lsqb(data, "example").queries
    return reads + [Read(f"lsqb-{it.name[1:]}", Statement(it.text)) for it in counts]
