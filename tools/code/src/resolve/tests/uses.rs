//! Uses that are not calls, across files and in rare places.

use super::{Files, edges, project};
use crate::resolve::Relation;

#[test]
fn a_name_of_a_missing_module_is_unresolved_whether_or_not_it_is_called() {
    let files: Files = &[
        (
            "p/a.py",
            "from . import gone\nfrom .lost import *\ngone.called()\nx = [gone.named]\n",
        ),
        ("go.mod", "module example.com/m\n"),
        (
            "a.go",
            "package a\nimport \"example.com/m/gone\"\nfunc f() { gone.called(gone.named) }\n",
        ),
    ];
    for path in ["p/a.py", "a.go"] {
        let resolved = project(files).resolve(path);
        let lists = [
            (resolved.unresolved, "called"),
            (resolved.unresolved_references, "named"),
        ];
        for (list, name) in lists {
            let mut open = list.iter().filter(|it| it.reason.may_be_internal());
            assert!(open.any(|it| it.name == name), "{path}: {list:?}");
        }
    }
}

#[test]
fn a_name_of_another_go_package_is_used_by_the_function_that_has_it() {
    let project = project(&[
        ("go.mod", "module example.com/m\n"),
        ("p/p.go", "package p\ntype T int\nfunc Key() {}\n"),
        (
            "a.go",
            "package a\nimport \"example.com/m/p\"\nfunc f(t p.T) { sort(p.Key) }\n",
        ),
    ]);
    assert_eq!(
        edges(&project, "a.go", Relation::References),
        ["f -> p/p.go:T", "f -> p/p.go:Key"]
    );
}

#[test]
fn a_rust_type_can_name_a_constant_or_a_macro() {
    let text = "const LEN: usize = 1;
struct URL;
macro_rules! byte { () => { u8 } }
fn f(a: Array<URL, LEN>, b: byte!()) {}
fn g<const LEN: usize, URL>(a: Array<URL, LEN>) {}
";
    let project = project(&[("lib.rs", text)]);
    assert_eq!(
        edges(&project, "lib.rs", Relation::References),
        ["f -> lib.rs:URL", "f -> lib.rs:LEN"]
    );
    assert_eq!(
        edges(&project, "lib.rs", Relation::Calls),
        ["f -> lib.rs:byte"]
    );
}

#[test]
fn a_script_can_name_a_member_by_a_string_and_a_type_by_an_import() {
    let user = "import { A } from './a'
function f(a: A) { a['hidden']() }
function g(b: import('./a').B) {}
";
    let used = "export class A { private hidden() {} }\nexport interface B {}\n";
    let project = project(&[("a.ts", used), ("b.ts", user)]);
    assert_eq!(
        edges(&project, "b.ts", Relation::References),
        ["f -> a.ts:A", "f -> a.ts:A.hidden", "g -> a.ts:B"]
    );
}
