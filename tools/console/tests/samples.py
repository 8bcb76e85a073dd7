"""Spaces for the tests and the screenshots."""

import json
from pathlib import Path

from browser import call

WORDNET = Path(__file__).parents[2] / "demo" / "assets" / "wordnet"
NOTES = {
    "budget": "The harbour budget was approved in May",
    "committee": "The works committee meets on Tuesdays",
    "crane": "A new crane needs a budget of its own",
    "tea": "tea at four",
}


def create_notes(node):
    call(node, "Spaces/CreateSpace", name="notes", keywords=True, partitions=2, replicas=1)
    memories = [
        {"id": id, "content": content, "labels": ["drink" if id == "tea" else "works"]}
        for id, content in NOTES.items()
    ]
    memories[0]["properties"] = {"owner": 1300000000000000001, "source": {"app": "chat"}}
    edges = [
        {"from": "budget", "to": "committee", "relation": "approved_by", "weight": 0.9},
        {"from": "committee", "to": "tea", "relation": "serves", "weight": 0.5},
    ]
    call(node, "Memories/Import", space="notes", memories=memories, edges=edges)
    call(node, "History/CreateTag", revision="notes", name="v1")
    call(node, "Edits/Update", space="notes", id="tea", content="tea at five")
    call(node, "History/CreateBranch", revision="notes", name="idea")
    branch = "notes@idea"
    call(node, "Edits/Update", space=branch, id="tea", content="tea at six")
    call(node, "Memories/Forget", space=branch, id="crane")
    scones = {"id": "scones", "content": "scones with jam"}
    edges = [{"to": "tea", "relation": "with"}]
    call(node, "Memories/Remember", space=branch, memory=scones, edges=edges)


def create_team(node):
    call(node, "Spaces/CreateSpace", name="team", keywords=True, replicas=1)
    text = """
        CREATE (ann:Person {_id: 'ann', name: 'Ann', age: 41}), (bob:Person {_id: 'bob', name: 'Bob'}),
               (file:File {_id: 'main', name: 'main.py'}), (ann)-[:WROTE]->(file),
               (bob)-[:REVIEWED]->(file), (bob)-[:REVIEWED]->(file)
    """
    call(node, "Cypher/Query", space="team", text=text)


def create_wordnet(node):
    """The demo's 4,000 word senses, without embeddings."""
    call(node, "Spaces/CreateSpace", name="wordnet", keywords=True, partitions=2, replicas=1)
    for kind in ("memories", "edges"):
        rows = [json.loads(it) for it in (WORDNET / f"{kind}.jsonl").read_text().splitlines()]
        for start in range(0, len(rows), 1000):
            call(node, "Memories/Import", space="wordnet", **{kind: rows[start : start + 1000]})
