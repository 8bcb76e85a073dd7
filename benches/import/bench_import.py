#!/usr/bin/env python3
"""A graph without embeddings from JSONL on disk into one node, through `engram import`.

Writes the graph (an R-MAT one, made from a seed). For each way, through the log and past it: starts a node
with one partition on a directory of its own, imports, spreads, restarts it and spreads again. Writes
target/benchmarks/import.{md,json}.
"""

import argparse
import datetime
import json
import os
import pathlib
import platform
import resource
import shutil
import signal
import subprocess
import tempfile
import time


def wait_for(condition, seconds, what):
    end = time.monotonic() + seconds
    while time.monotonic() < end:
        found = condition()
        if found:
            return found
        time.sleep(0.1)
    raise SystemExit(f"{what}: not within {seconds} s")


def status(pid, field):
    for line in pathlib.Path(f"/proc/{pid}/status").read_text().splitlines():
        if line.startswith(field + ":"):
            return int(line.split()[1]) * 1024
    return 0


def processor_seconds(pid):
    fields = pathlib.Path(f"/proc/{pid}/stat").read_text().rsplit(")", 1)[1].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def metric(address, name):
    import urllib.request

    text = urllib.request.urlopen(f"http://{address}/metrics").read().decode()
    values = [float(line.rsplit(" ", 1)[1]) for line in text.splitlines() if line.startswith(name)]
    return sum(values)


class Node:
    def __init__(self, engram, directory):
        self.directory = directory
        log = open(directory / "node.log", "a")
        file = directory / "data" / "addresses.json"
        command = [engram, "start", "--data-dir", directory / "data"]
        for port in ("--listen", "--peer-listen", "--http-listen"):
            command += [port, "127.0.0.1:0"]
        file.unlink(missing_ok=True)
        self.process = subprocess.Popen([str(word) for word in command], stdout=log, stderr=log)
        read = lambda: file.exists() and file.stat().st_size and json.loads(file.read_text())
        self.addresses = wait_for(read, 60, "the node's start")

    def stop(self):
        self.process.send_signal(signal.SIGTERM)
        self.process.wait()


# Without an option that rules it out, a first import of this size bypasses the log.
WAYS = {"log": ["--on-error", "stop"], "direct": []}
NAMES = {way: " ".join(["import", *options]) for way, options in WAYS.items()}
# Strongest out-edges that a spread follows; 0: all.
FANS = (0, 16)


def program(command):
    """The words of a command's answer, which is JSON."""
    command = [str(word) for word in command]
    return json.loads(subprocess.run(command, check=True, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL).stdout)


def measure(binaries, way, data, memories, edges, work):
    work.mkdir()
    node = Node(binaries / "engram", work)
    client = node.addresses["client"]
    engram = lambda *words: program([binaries / "engram", *words, "--output", "json", "--endpoint", client])
    try:
        engram("space", "create", "bulk", "--dimension", 1, "--partitions", 1, "--replicas", 1)
        own = resource.getrusage(resource.RUSAGE_CHILDREN)
        began = time.perf_counter()
        done = engram(
            "import", "bulk", *WAYS[way], "--memories", data / "memories.jsonl", "--edges", data / "edges.jsonl"
        )
        took = time.perf_counter() - began
        after = resource.getrusage(resource.RUSAGE_CHILDREN)
        after_import = processor_seconds(node.process.pid)
        peak = status(node.process.pid, "VmHWM")
        assert done["memories"] == memories and done["edges"] == edges, done
        with open(data / "edges.jsonl") as file:
            seed = json.loads(file.readline())["from"]
        http = node.addresses["http"]
        began = time.perf_counter()
        # It reads the store, and has the edges made into arrays.
        spread = lambda: engram("spread", "bulk", "--seed", seed, "--deadline", "2m")
        spread()
        first = time.perf_counter() - began
        wait_for(lambda: metric(http, "engram_graph_bytes"), 1_800, "the arrays")
        ready = time.perf_counter() - began
        # A large partition writes its cache file now, which would slow the spreads below.
        time.sleep(1)
        wait_for(lambda: not any((work / "data" / "cache").glob("*.staging")), 600, "the cache file")
        spreads = [
            program(
                [binaries / "spread_times", "--endpoint", client, "--space", "bulk", "--edges", data / "edges.jsonl"]
                + ["--fan", fan, "--spreads", 200]
            )
            for fan in FANS
        ]
        result = {
            "way": way,
            "date": datetime.date.today().isoformat(),
            "build": "unoptimised" if binaries.name == "debug" else binaries.name,
            "memories": memories,
            "edges": edges,
            "lines_bytes": sum((data / name).stat().st_size for name in ("memories.jsonl", "edges.jsonl")),
            "seconds": took,
            "per_second": (memories + edges) / took,
            "client_processor_seconds": after.ru_utime + after.ru_stime - own.ru_utime - own.ru_stime,
            "node_processor_seconds": after_import,
            "node_peak_bytes": peak,
            "first_spread_seconds": first,
            "arrays_after_seconds": ready,
            "arrays_bytes": metric(http, "engram_graph_bytes"),
            "node_peak_with_arrays_bytes": status(node.process.pid, "VmHWM"),
            "disk_bytes": disk_bytes(work / "data"),
            "spreads": spreads,
            "load": os.getloadavg()[0],
        }
        from_arrays = spread()
        stopping = time.perf_counter()
        node.stop()
        began = time.perf_counter()
        node = Node(binaries / "engram", work)
        client = node.addresses["client"]
        failures = []

        def with_default_deadline():
            try:
                return engram("spread", "bulk", "--seed", seed)
            except subprocess.CalledProcessError as error:
                failures.append(error)

        restarted = wait_for(with_default_deadline, 600, "a spread after the restart")
        answered = time.perf_counter()
        assert restarted["activated"] == from_arrays["activated"], "the spread differs after the restart"
        return {
            **result,
            "stop_seconds": began - stopping,
            "start_to_first_spread_seconds": answered - began,
            "failed_spreads_after_restart": len(failures),
        }
    finally:
        node.stop()
        shutil.rmtree(work)


def disk_bytes(directory):
    """Files that are there under two names count once."""
    files = {}
    for path in directory.rglob("*"):
        if path.is_file():
            about = path.stat()
            files[about.st_ino] = about.st_size
    return sum(files.values())


def text(about, results):
    out = [
        "# Import of a graph without embeddings",
        "",
        "Made by `make bench-import`; do not edit. One node, one partition, one replica, one client; JSONL on disk to",
        "readable and fsynced: through the log (`--on-error stop`), each batch after an fsync, and past it (the others).",
        "",
        about,
        "",
        "| way | memories + associations | time | per second | processor time per item, node and client | node's memory, peak |"
        " arrays, bytes an association | arrays after the first spread | disk | load | build, date |",
        "| --- | --- | --- | --- | --- | --- | --- | --- | --- | --- | --- |",
    ]
    for one in results:
        items = one["memories"] + one["edges"]
        per_item = [one[f"{who}_processor_seconds"] / items * 1e6 for who in ("node", "client")]
        out.append(
            f"| `{NAMES[one['way']]}` | {one['memories']:,} + {one['edges']:,} | {one['seconds']:.1f} s | {one['per_second']:,.0f}"
            f" | {per_item[0]:.1f} + {per_item[1]:.1f} us"
            f" | {one['node_peak_bytes'] / 1e9:.2f} GB, {one['node_peak_with_arrays_bytes'] / 1e9:.2f} GB with the arrays"
            f" | {one['arrays_bytes'] / one['edges']:.1f} | {one['arrays_after_seconds']:.1f} s | {one['disk_bytes'] / 1e9:.2f} GB"
            f" | {one['load']:.1f} | {one['build']}, {one['date']} |"
        )
    out += [
        "",
        "The first spread over 3 hops after the import reads the store, while the arrays are built. After the restart,",
        "the same spread is sent with the default deadline until it is answered.",
        "",
        "## First spreads",
        "",
        "| way | memories + associations | first spread after the import | shutdown | from the process's start to the first answer | failed before it |",
        "| --- | --- | --- | --- | --- | --- |",
    ]
    for one in results:
        times = ("first_spread_seconds", "stop_seconds", "start_to_first_spread_seconds")
        cells = " | ".join(f"{one[name]:.1f} s" if name in one else "-" for name in times)
        cells += f" | {one.get('failed_spreads_after_restart', '-')}"
        out.append(f"| `{NAMES[one['way']]}` | {one['memories']:,} + {one['edges']:,} | {cells} |")
    out += [
        "",
        "Spreads over 3 hops afterwards, one after the other, each from the source of an association of the file. One that",
        "activates more memories than a spread may is refused; the others make up the mean.",
        "",
        "## Later spreads",
        "",
        "| way | memories + associations | associations followed | memories activated, mean | refused | p50 | p99 |",
        "| --- | --- | --- | --- | --- | --- | --- |",
    ]
    for one in results:
        for spread in one["spreads"]:
            fan = f"the {spread['fan']} strongest of a memory" if spread["fan"] else "all"
            latency, failed = spread["latency"], spread["failed"]
            answered = latency["count"] - failed
            activated = spread["activated_mean"] * latency["count"] / max(answered, 1)
            out.append(
                f"| `{NAMES[one['way']]}` | {one['memories']:,} + {one['edges']:,} | {fan} | {activated:,.0f}"
                f" | {failed} of {latency['count']}"
                f" | {latency['p50_ms']:.1f} ms | {latency['p99_ms']:.1f} ms |"
            )
    return "\n".join(out) + "\n"


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("binaries", type=pathlib.Path)
    parser.add_argument("--out", type=pathlib.Path, default=pathlib.Path("target/benchmarks"))
    parser.add_argument("--memories", type=int, default=500_000)
    parser.add_argument("--edges", type=int, default=2_500_000)
    parser.add_argument("--ways", nargs="+", choices=WAYS, default=list(WAYS))
    parser.add_argument("--work", type=pathlib.Path, help="where lines and data are while it runs")
    parser.add_argument("--add", action="store_true", help="keep the results that are there")
    args = parser.parse_args()
    work = pathlib.Path(tempfile.mkdtemp(prefix="engram-import-", dir=args.work))
    file = args.out / "import.json"
    results = json.loads(file.read_text())["results"] if args.add else []
    try:
        data = work / "lines"
        command = [args.binaries / "graph_lines", "--out", data, "--memories", args.memories, "--edges", args.edges]
        subprocess.run([str(word) for word in command], check=True)
        for way in args.ways:
            results.append(measure(args.binaries, way, data, args.memories, args.edges, work / way))
        results.sort(key=lambda one: one["memories"] + one["edges"])
    finally:
        shutil.rmtree(work)
    about = f"{os.cpu_count()} processors ({platform.machine()}) for node and client."
    args.out.mkdir(parents=True, exist_ok=True)
    (args.out / "import.md").write_text(text(about, results))
    file.write_text(json.dumps({"about": about, "results": results}, indent=1) + "\n")
    print(args.out / "import.md")


if __name__ == "__main__":
    main()
