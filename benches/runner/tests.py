"""Tests of the runner, in a temporary checkout with shell scripts for cargo and the benchmarks."""

import json
import os
import re
import subprocess
import sys
import tempfile
import time
import unittest
from contextlib import chdir
from pathlib import Path
from unittest.mock import patch

from . import ROOT, Refusal, needs, pages, tables, timing
from .catalog import BENCHMARKS, Benchmark
from .results import PAGES, RUNS, Result
from .run import command_line, run

TABLE = "| Way | ms |\n| --- | --- |\n| ours | 1.5 |"
BURN = "import time\nwhile time.process_time() < 0.1: pass\n"
# Each was released as `make bench-NAME`.
RELEASED = """bolt code consolidate console edges embed embed-quality etcd failover filter gossip
history idle import index large move pack purge python quality query scale search spaces spread
spread-cluster sync tenants"""


def script(name: str, text: str) -> Path:
    path = Path(name).resolve()
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(f"#!/bin/sh\n{text}\n")
    path.chmod(0o755)
    return path


class Catalog(unittest.TestCase):
    def test_released_names_remain(self) -> None:
        self.assertLessEqual(set(RELEASED.split()), set(BENCHMARKS))

    def test_make_passes_its_variables(self) -> None:
        cases = {
            "bench": "wordnet",
            "bench-spread-cluster ARGS=x": "spread-cluster x",
            "bench NAME=bolt PROFILE=tuning BINARY=b": '--profile "tuning" --binary "b" bolt',
        }
        environment = {"PATH": os.environ["PATH"], "NAME": "host"}
        for words, expected in cases.items():
            make = ["make", "--dry-run", *words.split()]
            recipe = subprocess.check_output(make, cwd=ROOT, env=environment, text=True)
            self.assertEqual(recipe.partition("-m runner")[2].split(), expected.split())

    def test_commands_name_what_exists_or_is_built(self) -> None:
        subcommands = [item for it in BENCHMARKS.values() for item in it.subcommands.items()]
        for name, it in [*BENCHMARKS.items(), *subcommands]:
            built = set(re.findall(r"\{bin\}/(\S+)", it.command))
            self.assertLessEqual(built, {program.path for program in it.programs}, name)
            folders = [need.folder for need in it.needs if isinstance(need, needs.Packages)]
            files = [f"benches/{folder}/requirements.txt" for folder in folders if folder]
            for file in files + re.findall(r"\S+/\S+\.(?:py|sh|mjs)", it.command):
                self.assertTrue((ROOT / file).is_file(), file)

    def test_needs_follow_the_arguments(self) -> None:
        cases = {"": "etcd wordnet/", "fork": "", "watch": "etcd", "--etcd=mine": "wordnet/"}
        for arguments, expected in cases.items():
            found = BENCHMARKS["history"].needs_with(arguments.split())
            self.assertEqual([it.name for it in found], expected.split())

    def test_a_subcommand_has_its_own_needs(self) -> None:
        cases = {"scale": "", "--nodes 600 scale --graph=snb": "cypher/ graphs/ldbc-snb/"}
        for arguments, data in cases.items():
            benchmark, passed = BENCHMARKS["live-graph"].select(arguments.split())
            self.assertEqual(passed, arguments.replace("scale", "").split())
            found = [it.name for it in benchmark.needs_with(passed)]
            self.assertEqual(found, [*data.split(), "grpcio, numpy"])


class Tables(unittest.TestCase):
    def test_markdown_has_titles_and_whole_rows(self) -> None:
        first, second = tables.parse(f"## Reads\n{TABLE}\n| a \\| b |\ntext\n{TABLE}")
        self.assertEqual((first["title"], second["title"]), ("Reads", "Reads 2"))
        self.assertEqual(first["rows"], [["ours", "1.5"], ["a | b", ""]])
        self.assertEqual(tables.parse(tables.markdown(first))[0]["rows"], first["rows"])

    def test_json_becomes_a_table_unless_it_repeats_one(self) -> None:
        document = json.dumps({"rounds": [{"p50": 1.23456, "rate": 12345.6}]}, indent=2)
        [table] = tables.parse(f'{{no json}}\n{document}\n{{"figures": []}}\n')
        self.assertEqual(table["rows"], [["rounds.1.p50", "1.235"], ["rounds.1.rate", "12,346"]])


class Timing(unittest.TestCase):
    def test_no_side_keeps_its_place(self) -> None:
        order = [side for _, side in timing.turns("abc", 20)]
        self.assertEqual(sorted(order), sorted("abc" * 20))
        self.assertEqual(sorted(order[::3]), sorted(order[2::3]))
        self.assertEqual(set(order[1::3]), set("abc"))

    def test_a_ratio_has_the_interval_of_the_sign_test(self) -> None:
        cases = {5: (3, 0, float("inf")), 6: (3.5, 1, 6), 20: (10.5, 6, 15)}
        for rounds, expected in cases.items():
            self.assertEqual(timing.paired_ratio(range(2 * rounds, 0, -2), [2] * rounds), expected)

    def test_waiting_is_no_processor_time(self) -> None:
        timer = timing.Timer()
        timer.call(lambda: time.sleep(0.1))
        self.assertLess(timer.processor, timer.wall / 2)

    @unittest.skipUnless(sys.platform == "linux", "reads another process's clock")
    def test_a_running_server_counts(self) -> None:
        command, pipe = [sys.executable, "-u", "-c", BURN + "print(); input()"], subprocess.PIPE
        with subprocess.Popen(command, stdin=pipe, stdout=pipe) as server:
            assert server.stdout
            server.stdout.readline()
            own, both = timing.with_servers()(), timing.with_servers(server.pid)()
            server.communicate(b"\n")
        self.assertGreaterEqual(both - own, 0.1)


class InCheckout(unittest.TestCase):
    def setUp(self) -> None:
        root = self.enterContext(tempfile.TemporaryDirectory())
        self.enterContext(chdir(root))
        settings = {"PATH": os.environ["PATH"], "HOME": root, "CARGO": "scripts/cargo"}
        self.enterContext(patch.dict(os.environ, settings, clear=True))
        script("scripts/cargo", 'echo "$@" >>built')
        script("scripts/bootstrap.sh", "")
        script("scripts/with-source-rocksdb.sh", 'exec "$@"')
        Path(".gitignore").write_text("*\n!new\n")
        commit = "git -c user.name=a -c user.email=a commit -q --allow-empty -m a"
        subprocess.check_call(f"git init -q && {commit}", shell=True)

    def measure(self, text: str, *needed: needs.Need) -> Result:
        script("target/release/engram", text)
        return run("fake", Benchmark("", "{bin}/engram", needs=needed), [], "release", None)


class Runs(InCheckout):
    def test_a_run_builds_and_is_recorded(self) -> None:
        script("target/tuning/peer", f"echo '{TABLE}'; echo \"| $3 $4 $5 | $ENGRAM_JOIN |\"")
        os.environ.update(RATE="7", ENGRAM_JOIN="elsewhere")
        run("tenants", BENCHMARKS["tenants"], ["-x"], "tuning", None)
        result = Result.read(RUNS / "tenants.json")
        self.assertEqual(result.tables[0]["rows"][1], ["--tenants 7 -x", ""])
        self.assertEqual(result.command, "make bench NAME=tenants RATE=7 ARGS=-x")
        self.assertEqual((len(result.commit or ""), result.dirty), (40, False))
        self.assertEqual(result.profile, "tuning")
        self.assertIn("--profile tuning --bin engram", Path("built").read_text())
        Path("new").touch()
        self.assertTrue(self.measure("").dirty)

    def test_each_load_beside_etcd_is_one_row(self) -> None:
        rounds = [{"engram_per_second": it, "etcd_per_second": 500} for it in (3000, 1000, 1500)]
        report = {"clients": 64, "partitions": 1, "rounds": rounds, "ratios": [6, 2, 3]}
        report |= {"engram": {"p99_ms": 7}, "etcd": {"p99_ms": 9}}
        script("peer", f"echo \"$2\" >>loads; echo '{json.dumps(report)}'")
        command = [sys.executable, "-B", f"{ROOT}/benches/beside_etcd.py", str(Path.cwd())]
        row = ["64", "1", "1,500 (1,000–3,000)", "500 (500–500)", "3.00 (2.00–6.00)", "7.0", "9.0"]
        for options, count in ([], 3), (["--clients=2"], 1):
            output = subprocess.check_output([*command, *options], encoding="utf-8")
            self.assertEqual(tables.parse(output)[0]["rows"], [row] * count)
        loads = ["", "--partitions=3", "--clients=1", "--clients=2"]
        self.assertEqual(Path("loads").read_text().splitlines(), loads)

    def test_a_prebuilt_server_is_identified_and_not_built(self) -> None:
        benchmark = Benchmark("", "{bin}/engram", BENCHMARKS["query"].programs)
        result = run("fake", benchmark, [], "release", script("old", "echo engram 9"))
        self.assertIn("prebuilt engram 9", pages.caption("fake", result))
        self.assertFalse(Path("built").exists())

    def test_all_missing_needs_are_named_before_a_build(self) -> None:
        os.environ["ENGRAM_DATA"] = "mine"
        with self.assertRaisesRegex(Refusal, "(?s)lacks memories.jsonl.*data.md.*no-such-peer"):
            self.measure("", needs.WORDNET, needs.Tool("no-such-peer"))
        self.assertFalse(Path("built").exists() or Path("mine").exists())

    def test_a_failure_or_help_keeps_the_last_result(self) -> None:
        good = self.measure(f"echo '{TABLE}' >report.md; echo report.md")
        self.assertEqual(self.measure(f"echo '{TABLE}'; exit 3").exit_code, 3)
        self.measure("echo usage")
        self.assertEqual(Result.read(RUNS / "fake.json"), good)
        with self.assertRaisesRegex(Refusal, "run fake.failed failed"):
            pages.publish(["fake.failed"])

    @unittest.skipUnless(sys.platform == "linux", "adopts orphans")
    def test_a_detached_server_counts(self) -> None:
        result = self.measure(f"'{sys.executable}' -c '{BURN}' &")
        self.assertGreaterEqual(result.processor_seconds or 0, 0.1)

    def test_the_command_names_no_directory(self) -> None:
        shown = command_line("x", ["--keep=/a/b/", "c/d"], {"PACK": "/a/e"})
        self.assertEqual(shown, "make bench NAME=x PACK=…/e ARGS='--keep=…/b/ c/d'")


class Pages(InCheckout):
    page = PAGES / "page.md"

    def setUp(self) -> None:
        super().setUp()
        PAGES.mkdir(parents=True)
        self.measure(f"echo '## Reads\n{TABLE}'")

    def test_an_edited_figure_is_noticed_and_restored(self) -> None:
        self.page.write_text("Before\n<!-- figures: other | Reads | ms -->\n<!-- end -->\nAfter\n")
        pages.publish(["fake=other"])
        pages.check()
        text = self.page.read_text()
        self.assertRegex(text, r"(?s)^Before.*\n\| 1\.5 \|\n.*release profile.*After\n$")
        self.page.write_text(text.replace("1.5", "1.4"))
        self.assertRaisesRegex(Refusal, "page.md", pages.check)
        pages.publish([])
        self.assertEqual(self.page.read_text(), text)

    def test_targets_are_left_out(self) -> None:
        self.measure("echo '| Way | Target | ms |\n| - | - | - |\n| ours | 1: MISSED | 1.5 |'")
        self.page.write_text("<!-- figures: fake -->\n<!-- end -->\n")
        pages.publish(["fake"])
        self.assertIn(TABLE, self.page.read_text())

    def test_an_empty_block_waits_for_its_result(self) -> None:
        self.page.write_text("<!-- figures: later | Reads -->\n<!-- end -->\n")
        pages.check()
        pages.publish(["fake=later"])
        self.assertIn(TABLE, self.page.read_text())
        (pages.PUBLISHED / "later.json").unlink()
        self.assertRaisesRegex(Refusal, "no result is named 'later'", pages.check)

    def test_a_caption_can_stand_alone(self) -> None:
        self.page.write_text("<!-- figures: fake | caption -->\n<!-- end -->\n")
        pages.publish(["fake"])
        _, caption, _ = self.page.read_text().split("\n\n")
        self.assertIn("(results/fake.json) by `make bench NAME=fake`", caption)

    def test_a_wrong_page_publishes_nothing(self) -> None:
        cases = {
            "<!-- figures: fake | Writes -->\n<!-- end -->": "there are 'Reads'",
            "<!-- figures: fake -->\ntext\n<!-- figures: fake -->\n<!-- end -->": "has no",
            TABLE: "from no result",
        }
        for text, message in cases.items():
            self.page.write_text(text)
            self.assertRaisesRegex(Refusal, message, pages.publish, ["fake"])
        self.assertFalse(pages.PUBLISHED.exists())

    def test_a_run_on_a_stand_in_is_not_published(self) -> None:
        for name in (needs.GENERATED, *needs.WORDNET.files):
            script(str(needs.WORDNET.path / name), "")
        self.measure(f"echo '{TABLE}'", needs.WORDNET)
        self.assertRaisesRegex(Refusal, "stand-in", pages.publish, ["fake"])
        self.assertIsNotNone(needs.WORDNET.optional().problem())
