"""The reads in FalkorDB's dialect."""

from .dialect import DAY, Dialect, Rule

CHAIN = ("Country", "City", "Person", "Forum", "Post", "Comment", "Tag", "TagClass")
RULES: dict[str, list[Rule]] = {
    "complex-7": [(r"not\((\(liker\).*?\(person\))\)", r"size([\1 | 1]) = 0")],
    "bi-16": [
        (r"date\((\w+)\.creationTime\) = date\((\w+)\)", rf"\2 <= \1.creationDate < \2 + {DAY}")
    ],
    # It counts a pattern of unnamed parts once for each pair of its ends.
    "lsqb-1": [
        *((rf"\(:{it}\)", f"({it}:{it})") for it in CHAIN),
        (r"RETURN", f"WITH {', '.join(CHAIN)} RETURN"),
    ],
}

ABSENT = {
    **dict.fromkeys(("complex-1", "complex-13", "bi-10"), "no shortest path is undirected"),
    **dict.fromkeys(("complex-10", "bi-1", "bi-13"), "it cannot turn milliseconds into a date"),
    "complex-14": "it cannot filter in a nested comprehension",
    "bi-4": "its counts differ from those of the others",
}
DIALECT = Dialect(RULES, [], ABSENT)
