use super::{check, edges, project};
use crate::languages::{SymbolKind, extract};
use crate::resolve::{How, Relation};

const A: (&str, &str) = ("pkg/a.py", "def run(): pass\ndef _hidden(): pass\n");
const B: (&str, &str) = (
    "pkg/b.py",
    "__all__ = ['run']\ndef run(): pass\ndef unlisted(): pass\n",
);
const PACKAGE: (&str, &str) = (
    "pkg/__init__.py",
    "from . import a\nfrom .b import run as start\n",
);

#[test]
fn locals_and_parameters_shadow() {
    check(&[(
        "m.py",
        "
def run(): pass
def by_parameter(run):
    run()  # => run dynamic
def by_later_assignment():
    run()  # => run dynamic
    run = input()  # => input external
def by_nested_function():
    def run(): pass
    run()  # => run m.py:by_nested_function.run
def by_other_bindings(xs):
    [run() for run in xs]  # => run dynamic
    (lambda run: run())(1)  # => run dynamic
    run()  # => run m.py:run
def by_with(x):
    with x as (run, _):
        run()  # => run dynamic
def by_except():
    try: pass
    except OSError as run:
        run()  # => run dynamic
def by_case(x):
    match x:
        case [run]:
            run()  # => run dynamic
class C:
    def run(self):
        run()  # => run m.py:run
",
    )]);
}

#[test]
fn imports_tell_equal_names_apart() {
    let project = check(&[
        A,
        B,
        PACKAGE,
        (
            "main.py",
            "
import pkg.a, pkg.b as other, json
from pkg.a import run as go
from pkg import start, a
go()  # => go pkg/a.py:run
other.run()  # => run pkg/b.py:run
pkg.a.run()  # => run pkg/a.py:run
a.run()  # => run pkg/a.py:run
start()  # => start pkg/b.py:run
json.run()  # => run external
a.absent()  # => absent not_found
run()  # => run external
",
        ),
        (
            "pkg/sub/c.py",
            "from ..b import run\nrun()  # => run pkg/b.py:run\n",
        ),
    ]);
    assert_eq!(
        edges(&project, "pkg/sub/c.py", Relation::Imports),
        ["file -> pkg/b.py", "file -> pkg/b.py:run"]
    );
}

#[test]
fn glob_imports_take_public_names() {
    check(&[
        A,
        B,
        PACKAGE,
        (
            "one.py",
            "from pkg.a import *\nrun(); _hidden()  # => run pkg/a.py:run, _hidden external",
        ),
        (
            "two.py",
            "from pkg.b import *\nrun(); unlisted()  # => run pkg/b.py:run, unlisted external",
        ),
        (
            "both.py",
            "from one import *\nfrom two import *\nrun()  # => run ambiguous",
        ),
    ]);
}

const CLASSES: &str = "
from typing import Optional
class Base:
    def __init__(self): pass
    def save(self): pass
class Left(Base): pass
class Right(Base):
    def save(self): pass
class User(Left, Right):
    def __init__(self, peer: 'Base'):
        super().__init__()  # => __init__ m.py:Base.__init__
        self.peer = peer
        self.right = None
        self.right = Right()  # => Right m.py:Right m.py:Base.__init__
    @property
    def left(self) -> Left: pass
    @classmethod
    def make(cls):
        cls.make()  # => make m.py:User.make
    @staticmethod
    def free(self):
        self.save()  # => save unknown_receiver
    def work(self, maybe: Optional[Right], many: list[Base], anything):
        self.save()  # => save m.py:Right.save
        self.peer.save()  # => save m.py:Base.save
        self.right.save()  # => save m.py:Right.save
        self.left.save()  # => save m.py:Base.save
        maybe.save()  # => save m.py:Right.save
        for one in many:
            one.save()  # => save m.py:Base.save
        anything.save()  # => save unknown_receiver
        either = Left() if anything else Right()
        either.save()  # => save m.py:Base.save m.py:Right.save
class Hidden(dict, Base):
    def work(self):
        self.save(); self.keys()  # => save ambiguous, keys external
";

#[test]
fn methods_follow_types_and_the_resolution_order() {
    let project = check(&[("m.py", CLASSES)]);
    let implements = edges(&project, "m.py", Relation::Implements);
    assert!(implements.contains(&"User -> m.py:Right".to_owned()));
    assert!(implements.contains(&"Right.save -> m.py:Base.save".to_owned()));
}

#[test]
fn each_call_says_how_it_was_resolved() {
    let text = "from pkg.a import run\nclass C:\n def f(self, c: 'C'):\n  run()\n  self.f()\n  c.f()\n  C().f()\n";
    let resolved = project(&[A, PACKAGE, ("m.py", text)]).resolve("m.py");
    let calls = resolved
        .references
        .iter()
        .filter(|at| at.relation == Relation::Calls);
    let hows: Vec<_> = calls.map(|at| at.how).collect();
    assert_eq!(
        hows,
        [
            How::Import,
            How::Receiver,
            How::DeclaredType,
            How::Scope,
            How::InferredType
        ]
    );
}

#[test]
fn symbols_have_ranges_signatures_and_docs() {
    let text = "\u{feff}'''About.'''\r\nclass A:\r\n    @wraps\r\n    def f(\r\n        self,\r\n    ) -> int:\r\n        '''Counts.'''\r\n";
    let facts = extract("m.py", text);
    let method = &facts.symbols[1];
    assert_eq!(
        (facts.doc.as_str(), facts.has_syntax_errors),
        ("About.", false)
    );
    assert_eq!(
        (method.qualified.as_str(), method.kind, method.parent),
        ("A.f", SymbolKind::Method, Some(0))
    );
    assert_eq!((method.start_line, method.end_line), (3, 7));
    assert_eq!(
        (method.signature.as_str(), method.doc.as_str()),
        ("def f(self) -> int", "Counts.")
    );
}

#[test]
fn uses_that_are_not_calls_are_references() {
    let text = "
from pkg.a import run
from .gone import lost as found
LIMIT = 1
class Item:
    @property
    def size(self): pass
    def weight(self): pass
def weight(): pass
def key(): pass
def order(xs: 'list[Item]', item: Item, other):
    sorted(xs, key=weight)
    local = LIMIT
    found(run, local, len, item.size, other.weight, other.field)
def bounded[T: Item](weight): return weight
";
    let project = project(&[A, PACKAGE, ("m.py", text)]);
    let expected = [
        "order -> m.py:Item",
        "order -> m.py:Item",
        "order -> m.py:weight",
        "order -> m.py:LIMIT",
        "order -> pkg/a.py:run",
        "order -> m.py:Item.size",
        "bounded -> m.py:Item",
    ];
    assert_eq!(edges(&project, "m.py", Relation::References), expected);
    let resolved = project.resolve("m.py");
    let open = resolved.unresolved_references.iter();
    assert_eq!(
        Vec::from_iter(open.map(|at| (at.name.as_str(), at.line))),
        [("lost", 3), ("weight", 14)]
    );
    let call = resolved.unresolved.last().unwrap();
    assert!(call.name == "lost" && call.reason.may_be_internal());
}
