"""Evidence recall in conversations, and what a threshold of relevance leaves out."""

import json
from collections import defaultdict
from collections.abc import Iterator
from statistics import fmean
from typing import Any

from corpora import data_directory, read
from node import Node
from runner.report import print_header, print_row

SETS = ("beam", "realmem")
TITLES = {"beam": "BEAM (sample)", "realmem": "RealMem (sample)"}
THRESHOLD = 0.25
FOREIGN_QUESTIONS = 100

Record = dict[str, Any]


def lines(name: str, part: str) -> list[Record]:
    with (data_directory() / "conversations" / name / f"{part}.jsonl").open() as file:
        return [json.loads(line) for line in file]


def questions(name: str) -> list[Record]:
    return lines(name, "queries") if name in SETS else read(name, "queries")


def long_conversation(size: int) -> list[Record]:
    """The turns of all conversations as one, repeated up to the size."""
    turns = [turn for name in SETS for turn in lines(name, "turns")]

    def copy(at: int) -> Record:
        turn = turns[at % len(turns)]
        session = f"{at // len(turns)}/{turn['session']}"
        return turn | {"id": str(at), "session": session, "text": f"{at} {turn['text']}"}

    return [copy(at) for at in range(size)]


def load(node: Node, name: str) -> list[str]:
    """Each conversation gets a scope. Its turns are numbered, so that a filter can end it early."""
    conversations = defaultdict(list)
    for number, turn in enumerate(lines(name, "turns")):
        conversations[turn["conversation"]].append(turn | {"number": number})
    for scope, turns in conversations.items():
        node.add_messages(name, turns, f"--scope={scope}")
    return list(conversations)


def answers(node: Node, name: str, mode: str) -> Iterator[tuple[Record, list[Record]]]:
    numbers = {turn["id"]: number for number, turn in enumerate(lines(name, "turns"))}
    for query in questions(name):
        request = {"scope": query["conversation"], "mode": mode}
        if "before" in query:
            request["filter"] = f"property.number < {numbers[query['before']]}"
            request["options"] = {"now": query["time"]}
        yield query, node.retrieve(name, query["text"], request)


def recall(answered: list[tuple[Record, list[Record]]]) -> str:
    def share(query: Record, hits: list[Record]) -> float:
        gold = set(query["gold"])
        return 100 * len(gold.intersection(hit["id"] for hit in hits)) / len(gold)

    means = (fmean(share(query, hits[:rank]) for query, hits in answered) for rank in (5, 10))
    return " / ".join(f"{mean:.1f}" for mean in means)


def report_recall(node: Node) -> None:
    modes = ("`fused`", "`graph`", "`graph`, held-out half")
    print_header("Conversations", "Set", *modes, "The same, several turns of evidence")
    for name in SETS:
        # The weights were fitted on the first, third, fifth... conversation.
        held_out = load(node, name)[1::2]
        fused, graph = (list(answers(node, name, mode)) for mode in ("fused", "graph"))
        others = [it for it in graph if it[0]["conversation"] in held_out]
        several = [it for it in others if len(it[0]["gold"]) > 1]
        print_row(TITLES[name], *map(recall, (fused, graph, others, several)))


def report_relevance(node: Node, spaces: list[str], sources: list[str]) -> None:
    print_header(
        "Nothing found", "space", "evidence lost, %", *(f"{it}: nothing found, %" for it in sources)
    )
    for space in spaces:
        if space in SETS:
            own = list(answers(node, space, "graph"))
        else:
            own = [(it, node.retrieve(space, it["text"], {})) for it in questions(space)]
        found = [hit for query, hits in own for hit in hits if hit["id"] in query["gold"]]
        scopes = sorted({query["conversation"] for query, _ in own if "conversation" in query})
        cells = [f"{100 * fmean(hit['relevance'] < THRESHOLD for hit in found):.1f}"]
        for source in sources:
            is_empty = []
            for number, query in enumerate(
                questions(source)[:FOREIGN_QUESTIONS] * (source != space)
            ):
                request: Record = {"options": {"min_relevance": THRESHOLD}}
                request |= {"scope": scopes[number % len(scopes)]} if scopes else {}
                is_empty.append(not node.retrieve(space, query["text"], request))
            cells.append(f"{100 * fmean(is_empty):.0f}" if is_empty else "")
        print_row(space, *cells)
