#!/usr/bin/env python3
"""Compares the public Rust API with that of each release. Called by `make check-api`.

An API is a set of facts, one per line, read from rustdoc's JSON. Every fact of a release must still
hold. Re-exports are followed across the workspace and a type is named by its released path, so
moving an item to another module or crate changes no fact. What the latest release lacks must be
hidden, or listed as intended.
"""

import argparse
import json
import lzma
import os
import re
import subprocess
import sys
import tempfile
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any, NamedTuple

ROOT = Path(__file__).resolve().parent.parent
RELEASED = "engram-node/tests/golden/*/interfaces/rust.txt.xz"
INTENDED = "scripts/api-additions.txt"
NOT_PRODUCT = (
    "engram_benches",
    "engram_fuzz",
    "engram_jepsen",
    "engram_serializability",
    "engram_simulation",
    "engram_tck",
)
# The compiler's own traits, which a program cannot name.
UNSTABLE_TRAITS = ("Freeze", "StructuralPartialEq", "TrivialClone", "UnsafeUnpin")

# `PATH = NAME`: a public path, and the path by which the other facts name its item.
ALIAS = " = "
# `NAME needs MEMBER`: a literal, a match or an implementation has to mention the member.
NEEDS = " needs "
EXHAUSTIVE = " is exhaustive"

# openraft's macro writes this type, whose parameters differ between its alpha and its stable
# release. Engram's own name for it, `runtime::Payload`, is still compared.
DEFINED_BY_OPENRAFT = "::runtime::Types implements openraft::RaftTypeConfig::Payload: "

Json = Any


def document(workspace: Path, *options: str) -> list[Json]:
    """Runs rustdoc on the product's libraries.

    `cargo doc` would check every crate again. `cargo test --doc` hands rustdoc the libraries that
    the tests have built, so this runs it with a rustdoc that writes JSON instead of testing.
    """
    with tempfile.TemporaryDirectory() as scratch:
        # With RUSTC_BOOTSTRAP in cargo's own environment, dependencies would be compiled again.
        wrapper = Path(scratch, "rustdoc")
        skipped = "|".join(f'*" --crate-name {name} "*' for name in NOT_PRODUCT)
        wrapper.write_text(
            "#!/bin/sh\n"
            f'case " $* " in {skipped}) exit ;; esac\n'
            'for word; do shift; [ "$word" = --test ] || set -- "$@" "$word"; done\n'
            'RUSTC_BOOTSTRAP=1 exec rustdoc "$@" -Z unstable-options --output-format json'
            ' --document-hidden-items --cap-lints allow -o "$JSON_DIR"\n'
        )
        wrapper.chmod(0o755)
        subprocess.run(
            [os.environ.get("CARGO", "cargo"), "test", "-q", "--doc", "--workspace", *options],
            cwd=workspace,
            env=os.environ | {"RUSTDOC": str(wrapper), "JSON_DIR": scratch},
            check=True,
        )
        return [json.loads(file.read_bytes()) for file in sorted(Path(scratch).glob("*.json"))]


def tagged(value: Json) -> tuple[str, Json]:
    """The variant of a serialised enum, and its content."""
    return (value, None) if isinstance(value, str) else next(iter(value.items()))


def is_hidden(item: Json) -> bool:
    return any("doc(hidden)" in str(attribute) for attribute in item["attrs"])


def enclose(opening: str, parts: Iterable[str], closing: str = "") -> str:
    text = ", ".join(parts)
    return f"{opening}{text}{closing}" if text else ""


class Ref(NamedTuple):
    crate: str
    id: int


class Export(NamedTuple):
    name: str
    # An item of the workspace, or the name of a foreign one.
    target: Ref | str
    hidden: bool


class Workspace:
    """The crates' items, linked across crates."""

    def __init__(self, documents: Iterable[Json]) -> None:
        self.crates = {it["index"][str(it["root"])]["name"]: it for it in documents}
        self.definitions = {
            (summary["kind"], *summary["path"]): Ref(name, int(id))
            for name, crate in self.crates.items()
            for id, summary in crate["paths"].items()
            if summary["crate_id"] == 0 and id in crate["index"]
        }

    def item(self, ref: Ref) -> Json:
        return self.crates[ref.crate]["index"][str(ref.id)]

    def resolve(self, crate: str, id: int | None, written: str) -> Ref | str:
        item = self.crates[crate]["index"].get(str(id))
        if item and item["crate_id"] == 0:
            return Ref(crate, item["id"])
        summary = self.crates[crate]["paths"].get(str(id))
        path = summary["path"] if summary else written.split("::")
        if summary and (found := self.definitions.get((summary["kind"], *path))):
            return found
        if not summary or path[0] in self.crates:
            return f"?{path[-1]}"
        # Libraries move their items between private modules.
        return f"{'std' if path[0] in ('core', 'alloc') else path[0]}::{path[-1]}"

    def exports(self, module: Ref, globbing: tuple[Ref, ...] = ()) -> list[Export]:
        kind, inner = tagged(self.item(module)["inner"])
        named, globbed = [], []
        for id in inner["items" if kind == "module" else "variants"]:
            item = self.item(Ref(module.crate, id))
            hidden, use = is_hidden(item), item["inner"].get("use")
            if not use:
                if item["name"] and not item["inner"].get("module", {}).get("is_stripped"):
                    named.append(Export(item["name"], Ref(module.crate, id), hidden))
                continue
            target = self.resolve(module.crate, use["id"], use["source"])
            if isinstance(target, str):
                named.append(Export("*" if use["is_glob"] else use["name"], target, hidden))
            elif not use["is_glob"]:
                named.append(Export(use["name"], target, hidden or is_hidden(self.item(target))))
            elif target not in globbing:
                inherited = self.exports(target, (*globbing, module))
                globbed += [it._replace(hidden=it.hidden or hidden) for it in inherited]
        taken = {self.slot(it) for it in named}
        return named + [it for it in globbed if self.slot(it) not in taken]

    def slot(self, export: Export) -> tuple[str, str]:
        """The name with its namespace: a module and a function may share a name."""
        kind = tagged(self.item(export.target)["inner"])[0] if type(export.target) is Ref else ""
        suffixes = {"function": "()", "macro": "!"}
        return export.name, suffixes.get(kind, "")

    def paths(self, hidden: bool) -> Iterator[tuple[str, Ref | str]]:
        def below(prefix: str, parents: tuple[Ref, ...]) -> Iterator[tuple[str, Ref | str]]:
            for export in self.exports(parents[-1]):
                if hidden or not export.hidden:
                    path, target = f"{prefix}::{''.join(self.slot(export))}", export.target
                    if isinstance(target, Ref) and "module" in self.item(target)["inner"]:
                        yield path, "module"
                        if target not in parents:
                            yield from below(path, (*parents, target))
                    else:
                        yield path, target

        for name, crate in self.crates.items():
            yield from below(name, (Ref(name, crate["root"]),))


@dataclass(frozen=True)
class Printer:
    """Writes the types of one crate as text."""

    workspace: Workspace
    names: Mapping[Ref, str]
    crate: str
    # What `Self` and the parameters of a type alias stand for.
    bindings: Mapping[str, str] = field(default_factory=dict)

    def path(self, path: Json) -> str:
        target = self.workspace.resolve(self.crate, path["id"], path["path"])
        if isinstance(target, str):
            return target + self.arguments(path["args"])
        item = self.workspace.item(target)
        if alias := item["inner"].get("type_alias"):
            inside = replace(self, crate=target.crate)
            parameters = alias["generics"]["params"]
            defaults = {it["name"]: it["kind"].get("type", {}).get("default") for it in parameters}
            bindings = {name: inside.type(it) for name, it in defaults.items() if it}
            given = path["args"]["angle_bracketed"]["args"] if path["args"] else []
            bindings |= zip(defaults, map(self.argument, given), strict=False)
            return replace(inside, bindings=bindings).type(alias["type"])
        return self.names.get(target, f"?{item['name']}") + self.arguments(path["args"])

    def argument(self, argument: Json) -> str:
        kind, it = tagged(argument)
        if kind == "type":
            return self.type(it)
        return self.bindings.get(it, str(it)) if kind == "lifetime" else it["expr"] if it else "_"

    def arguments(self, arguments: Json) -> str:
        kind, it = tagged(arguments or "none")
        if kind == "parenthesized":
            return f"({', '.join(map(self.type, it['inputs']))}){self.output(it)}"
        if kind != "angle_bracketed":
            return ""
        parts = [part for part in map(self.argument, it["args"]) if part != "'_"]
        for constraint in it["constraints"]:
            kind, bound = tagged(constraint["binding"])
            value = self.argument(bound) if kind == "equality" else self.bounds(bound)
            parts.append(f"{constraint['name']}: {value}")
        return enclose("<", parts, ">")

    def bounds(self, bounds: Json) -> str:
        def one(kind: str, it: Json) -> str:
            if kind == "trait_bound":
                return ("maybe " if it["modifier"] == "maybe" else "") + self.path(it["trait"])
            if kind == "use":
                return f"use<{', '.join(tagged(captured)[1] for captured in it)}>"
            return str(it)

        return " + ".join(sorted(one(*tagged(bound)) for bound in bounds))

    def output(self, signature: Json) -> str:
        return f" -> {self.type(signature['output'])}" if signature["output"] else ""

    def signature(self, signature: Json) -> str:
        inputs = (("self: " if n == "self" else "") + self.type(t) for n, t in signature["inputs"])
        return f"({', '.join(inputs)}){self.output(signature)}"

    def type(self, value: Json) -> str:
        kind, it = tagged(value)
        match kind:
            case "resolved_path":
                return self.path(it)
            case "generic" | "primitive":
                return self.bindings.get(it, str(it))
            case "tuple":
                return f"({', '.join(map(self.type, it))})"
            case "slice":
                return f"[{self.type(it)}]"
            case "array":
                return f"[{self.type(it['type'])}; {it['len']}]"
            case "borrowed_ref" | "raw_pointer":
                lifetime = self.bindings.get(it.get("lifetime"), it.get("lifetime"))
                sign = "&" if kind == "borrowed_ref" else "*"
                sign += f"{lifetime} " if lifetime not in (None, "'_") else ""
                return sign + ("mut " if it["is_mutable"] else "") + self.type(it["type"])
            case "impl_trait":
                return f"impl {self.bounds(it)}"
            case "dyn_trait":
                traits = sorted(self.path(bound["trait"]) for bound in it["traits"])
                return "dyn " + " + ".join(filter(None, [*traits, it["lifetime"]]))
            case "function_pointer":
                return f"fn{self.signature(it['sig'])}"
            case "qualified_path":
                trait = f" as {self.path(it['trait'])}" if it["trait"] else ""
                arguments = self.arguments(it["args"])
                return f"<{self.type(it['self_type'])}{trait}>::{it['name']}{arguments}"
        raise ValueError(f"rustdoc wrote an unknown kind of type: {kind}")

    def generics(self, generics: Json) -> tuple[str, str]:
        """The parameters, and all bounds as a `where` clause."""
        parameters, clauses = [], []
        for parameter in generics["params"]:
            name, (kind, it) = parameter["name"], tagged(parameter["kind"])
            if it.get("is_synthetic"):
                continue
            default = kind == "type" and it["default"]
            parameters.append(f"{name} or {self.type(default)}" if default else name)
            clauses += [f"{name}: {self.bounds([bound])}" for bound in it.get("bounds", [])]
            clauses += [f"{name}: {lifetime}" for lifetime in it.get("outlives", [])]
        for _, it in map(tagged, generics["where_predicates"]):
            clauses += [
                f"{self.type(it['type'])}: {self.bounds([b])}" for b in it.get("bounds", [])
            ]
            clauses += [f"{it['lifetime']}: {lifetime}" for lifetime in it.get("outlives", [])]
        return enclose("<", parameters, ">"), enclose(" where ", sorted(clauses))


@dataclass(frozen=True)
class Describer(Printer):
    """Lists the facts about the items of one crate."""

    hidden: bool = False

    def members(self, ids: Iterable[int | None]) -> list[Json]:
        items = (self.workspace.item(Ref(self.crate, id)) for id in ids if id is not None)
        return [item for item in items if self.hidden or not is_hidden(item)]

    def describe(self, name: str, item: Json) -> Iterator[str]:
        kind, it = tagged(item["inner"])
        has_generics = isinstance(it, dict) and "generics" in it
        parameters, where = self.generics(it["generics"]) if has_generics else ("", "")
        match kind:
            case "function":
                words = [word for word in ("async", "unsafe") if it["header"][f"is_{word}"]]
                signature = parameters + self.signature(it["sig"]) + where
                yield f"{name}: {' '.join([*words, 'fn'])}{signature}"
                if it["header"]["is_const"]:
                    yield f"{name} is const"
            case "constant" | "assoc_const" | "static":
                yield f"{name}: {'static' if kind == 'static' else 'const'} {self.type(it['type'])}"
            case "type_alias" | "assoc_type":
                value = self.type(it["type"]) if it["type"] else self.bounds(it["bounds"])
                yield f"{name}: type{parameters} {value}{where}"
            case "struct" | "variant":
                shape, body = tagged(it["kind"])
                yield f"{name}: {kind}{parameters}{where}"
                ids = body["fields"] if isinstance(body, dict) else body or []
                fields = self.members(ids)
                yield from (
                    f"{name}.{f['name']}: {self.type(tagged(f['inner'])[1])}" for f in fields
                )
                is_whole = len(fields) == len(ids)
                is_whole &= not (isinstance(body, dict) and body["has_stripped_fields"])
                if is_whole and "non_exhaustive" not in item["attrs"]:
                    yield f"{name} has the shape {shape}"
                    yield from exhaustive(name, fields)
                if it.get("discriminant"):
                    yield f"{name} has the value {it['discriminant']['value']}"
            case "enum":
                yield f"{name}: enum{parameters}{where}"
                variants = self.members(it["variants"])
                for variant in variants:
                    yield from self.describe(f"{name}::{variant['name']}", variant)
                if len(variants) == len(it["variants"]) and "non_exhaustive" not in item["attrs"]:
                    yield from exhaustive(name, variants)
            case "trait":
                unsafe = "unsafe " if it["is_unsafe"] else ""
                yield (
                    f"{name}: {unsafe}trait{parameters} {self.bounds(it['bounds'])}".strip() + where
                )
                if it["is_dyn_compatible"]:
                    yield f"{name} is dyn compatible"
                members = self.members(it["items"])
                for member in members:
                    yield from self.describe(f"{name}::{member['name']}", member)
                yield from exhaustive(name, filter(is_required, members))
            case _:
                yield f"{name}: {kind}"

    def implementation(self, block: Json) -> Iterator[str]:
        if block["blanket_impl"] or block["is_negative"]:
            return
        subject = self.type(block["for"])
        inside = replace(self, bindings={"Self": subject})
        parameters, where = inside.generics(block["generics"])
        trait = inside.path(block["trait"]) if block["trait"] else ""
        # A program cannot rely on what it cannot name.
        if "?" in subject + trait or trait.removeprefix("std::") in UNSTABLE_TRAITS:
            return
        if trait:
            subject = f"{subject} implements {trait}"
            yield subject + (f" for all {parameters}{where}" if where else "")
        for member in self.members(block["items"]):
            if not trait or "assoc_type" in member["inner"]:
                facts = inside.describe(f"{subject}::{member['name']}", member)
                yield from (fact + where for fact in facts)


def is_required(member: Json) -> bool:
    kind, it = tagged(member["inner"])
    return not it[{"function": "has_body", "assoc_const": "value", "assoc_type": "type"}[kind]]


def exhaustive(name: str, members: Iterable[Json]) -> list[str]:
    return [name + EXHAUSTIVE, *(name + NEEDS + member["name"] for member in members)]


def facts(workspace: Workspace, released: set[str] | None = None, hidden: bool = False) -> set[str]:
    """The API to freeze, or the API to compare with `released`, in that release's names.

    Hidden items are not promised, but they can keep or break a promise.
    """
    paths = sorted(workspace.paths(hidden), key=lambda it: (it[0].count("::"), it[0]))
    aliases = dict(fact.split(ALIAS) for fact in released or () if ALIAS in fact)
    names: dict[Ref, str] = {}
    for path, target in sorted(paths, key=lambda it: aliases.get(it[0]) != it[0]):
        if isinstance(target, Ref) and (released is None or path in aliases):
            names.setdefault(target, aliases.get(path, path))

    found = {
        path + ALIAS + (it if isinstance(it, str) else names.get(it, path)) for path, it in paths
    }
    for ref, name in names.items():
        describer = Describer(workspace, names, ref.crate, hidden=hidden)
        found.update(describer.describe(name, workspace.item(ref)))
    for crate, documented in workspace.crates.items():
        describer = Describer(workspace, names, crate, hidden=hidden)
        for item in documented["index"].values():
            if (
                "impl" in item["inner"]
                and item["crate_id"] == 0
                and (hidden or not is_hidden(item))
            ):
                found.update(describer.implementation(item["inner"]["impl"]))
    return found


def as_async(fact: str) -> str:
    """A function that returns a boxed `Send` future, as the `async fn` whose callers it serves."""
    boxed = r"(.*): fn(?:<'a>)?(\(.*\)) -> futures_core::BoxFuture<(?:'a, |'static, )?(.*)>"
    if not (match := re.fullmatch(boxed, fact)):
        return fact
    name, parameters, output = match.groups()
    return f"{name}: async fn{parameters} -> {output}".replace("&'a ", "&")


def breaks(released: set[str], workspace: Workspace) -> list[str]:
    current = facts(workspace, released, hidden=True)
    changed = {fact.split(": ")[0]: fact for fact in current - released if ": " in fact}
    found = []
    for fact in sorted(released - current - set(map(as_async, current))):
        if now := changed.get(fact.split(": ")[0]):
            if DEFINED_BY_OPENRAFT not in fact:
                found.append(f"changed: {fact}\n     to: {now}")
        elif NEEDS not in fact:
            found.append(f"lost: {fact}")
    for fact in sorted(current - released):
        if NEEDS in fact and fact.split(NEEDS)[0] + EXHAUSTIVE in released:
            found.append(f"new: {fact}")
    return found


def additions(released: set[str], workspace: Workspace) -> set[str]:
    """The new public paths, and the new members of released items."""

    def names(api: set[str]) -> set[str]:
        items = (fact for fact in api if " implements " not in fact)
        return {match[1] for fact in items if (match := re.match(f"(.*?)(: |{ALIAS})", fact))}

    return names(facts(workspace, released)) - names(released)


def unintended(added: set[str], listed: str) -> list[str]:
    """Compares the additions with a list of names. A module's name covers its items."""
    intended = {line for line in listed.splitlines() if line and not line.startswith("#")}
    modules = tuple(f"{name}::" for name in intended)
    unlisted = (name for name in added - intended if not name.startswith(modules))
    return sorted(
        [f"added: {name}" for name in unlisted]
        + [f"listed, but no addition: {name}" for name in intended - added]
    )


def freeze(workspace: Workspace, file: Path) -> None:
    file.parent.mkdir(parents=True, exist_ok=True)
    with lzma.open(file, "xt", encoding="utf-8") as lines:
        lines.writelines(f"{fact}\n" for fact in sorted(facts(workspace)))


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--workspace", type=Path, default=ROOT, help="the source to document")
    parser.add_argument("--freeze", type=Path, metavar="FILE", help="write the API to a new file")
    arguments = parser.parse_args()
    workspace = Workspace(document(arguments.workspace, "--locked"))
    if arguments.freeze:
        freeze(workspace, arguments.freeze)
        return 0

    files = sorted(ROOT.glob(RELEASED), key=lambda it: [*map(int, it.parts[-3].split("."))])
    if not files:
        sys.exit(f"no file matches {RELEASED}")
    broken = False
    for file in files:
        released = set(lzma.decompress(file.read_bytes()).decode().splitlines())
        found = breaks(released, workspace)
        summary = f"{len(released)} facts, {len(found)} broken"
        print(*found, f"Rust API of {file.parent.parent.name}: {summary}", sep="\n")
        broken |= bool(found)
    if broken:
        print("These changes break released programs. Keep the old form beside the new one.")
    if found := unintended(additions(released, workspace), (ROOT / INTENDED).read_text()):
        print(*found, sep="\n")
        print(f"Make a new item private or #[doc(hidden)]. {INTENDED} lists what users need.")
    return int(broken or bool(found))


if __name__ == "__main__":
    sys.exit(main())
