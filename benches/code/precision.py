"""Checks a seeded random sample of resolved calls against an independent tool.

Python's standard library is checked against jedi. Crates in cargo's registry are checked against
rust-analyzer, if one is named. Fails if a precision is under 0.95.
"""

import argparse
import json
import random
import subprocess
import sys
import sysconfig
import tempfile
from collections import Counter
from collections.abc import Callable
from pathlib import Path

from oracles import Call, Jedi, Place, RustAnalyzer

REQUIRED_PRECISION = 0.95
MIN_JUDGED = 500
NOT_STANDARD_LIBRARY = ["test", "tests", "idle_test", "site-packages", "__pycache__"]
# Of different styles, and all in this workspace's Cargo.lock.
CRATES = ["clap_builder", "h2", "ignore", "pulldown-cmark", "regex-syntax", "serde_json"]


def resolve(program: Path, root: Path, skipped: list[str]) -> list[Call]:
    """Prints the resolved share, and returns the resolved calls."""
    output = subprocess.run([program, root, *skipped], check=True, stdout=subprocess.PIPE).stdout
    rows = [json.loads(line) for line in output.splitlines()]
    calls = [Call(**row) for row in rows if "how" in row]
    reasons = Counter(row["reason"] for row in rows if "reason" in row)
    print(f"calls: {len(rows)}; resolved: {len(calls)} ({len(calls) / len(rows):.1%})")
    for reason, count in reasons.most_common():
        print(f"  {reason}: {count} ({count / len(rows):.1%})")
    print(f"resolved, without external calls: {len(calls) / (len(rows) - reasons['external']):.1%}")
    return calls


def agrees(root: Path, call: Call, place: Place) -> bool:
    first, last = call.to_lines
    is_inside = place.path == root / call.to_path and first <= place.line <= last
    # A call of a variant refers to its enum.
    return is_inside and (place.name == call.to_name or call.to_kind == "enum")


def judge(root: Path, sample: list[Call], oracle: Callable[[Call], list[Place]]) -> bool:
    """A call for which the tool has no answer is counted apart."""
    judged: Counter[str] = Counter()
    right: Counter[str] = Counter()
    for call in sorted(sample, key=lambda call: (call.path, call.line)):
        places = oracle(call)
        if not places:
            continue
        judged[call.how] += 1
        if any(agrees(root, call, place) for place in places):
            right[call.how] += 1
        else:
            ours = f"{call.to_path}:{call.to_lines[0]} {call.to_name}"
            print(f"  differs: {call.path}:{call.line}: {ours} ({call.how}); tool: {places[0]}")
    for how, count in judged.most_common():
        print(f"  {how}: {right[how]} of {count}")
    precision = right.total() / max(judged.total(), 1)
    print(f"sampled: {len(sample)}; without an answer of the tool: {len(sample) - judged.total()}")
    print(f"precision: {right.total()} of {judged.total()} = {precision:.3f}")
    if judged.total() < MIN_JUDGED:
        print(f"fewer than {MIN_JUDGED} calls were judged: raise --sample")
    return precision >= REQUIRED_PRECISION and judged.total() >= MIN_JUDGED


def check_python(options: argparse.Namespace) -> bool:
    root = Path(sysconfig.get_path("stdlib")).resolve()
    print(f"Python {sys.version.split()[0]}, standard library", flush=True)
    calls = resolve(options.program, root, NOT_STANDARD_LIBRARY)
    return judge(root, random.Random(options.seed).sample(calls, options.sample), Jedi(root).find)


def check_rust(options: argparse.Namespace) -> bool:
    with tempfile.TemporaryDirectory() as directory:
        root = Path(directory).resolve()
        with RustAnalyzer(options.rust_analyzer, root, CRATES) as analyzer:
            print("Rust,", ", ".join(sorted(at.name for at in root.glob("*-*") if at.is_dir())))
            calls = resolve(options.program, root, ["tests", "benches", "examples"])
            sample = random.Random(options.seed).sample(calls, options.sample)
            return judge(root, sample, analyzer.find)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", type=Path, help="the example resolved_calls")
    parser.add_argument("--sample", type=int, default=1000, help="calls for each language")
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--rust-analyzer", type=Path, help="the program; it needs rust-src")
    parser.add_argument("--no-python", action="store_true")
    options = parser.parse_args()
    passed = options.no_python or check_python(options)
    if options.rust_analyzer:
        passed = check_rust(options) and passed
    else:
        print("Rust is not checked without --rust-analyzer")
    sys.exit(0 if passed else 1)


if __name__ == "__main__":
    main()
