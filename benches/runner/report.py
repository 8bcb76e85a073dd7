"""Markdown that is printed as it grows, and the failures that decide the exit code."""

from collections.abc import Sequence

from .tables import row_text


class Report:
    def __init__(self) -> None:
        self.lines: list[str] = []
        self.failures: list[str] = []

    def line(self, text: str) -> None:
        self.lines.append(text)
        print(text, flush=True)

    def paragraph(self, text: str) -> None:
        self.line(f"\n{text}")

    def table(self, *columns: str) -> None:
        self.line("")
        self.row(columns)
        self.row(["---"] * len(columns))

    def row(self, cells: Sequence[object]) -> None:
        self.line(row_text(cells))

    def fail(self, reason: str) -> None:
        """For a wrong answer or an error. A time that misses its target is only reported."""
        self.failures.append(reason)

    def show_failures(self) -> None:
        if self.failures:
            self.paragraph("## Failures")
            self.paragraph("\n".join(f"- {it}" for it in self.failures))


def print_header(title: str, *columns: str) -> None:
    """Begins a table, for a benchmark that keeps no report. The manual selects it by its title."""
    print(f"\n## {title}")
    Report().table(*columns)


def print_row(*cells: object) -> None:
    Report().row(cells)


def verdict(ratio: float, ratio_max: float) -> str:
    return f"{ratio_max:g}: {'met' if ratio <= ratio_max else 'MISSED'}"
