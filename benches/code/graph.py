"""Engram's answers about a directory, from the example resolved_calls."""

import json
import subprocess
from collections import defaultdict
from dataclasses import dataclass
from pathlib import Path

SKIPPED_DIRECTORIES = [".git", "node_modules", "dist", "target", "__pycache__"]
# As in `engram code callers`.
OVERRIDE_LEVELS = 4

# A path, a line from 1, and a column in bytes.
Site = tuple[str, int, int]
# A path, a line from 1, and the name that is defined there.
Place = tuple[str, int, str]


@dataclass
class Symbol:
    id: str
    name: str
    kind: str
    lines: range
    span: range


class Graph:
    def __init__(self, program: Path, root: Path) -> None:
        self.root = root
        self.symbols: dict[str, list[Symbol]] = {}
        self.calls: dict[str, list[Site]] = defaultdict(list)
        self.bases: dict[str, set[str]] = defaultdict(set)
        self.sources: dict[Site, str] = {}
        self.referenced: set[str] = set()
        self.unresolved_names: set[str] = set()
        self.reasons: dict[Place, str] = {}
        self.partial_files = 0
        self.lines: dict[str, list[bytes]] = {}
        command = [str(program), str(root), *SKIPPED_DIRECTORIES]
        for line in subprocess.run(command, check=True, stdout=subprocess.PIPE).stdout.splitlines():
            self.add_file(line)

    def add_file(self, line: bytes) -> None:
        file = json.loads(line)
        path = file["path"]
        self.partial_files += file["partial"]
        self.symbols[path] = [
            Symbol(
                f"{path}:{it['qualified']}",
                it["name"],
                it["kind"],
                range(it["start_line"], it["end_line"] + 1),
                range(it["bytes"]["start"], it["bytes"]["end"]),
            )
            for it in file["symbols"]
        ]
        for it in file["references"]:
            source = f"{path}:{it['from']}" if it["from"] else path
            target = f"{it['to']['path']}:{it['to']['symbol']}"
            if it["relation"] == "Calls":
                site = (path, it["line"], it["column"])
                self.calls[target].append(site)
                self.sources[site] = source
            elif it["relation"] == "Implements":
                self.bases[source].add(target)
            elif it["relation"] == "References":
                self.referenced.add(target)
        for it in file["unresolved"] + file["unresolved_references"]:
            self.reasons[path, it["line"], it["name"]] = it["reason"]
            if it["reason"] != "External":
                self.unresolved_names.add(it["name"])

    def text(self, path: str) -> list[bytes]:
        if path not in self.lines:
            self.lines[path] = (self.root / path).read_bytes().splitlines(keepends=True)
        return self.lines[path]

    def symbol_at(self, place: Place) -> str | None:
        path, line, name = place
        found = [it for it in self.symbols.get(path, []) if it.name == name and line in it.lines]
        return found[-1].id if found else None

    def caller_at(self, site: Site) -> str:
        """The innermost symbol around a call, or its file."""
        if site in self.sources:
            return self.sources[site]
        path, line, column = site
        offset = sum(map(len, self.text(path)[: line - 1])) + column
        around = [it for it in self.symbols.get(path, []) if offset in it.span]
        return min(around, key=lambda it: len(it.span)).id if around else path

    def callers(
        self, symbol: Symbol, calls: dict[str, list[Site]], bases: dict[str, set[str]]
    ) -> dict[str, list[Site]]:
        """The places of each caller, including calls of the methods that `symbol` overrides."""
        targets = {symbol.id}
        for _ in range(OVERRIDE_LEVELS if symbol.kind == "Method" else 0):
            targets |= {base for target in targets for base in bases.get(target, ())}
        callers = defaultdict(list)
        for target in sorted(targets):
            for site in calls.get(target, []):
                caller = self.caller_at(site)
                # An override that calls its base does not call itself by that.
                if target == symbol.id or caller != symbol.id:
                    callers[caller].append(site)
        return callers
