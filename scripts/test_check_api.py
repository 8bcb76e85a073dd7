#!/usr/bin/env python3
"""Tests check_api.py on a workspace of two small crates. Called by `make check-api`."""

import os
import tempfile
import unittest
from pathlib import Path
from unittest import mock

import check_api

SHAPES = """
#[derive(Clone, Debug)]
pub struct Point { pub x: u32 }
pub struct Handle { inner: u8 }
#[non_exhaustive]
pub struct Options { pub depth: u32 }
pub enum Kind { Plain, Sized { bytes: u64 } }
#[non_exhaustive]
pub enum Error { Full }
pub type Outcome<T> = Result<T, Error>;
pub trait Store { fn get(&self) -> u8; fn len(&self) -> usize { 0 } }
impl Point { pub const fn new(x: u32) -> Self { Self { x } } }
pub fn open(options: &Options) -> Outcome<Handle> { Err(Error::Full) }
pub fn close() {}
pub fn show(point: Point) {}
pub mod wire { pub struct Point; }
#[doc(hidden)]
pub fn internal() {}
"""


def workspace(top: str, bottom: str = "") -> check_api.Workspace:
    with tempfile.TemporaryDirectory() as scratch:
        root = Path(scratch)
        (root / "Cargo.toml").write_text('[workspace]\nresolver = "3"\nmembers = ["top"]\n')
        crates = (("top", top, 'bottom.path = "../bottom"'), ("bottom", bottom, ""))
        for name, source, dependencies in crates:
            (root / name / "src").mkdir(parents=True)
            (root / name / "src/lib.rs").write_text("#![allow(unused)]\n" + source)
            (root / name / "Cargo.toml").write_text(
                f'[package]\nname = "{name}"\nedition = "2024"\n[dependencies]\n{dependencies}\n'
            )
        with mock.patch.dict(os.environ, CARGO_TARGET_DIR=str(root / "target")):
            # CI's wrapper would lint these crates.
            os.environ.pop("RUSTC_WORKSPACE_WRAPPER", None)
            return check_api.Workspace(check_api.document(root))


def edited(*changes: tuple[str, str]) -> str:
    source = SHAPES
    for old, new in changes:
        assert source.count(old) == 1, old
        source = source.replace(old, new)
    return source


class Comparison(unittest.TestCase):
    released: set[str]
    maxDiff = None

    @classmethod
    def setUpClass(cls) -> None:
        cls.released = check_api.facts(workspace(f"pub mod shapes {{ {SHAPES} }}"))

    def after_move(self, source: str) -> list[str]:
        """What breaks if `source` is in a private module of another crate, and re-exported."""
        bottom = f"mod private {{ {source} }} pub mod moved {{ pub use crate::private::*; }}"
        return check_api.breaks(
            self.released, workspace("pub use bottom::moved as shapes;", bottom)
        )

    def test_moves_and_additions_break_nothing(self) -> None:
        source = edited(
            ("inner: u8", "inner: u16, pub id: u8"),
            ("pub depth: u32", "pub depth: u32, pub width: u32"),
            ("#[non_exhaustive]\npub enum", "#[cfg_attr(doc, non_exhaustive)]\npub enum"),
            ("{ Full }", "{ Full, Empty }"),
            ("fn get(&self) -> u8;", "fn get(&self) -> u8 { 0 } fn put(&self) {}"),
            ("-> Self", "-> Point"),
            ("options: &Options) -> Outcome<Handle>", "with: &Options) -> Result<Handle, Error>"),
            ("pub fn close", "#[doc(hidden)] pub fn close"),
            ("fn internal", "fn renamed"),
        )
        self.assertEqual(self.after_move(source), [])

    def test_each_kind_of_break_is_reported(self) -> None:
        source = edited(
            ("Clone, Debug", "Debug"),
            ("pub x: u32", "pub x: u32, #[doc(hidden)] pub y: u32"),
            ("const fn new(x: u32) -> Self { Self { x } }", "fn new(x: u32) -> Self { todo!() }"),
            ("inner: u8", "inner: std::cell::Cell<u8>"),
            ("pub depth: u32", "pub depth: u64"),
            ("Plain,", "Plain, Extra,"),
            ("Sized {", "#[non_exhaustive] Sized {"),
            ("usize { 0 }", "usize; fn put(&self);"),
            ("pub fn close() {}", ""),
            ("point: Point", "point: wire::Point"),
        )
        found = [
            " ".join(it.replace("top::shapes::", "").split()) for it in self.after_move(source)
        ]
        expected = [
            "lost: Handle implements std::RefUnwindSafe",
            "lost: Handle implements std::Sync",
            "lost: Kind::Sized has the shape struct",
            "lost: Kind::Sized is exhaustive",
            "changed: Options.depth: u32 to: Options.depth: u64",
            "lost: Point implements std::Clone",
            "lost: Point::new is const",
            "lost: close() = close()",
            "lost: close(): fn()",
            "changed: show(): fn(Point) to: show(): fn(wire::Point)",
            "new: Kind needs Extra",
            "new: Point needs y",
            "new: Store needs len",
            "new: Store needs put",
        ]
        self.assertEqual(found, expected)

    def test_only_a_boxed_send_future_stands_for_an_async_function(self) -> None:
        boxed = "get(): fn<'a>(&'a str) -> futures_core::BoxFuture<'a, std::Option<u8>>"
        self.assertEqual(check_api.as_async(boxed), "get(): async fn(&str) -> std::Option<u8>")
        local = boxed.replace("BoxFuture", "LocalBoxFuture")
        self.assertEqual(check_api.as_async(local), local)

    def test_an_addition_must_be_hidden_or_listed(self) -> None:
        source = edited(("pub depth: u32", "pub depth: u32, pub width: u32"))
        source += """
            impl Point { pub fn flip(&self) {} #[doc(hidden)] pub fn raw(&self) {} }
            pub struct Line;
            pub mod wanted { pub fn draw() {} }
            #[doc(hidden)] pub mod unstable { pub struct Arc; }
        """
        added = check_api.additions(self.released, workspace(f"pub mod shapes {{ {source} }}"))
        expected = [
            "added: top::shapes::Line",
            "added: top::shapes::Options.width",
            "added: top::shapes::Point::flip",
            "listed, but no addition: top::gone",
        ]
        listed = "# A comment\ntop::shapes::wanted\ntop::gone\n"
        self.assertEqual(check_api.unintended(added, listed), expected)

    def test_a_move_without_a_re_export_is_reported(self) -> None:
        found = check_api.breaks(self.released, workspace("", f"pub mod shapes {{ {SHAPES} }}"))
        self.assertIn("lost: top::shapes::Point = top::shapes::Point", found)


if __name__ == "__main__":
    unittest.main()
