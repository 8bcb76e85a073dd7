use super::{check, edges};
use crate::languages::extract;
use crate::resolve::Relation;

const MODULE: (&str, &str) = ("go.mod", "module example.com/app\n");

#[test]
fn declarations_shadow_from_where_they_stand() {
    check(&[
        ("other.go", "package app\nfunc run() {}\n"),
        (
            "main.go",
            "package app
func byParameter(run func()) {
    run() // => run dynamic
}
func byDeclaration(x any) {
    if run := pick(); true {
        run() // => run dynamic
    }
    switch run := x.(type) {
    case func():
        run() // => run dynamic
    }
    run := run() // => run other.go:run
    run() // => run dynamic
}
",
        ),
    ]);
}

#[test]
fn packages_tell_equal_names_apart() {
    let project = check(&[
        MODULE,
        ("a/a.go", "package a\nfunc Run() {}\n"),
        ("b/b.go", "package b\nfunc Run() {}\n"),
        ("c/c.go", "package named\nfunc Run() {}\n"),
        ("d/d.go", "package d\nfunc Dotted() {}\n"),
        (
            "main.go",
            r#"package main
import (
    "fmt"
    "example.com/app/a"
    other "example.com/app/b"
    "example.com/app/c"
    . "example.com/app/d"
)
func main() {
    a.Run() // => Run a/a.go:Run
    other.Run() // => Run b/b.go:Run
    named.Run() // => Run c/c.go:Run
    Dotted() // => Dotted d/d.go:Dotted
    fmt.Run() // => Run external
    a := pick()
    a.Run() // => Run unknown_receiver
}
"#,
        ),
    ]);
    assert_eq!(
        edges(&project, "main.go", Relation::Imports),
        ["file -> a/a.go:Run", "file -> b/b.go:Run"]
    );
}

#[test]
fn methods_follow_types_and_embedding() {
    check(&[
        (
            "types.go",
            "package app
type Base struct{}
type Reader interface { Read() }
type Store struct {
    *Base
    reader Reader
    peers []*Store
}
func Open() (*Store, error) { return &Store{}, nil } // => Store types.go:Store
",
        ),
        (
            "methods.go",
            "package app
func (b *Base) Close() {}
func (s *Store) Get() {
    s.Close() // => Close methods.go:Base.Close
    s.reader.Read() // => Read types.go:Reader.Read
    for _, peer := range s.peers {
        peer.Get() // => Get methods.go:Store.Get
    }
    opened, err := Open()
    opened.Get(); err.Error() // => Get methods.go:Store.Get, Error unknown_receiver
    var base Base
    base.Close() // => Close methods.go:Base.Close
}
",
        ),
    ]);
}

#[test]
fn symbols_have_signatures_and_docs() {
    let facts = extract(
        "a.go",
        "package a\n\n// Store keeps.\ntype Store struct { n int }\n",
    );
    let symbol = &facts.symbols[0];
    assert_eq!(
        (symbol.signature.as_str(), symbol.doc.as_str()),
        ("type Store struct", "Store keeps.")
    );
}

#[test]
fn uses_that_are_not_calls_are_references() {
    let text = "package a
const Limit = 1
type Shape interface{}
type Name string
type Item struct{ Name Name }
func (i *Item) Size() {}
func weight() {}
func order[T Shape](xs []Item, Limit int) { sort(Item{Name: Limit}, weight, xs[0].Size) }
var sizes = map[int]int{Limit: 1}
";
    let project = super::project(&[("a.go", text)]);
    let expected = [
        "Item -> a.go:Name",
        "order -> a.go:Shape",
        "order -> a.go:Item",
        "order -> a.go:weight",
        "order -> a.go:Item.Size",
        "sizes -> a.go:Limit",
    ];
    assert_eq!(edges(&project, "a.go", Relation::References), expected);
}
