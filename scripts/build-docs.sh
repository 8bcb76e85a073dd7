#!/usr/bin/env bash
# Builds the manual as a searchable site in target/docs, with mdBook.
# The table of contents follows docs/README.md, so a new page needs only its link there.
set -euo pipefail
cd "$(dirname "$0")/.."

prefix="${XDG_CACHE_HOME:-$HOME/.cache}/engram/mdbook"
PATH="$PATH:$prefix/bin"
if ! command -v mdbook >/dev/null; then
  if ! command -v micromamba >/dev/null; then
    echo "mdBook is missing. Install it with your package manager, or with: cargo install --locked mdbook" >&2
    exit 1
  fi
  echo "mdBook is missing: installing it into $prefix"
  micromamba create --yes --quiet --prefix "$prefix" --override-channels -c conda-forge 'mdbook=0.5'
fi

book="$(mktemp -d)"
trap 'rm -rf "$book"' EXIT
cp docs/book.toml "$book"

# Pages also link to files outside docs, so the book keeps the layout of the repository.
python3 - "$book/src" <<'END'
import os
import re
import shutil
import sys
from pathlib import Path

SOURCE = Path(sys.argv[1])
HOME, INDEX = Path("README.md"), Path("docs/README.md")
# Code is matched too, so that brackets inside it do not count as a link.
LINK = re.compile(r"```.*?```|`[^`]*`|\[(?P<text>[^][]*)\]\((?P<file>[^):#\s]+)(#[^)]*)?\)", re.S)
pages, listed = {}, set()


def target(page, link):
    return Path(os.path.normpath(page.parent / link["file"]))


def targets(page, text):
    return [target(page, link) for link in LINK.finditer(text) if link["file"]]


def copy(path):
    """Copies a file and all that it links to. A link to a directory becomes plain text."""
    if path in pages or path.is_dir():
        return
    (SOURCE / path).parent.mkdir(parents=True, exist_ok=True)
    if path.suffix != ".md":
        shutil.copyfile(path, SOURCE / path)
        return
    text = pages[path] = path.read_text("utf-8")
    for linked in targets(path, text):
        if not linked.exists():
            sys.exit(f"{path} links to {linked}, which does not exist")
        copy(linked)
    text = LINK.sub(lambda it: it["text"] if it["file"] and target(path, it).is_dir() else it[0], text)
    (SOURCE / path).write_text(text, "utf-8")


def chapters(paths, indent=""):
    """Lists each page once, with the pages of a folder below its README."""
    for path in paths:
        if path in listed or path not in pages:
            continue
        listed.add(path)
        title = re.match("# (.*)", pages[path])
        yield f"{indent}- [{title[1] if title else path}]({path})"
        if path.name == "README.md" and path not in (HOME, INDEX):
            beside = [it for it in targets(path, pages[path]) if it.parent == path.parent]
            yield from chapters(beside, indent + "  ")


copy(HOME)
summary = ["# Summary", *chapters([HOME, INDEX])]
for section in pages[INDEX].split("\n## ")[1:]:
    summary += [f"\n# {section.splitlines()[0]}\n", *chapters(targets(INDEX, section))]
if others := list(chapters(sorted(pages))):
    summary += ["\n# Other pages\n", *others]
(SOURCE / "SUMMARY.md").write_text("\n".join(summary) + "\n", "utf-8")
END

mdbook build "$book" --dest-dir "$PWD/target/docs"
echo "Open target/docs/index.html"
