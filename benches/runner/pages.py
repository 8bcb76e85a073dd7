"""Generates the tables of the manual from the results that are committed beside it."""

import re
from pathlib import Path

from . import Refusal, tables
from .results import PAGES, RUNS, Result
from .tables import Table

PUBLISHED = PAGES / "results"
# The selection is `RESULT`, `RESULT | TABLE` or `RESULT | TABLE | COLUMN | COLUMN…`.
# `RESULT | caption` names the run of figures that the prose gives.
BLOCK = re.compile(
    r"^<!-- figures: (?P<selection>.+) -->\n(?:(?!<!--).*\n)*<!-- end -->$", re.MULTILINE
)
# A short cell that starts with a number.
FIGURE = re.compile(r"[*+−-]*\d\S*( \S+){0,3}")
# A run prints the project's targets for its developers. The manual shows only the figures.
TARGET_COLUMNS = {"Aim", "Must", "Result", "Target"}


def caption(name: str, result: Result) -> str:
    link = f"(results/{name}.json)"
    machine = f"{result.machine['processor']}, {result.machine['cores']} cores"
    code = f"commit {result.commit:.8}" if result.commit else "an unknown commit"
    code += " with uncommitted changes" if result.dirty else ""
    build = (
        f"prebuilt {result.prebuilt['version']}" if result.prebuilt else f"{result.profile} profile"
    )
    return f"*[Measured]{link} by `{result.command}` at {code}, {build}; {machine}.*"


def position(kind: str, name: str, names: list[str]) -> int:
    if name not in names:
        raise Refusal(f"no {kind} is named {name!r}; there are {', '.join(map(repr, names))}")
    return names.index(name)


def select(result: Result, title: str, *columns: str) -> Table:
    table = result.tables[position("table", title, [it["title"] for it in result.tables])]
    shown = [it for it in columns or table["columns"] if it not in TARGET_COLUMNS]
    kept = [position("column", it, table["columns"]) for it in shown]
    rows = [[row[at] for at in kept] for row in table["rows"]]
    return Table(title=title, columns=shown, rows=rows)


def render(text: str, results: dict[str, Result]) -> str:
    def block(match: re.Match[str]) -> str:
        name, *choice = map(str.strip, match["selection"].split("|"))
        # A page may hold the place of a result that is not published yet.
        if name not in results and len(match[0].splitlines()) == 2:
            return match[0]
        position("result", name, list(results))
        if choice == ["caption"]:
            shown = []
        else:
            choices = [choice] if choice else [[it["title"]] for it in results[name].tables]
            shown = [select(results[name], *it) for it in choices]
        lines = [f"<!-- figures: {match['selection']} -->"]
        for table in shown:
            lines += [f"**{table['title']}**"] if len(shown) > 1 else []
            lines.append(tables.markdown(table))
        return "\n\n".join([*lines, caption(name, results[name]), "<!-- end -->"])

    written = BLOCK.sub("", text)
    if re.search("^<!-- figures:", written, re.MULTILINE):
        raise Refusal("a `<!-- figures: … -->` has no `<!-- end -->`")
    for table in tables.parse(written):
        if any(FIGURE.fullmatch(cell) for row in table["rows"] for cell in row):
            raise Refusal(
                f"the table under {table['title']!r} has figures that come from no result"
            )
    return BLOCK.sub(block, text)


def changes(new: dict[str, Result]) -> dict[Path, str]:
    """Returns the text of each page that differs from the published results and `new`."""
    results = {it.stem: Result.read(it) for it in sorted(PUBLISHED.glob("*.json"))} | new
    changed = {}
    for page in sorted(PAGES.glob("*.md")):
        text = page.read_text(encoding="utf-8")
        try:
            if (rendered := render(text, results)) != text:
                changed[page] = rendered
        except Refusal as error:
            raise Refusal(f"{page}: {error}") from None
    return changed


def check() -> None:
    if stale := ", ".join(map(str, changes({}))):
        raise Refusal(
            f"the tables of {stale} differ from their results; run `make bench NAME=publish`"
        )


def publish(runs: list[str]) -> None:
    """Copies the last result of each `NAME` or `NAME=AS` to the manual, and rewrites the tables."""
    new = {}
    for name, _, alias in (it.partition("=") for it in runs):
        result = new[alias or name] = Result.read(RUNS / f"{name}.json")
        if result.exit_code != 0:
            raise Refusal(f"the run {name} failed")
        if "generated" in result.data.values():
            raise Refusal(f"{name} ran on a generated stand-in; set ENGRAM_DATA and run it again")
    for page, text in changes(new).items():
        page.write_text(text, encoding="utf-8")
        print(f"Wrote {page}; check that its prose agrees with the tables.")
    for name, result in new.items():
        result.write(PUBLISHED / f"{name}.json")
        print(f"Wrote {PUBLISHED / name}.json; `<!-- figures: {name} -->` shows it on a page.")
