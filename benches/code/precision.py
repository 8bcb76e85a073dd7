"""Compares the callers of a seeded sample of symbols with those that an independent tool finds.

A repository is LANGUAGE:DIRECTORY, or LANGUAGE:NAME==VERSION for a source package of PyPI or
crates.io. Fails if a repository misses a target.
"""

import argparse
import dataclasses
import hashlib
import json
import re
import subprocess
import sys
import tarfile
import tempfile
from collections import Counter, defaultdict
from pathlib import Path

from graph import Graph, Place, Site, Symbol
from oracles import Answers, ask_python, ask_rust, ask_typescript, sources
from runner.report import print_header, print_row

ORACLES = {"python": ask_python, "rust": ask_rust, "typescript": ask_typescript}
PACKAGES = [
    "python:flask==3.1.2",
    "python:httpx==0.28.1",
    "rust:ignore==0.4.23",
    "rust:toml_edit==0.22.27",
]
PRECISION, RECALL, METHOD_RECALL = 0.97, 0.92, 0.85
KINDS = {"Function", "Method", "Class", "Macro"}


def download(language: str, package: str, cache: Path) -> Path:
    name, version = package.split("==")
    root = cache / f"{name}-{version}"
    if root.exists():
        return root
    with tempfile.TemporaryDirectory(dir=cache) as directory:
        work = Path(directory)
        if language == "python":
            pip = [sys.executable, "-m", "pip", "download", "--quiet", "--no-deps"]
            subprocess.run([*pip, "--no-binary", name, "--dest", work, package], check=True)
            with tarfile.open(next(work.glob("*.tar.gz"))) as archive:
                archive.extractall(work / "vendor", filter="data")
        else:
            (work / "Cargo.toml").write_text(
                '[package]\nname = "user"\nedition = "2021"\n[lib]\npath = "lib.rs"\n'
                f'[workspace]\n[dependencies]\n{name} = "={version}"\n'
            )
            vendor = ["cargo", "vendor", "--quiet", "--versioned-dirs", "--respect-source-config"]
            subprocess.run(vendor, cwd=work, check=True, stdout=subprocess.DEVNULL)
        (work / "vendor" / root.name).rename(root)
    return root


def ask(language: str, root: Path, options: argparse.Namespace) -> Answers:
    """The oracle's answers, which are cached for as long as the sources stay the same."""
    digest = hashlib.sha256(language.encode())
    for path in sources(root, ".py", ".rs", ".ts", ".tsx", ".mts"):
        digest.update(path.encode() + (root / path).read_bytes())
    file = options.cache / f"{root.name}-{digest.hexdigest()[:16]}.json"
    if not file.exists():
        file.write_text(json.dumps(dataclasses.asdict(ORACLES[language](root, options.tools))))
    return Answers(**json.loads(file.read_text()))


class Comparison:
    def __init__(self, graph: Graph, answers: Answers, is_verbose: bool) -> None:
        self.graph = graph
        self.is_verbose = is_verbose
        self.calls: dict[str, list[Site]] = defaultdict(list)
        self.calls_of_values: dict[str, list[Site]] = defaultdict(list)
        self.bases: dict[str, set[str]] = defaultdict(set)
        self.answered: dict[Site, Place] = {}
        for (path, line, column), named, values in answers.calls:
            site = (path, line, column)
            if named:
                self.answered[site] = named[0]
            for target in self.symbols(named):
                self.calls[target].append(site)
            for target in self.symbols(named + values):
                self.calls_of_values[target].append(site)
        for method, base in answers.overrides:
            for symbol in self.symbols([method]):
                self.bases[symbol] |= self.symbols([base])

    def symbols(self, places: list[Place]) -> set[str]:
        return {symbol for place in places if (symbol := self.graph.symbol_at(place))}

    def sample(self, seed: int, size: int) -> tuple[list[Symbol], list[Symbol]]:
        """Methods, and other symbols, for which either side has a caller."""
        graph = self.graph
        called = [
            it
            for symbols in graph.symbols.values()
            for it in symbols
            if it.kind in KINDS
            # The calls of a class count for the class.
            and it.name not in ("__init__", "constructor")
            and (graph.callers(it, self.calls, self.bases) or self.listed(it))
        ]
        called.sort(key=lambda it: hashlib.sha256(f"{seed} {it.id}".encode()).digest())
        methods = [it for it in called if it.kind == "Method"]
        return methods[:size], [it for it in called if it.kind != "Method"][:size]

    def listed(self, symbol: Symbol) -> dict[str, list[Site]]:
        return self.graph.callers(symbol, self.graph.calls, self.graph.bases)

    def report(self, verdict: str, symbol: Symbol, site: Site, remark: object) -> None:
        if self.is_verbose:
            text = self.graph.text(site[0])[site[1] - 1].decode(errors="replace").strip()
            print(f"  {verdict} {symbol.id} ({remark}) at {site[0]}:{site[1]}: {text[:100]}")

    def judge(self, symbol: Symbol) -> Counter[str]:
        graph, listed = self.graph, self.listed(symbol)
        true = graph.callers(symbol, self.calls, self.bases)
        accepted = graph.callers(symbol, self.calls_of_values, self.bases)
        counts = Counter(true=len(true))
        for caller, sites in true.items():
            counts["found"] += caller in listed
            if caller not in listed:
                path, line, column = sites[0]
                name = re.split(rb"[^\w$#]", graph.text(path)[line - 1][column:])[0].decode()
                self.report("missed", symbol, sites[0], graph.reasons.get((path, line, name)))
        for caller, sites in listed.items():
            judged = [site for site in sites if site in self.answered]
            verdict = "right" if caller in accepted else "wrong" if judged else "unjudged"
            counts[verdict] += 1
            if verdict == "wrong":
                self.report("wrong", symbol, judged[0], self.answered[judged[0]])
        is_qualified = symbol.id in graph.referenced or symbol.name in graph.unresolved_names
        if true and not listed and not is_qualified:
            counts["only partial" if graph.partial_files else "false none"] += 1
            self.report("none", symbol, next(iter(true.values()))[0], "no callers")
        return counts


def share(label: str, part: int, whole: int, target: float) -> bool:
    is_met = whole > 0 and part / whole >= target
    verdict = "" if is_met else f", under {target}"
    print(f"  {label}: {part / max(whole, 1):.3f} ({part} of {whole}){verdict}")
    return is_met


def check(repository: str, options: argparse.Namespace) -> tuple[bool, list[object]]:
    """Returns whether the repository passes, and its row of the summary."""
    language, source = repository.split(":", 1)
    root = download(language, source, options.cache) if "==" in source else Path(source).resolve()
    print(f"{root.name} ({language})", flush=True)
    answers = ask(language, root, options)
    comparison = Comparison(Graph(options.program, root), answers, options.verbose)
    methods, others = comparison.sample(options.seed, options.sample)
    of_methods = sum(map(comparison.judge, methods), Counter[str]())
    total = sum(map(comparison.judge, others), of_methods)
    print(f"  symbols: {len(methods)} methods and {len(others)} others")
    print(f"  listed callers for which the tool has no answer: {total['unjudged']}")
    print(f"  false 'no callers': {total['false none']}", end="; ")
    print(f"qualified only by a partial file: {total['only partial']}")
    shares = [
        ("precision", total["right"], total["right"] + total["wrong"], PRECISION),
        ("recall", total["found"], total["true"], RECALL),
        ("recall for methods", of_methods["found"], of_methods["true"], METHOD_RECALL),
    ]
    verdicts = [share(*it) for it in shares]
    row = [language, root.name, total["true"], total["unjudged"]]
    row += [f"{part / max(whole, 1):.3f}" for _, part, whole, _ in shares]
    return all(verdicts) and not total["false none"], row


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", type=Path, help="the example resolved_calls")
    parser.add_argument("repositories", nargs="*", help="besides the pinned packages")
    parser.add_argument("--only", action="store_true", help="leave out the pinned packages")
    parser.add_argument("--cache", type=Path, required=True, help="for sources and answers")
    parser.add_argument("--tools", type=Path, required=True, help="has TypeScript and Rust")
    parser.add_argument("--sample", type=int, default=100, help="methods, and as many others")
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--verbose", action="store_true", help="print each disagreement")
    options = parser.parse_intermixed_args()
    repositories = ([] if options.only else PACKAGES) + options.repositories
    for repository in repositories:
        if repository.partition(":")[0] not in ORACLES:
            parser.error(f"{repository} must start with one of {', '.join(ORACLES)}, and a colon")
    checked = [check(repository, options) for repository in repositories]
    figures = ("True callers", "Not judged", "Precision", "Recall", "Recall for methods")
    print_header("Code resolution", "Language", "Repository", *figures)
    for _, row in checked:
        print_row(*row)
    if not any(it.startswith("typescript:") for it in repositories):
        print("TypeScript was not checked: name a checkout as typescript:DIRECTORY")
    sys.exit(0 if all(passed for passed, _ in checked) else 1)


if __name__ == "__main__":
    main()
