"""Loads the Cypher workloads with `engram import`.

    python3 benches/query/load.py snb --data DIR --engram target/release/engram -- --local ./db

The arguments after `--` go to `engram import`, for example `--endpoint` or `--partitions`.
"""

import argparse
import json
import os
import re
import subprocess
import sys
from collections.abc import Sequence
from pathlib import Path
from typing import Any

WORKLOADS = ("snb", "lsqb/example", "lsqb/sf0.003")

# The answers have the texts as the files do, with their spaces, and integers as ids.
_READING = ("--separator=|", "--no-quotes", "--keep-spaces", "--keep-as-property=id")


def snb_arguments(manifest: Path, graph: Path) -> list[str]:
    """The files of `graph`, with the labels and types that `manifest` gives them."""
    files = json.loads(manifest.read_text())
    arguments = ["--column=content=property"]
    for entry in files["nodes"]:
        path, labels = graph / entry["file"], entry["labels"]
        arguments += [f"--memories={labels[0]}={path}", f"--relabel={labels[0]}={','.join(labels)}"]
        arguments += [f"--relabel={it}={it.capitalize()}" for it in _label_values(path)]
    edges = [f"--edges={it['type']}={graph / it['file']}" for it in files["relationships"]]
    return arguments + edges


def _label_values(path: Path) -> list[str]:
    with path.open(encoding="utf-8") as lines:
        header = next(lines).rstrip("\n").split("|")
        if ":LABEL" not in header:
            return []
        at = header.index(":LABEL")
        return sorted({line.rstrip("\n").split("|")[at] for line in lines} - {""})


def lsqb_arguments(graph: Path) -> list[str]:
    """`Person.csv` has the label Person, and `Person_workAt_Company.csv` the type WORK_AT."""
    arguments = ["--relabel=Post=Post,Message", "--relabel=Comment=Comment,Message"]
    for path in sorted(it for it in graph.iterdir() if it.suffix == ".csv"):
        if "_" in path.stem:
            relation = re.sub(r"(?=[A-Z])", "_", path.stem.split("_")[1]).upper()
            arguments.append(f"--edges={relation}={path}")
        else:
            arguments.append(f"--memories={path.stem}={path}")
    return arguments


def workload_arguments(workload: str, data: Path) -> list[str]:
    """`data` is the directory that holds `cypher` and `graphs`."""
    if workload == "snb":
        return snb_arguments(data / "cypher/snb/load.json", data / "graphs/ldbc-snb")
    return lsqb_arguments(data / "cypher" / workload)


def import_files(
    engram: str | Path, space: str, files: Sequence[str], options: Sequence[str] = ()
) -> dict[str, Any]:
    """Creates the space if needed, and returns the import's summary. Raises if it rejects a row."""
    command = [str(engram), "import", space, "--create", "--require-ends", "--output=json"]
    command += [*_READING, *files, *options]
    output = subprocess.run(command, stdout=subprocess.PIPE, check=True).stdout
    summary: dict[str, Any] = json.loads(output)
    return summary


def load(
    engram: str | Path, space: str, workload: str, data: Path, options: Sequence[str] = ()
) -> dict[str, Any]:
    """Loads one of WORKLOADS. `options` go to `engram import`."""
    return import_files(engram, space, workload_arguments(workload, data), options)


def main() -> None:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("workload", choices=WORKLOADS)
    parser.add_argument("--space", help="default: the workload's name, such as lsqb-example")
    parser.add_argument("--engram", default="engram", help="the binary")
    data = os.environ.get("ENGRAM_DATA")
    parser.add_argument("--data", type=Path, default=data, required=not data, help="$ENGRAM_DATA")
    words = sys.argv[1:]
    end = words.index("--") if "--" in words else len(words)
    args = parser.parse_args(words[:end])
    space = args.space or re.sub(r"\W", "-", args.workload)
    try:
        summary = load(args.engram, space, args.workload, args.data, words[end + 1 :])
    except subprocess.CalledProcessError as error:
        sys.exit(f"engram import ended with exit code {error.returncode}\n{error.stdout.decode()}")
    except OSError as error:
        sys.exit(str(error))
    print(json.dumps(summary))


if __name__ == "__main__":
    main()
