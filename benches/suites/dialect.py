"""Rewrites a read for a peer. Each run compares the rows, which checks the rewriting."""

import re
from dataclasses import dataclass, field
from datetime import datetime

from live_graph.graph import Statement, bound

from .graph import milliseconds

# A regular expression, in which a space matches any white space, and its replacement.
Rule = tuple[str, str]

DAY = 86_400_000
# The peers compare times as integers, which is their cheapest way.
INTEGER_TIMES: list[Rule] = [
    (r"\.creationTime(?!\))", ".creationDate"),
    (r"\$endDate\.(year|month)", r"$\1"),
    (r"duration\(\{days: (\d+)\}\)", rf"\1 * {DAY}"),
    (r"duration\(\{hours: (\$\w+)\}\)", r"\1 * 3600000"),
]


def rewritten(text: str, rule: Rule) -> str:
    return re.sub(rule[0].replace(" ", r"\s+"), rule[1], text, flags=re.DOTALL)


@dataclass(frozen=True)
class Dialect:
    # By the name of a read.
    rules: dict[str, list[Rule]]
    # These apply to every read, after its own.
    common: list[Rule]
    # The reads that we could not make the peer answer rightly, each with the reason.
    absent: dict[str, str] = field(default_factory=dict)

    def spelled(self, name: str, statement: Statement) -> Statement:
        text = re.sub(r"//[^\n]*", "", statement.text)
        for rule in self.rules.get(name, []):
            before, text = text, rewritten(text, rule)
            if text == before:
                raise ValueError(f"{name} has changed: nothing in it matches {rule[0]}")
        for rule in INTEGER_TIMES + self.common:
            text = rewritten(text, rule)
        values = {
            key: milliseconds(it) if isinstance(it, datetime) else it
            for key, it in statement.parameters.items()
        }
        if isinstance(end := statement.parameters.get("endDate"), datetime):
            values |= {"year": end.year, "month": end.month}
        return bound(text, **values)
