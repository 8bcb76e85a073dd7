use super::{check, edges, project, qualified_names};
use crate::languages::extract;
use crate::resolve::Relation;

#[test]
fn code_around_a_syntax_error_is_resolved() {
    let sources = [
        (
            "a.py",
            "def f(): pass\ndef g():\n    f()  # => f a.py:f\nx = = 1\n",
        ),
        (
            "a.rs",
            "fn f() {}\nfn broken() { let = ; }\nfn g() { f() } // => f a.rs:f\n",
        ),
        (
            "a.ts",
            "function f() {}\nlet x = = ;\nfunction g() { f() } // => f a.ts:f\n",
        ),
        (
            "a.go",
            "package a\nfunc f() {}\nfunc broken() { x := := 1 }\nfunc g() { f() } // => f a.go:f\n",
        ),
    ];
    let project = check(&sources);
    assert!(
        sources
            .iter()
            .all(|(path, _)| project.facts(path).unwrap().has_syntax_errors)
    );
}

#[test]
fn deep_nesting_is_cut_and_the_rest_is_kept() {
    let depth = 20_000;
    let nested = format!("{}{}", "f(".repeat(depth), ")".repeat(depth));
    let chained = format!("f(){}", ".g()".repeat(depth));
    for deep in [nested, chained] {
        for (path, text) in [
            ("a.py", format!("def g(): {deep}\ndef last(): g()")),
            (
                "a.rs",
                format!("fn g() {{ {deep}; m!({deep}) }} fn last() {{ g() }}"),
            ),
            (
                "a.ts",
                format!("function g() {{ {deep} }} function last() {{ g() }}"),
            ),
            (
                "a.go",
                format!("package a\nfunc g() {{ {deep} }}\nfunc last() {{ g() }}\n"),
            ),
        ] {
            let project = project(&[(path, &text)]);
            assert!(project.facts(path).unwrap().is_truncated, "{path}");
            assert_eq!(
                edges(&project, path, Relation::Calls),
                [format!("last -> {path}:g")]
            );
        }
    }
}

#[test]
fn deeply_nested_definitions_have_unique_names() {
    for (path, text) in [
        (
            "a.py",
            (0..200)
                .map(|depth| format!("{}def long_name():\n", " ".repeat(depth)))
                .collect(),
        ),
        (
            "a.rs",
            format!("{}{}", "fn long_name() {".repeat(2000), "}".repeat(2000)),
        ),
        (
            "a.js",
            format!(
                "{}{}",
                "class Name { long_name() {".repeat(2000),
                "}}".repeat(2000)
            ),
        ),
    ] {
        let mut names = qualified_names(path, &text);
        let count = names.len();
        names.sort();
        names.dedup();
        assert!(count > 50 && names.len() == count, "{path}");
    }
}

#[test]
fn loops_and_long_chains_end() {
    let aliases: String = (1..5000).map(|n| format!("v{n} = v{}\n", n - 1)).collect();
    check(&[
        ("a.py", "from b import f, B\nfrom b import *\nclass A(B): pass\nf(); A().m()  # => f not_found, m not_found"),
        ("b.py", "from a import f, A\nfrom a import *\nclass B(A): pass"),
        ("chain.py", &format!("{aliases}v4999.m()  # => m unknown_receiver")),
        ("a.rs", "use a::*; use b::*; use c::*; use d::*; use e::*; use f::*; use g::*; use h::*; use i::*;
            use j::*; use k::*; use l::*; type T = T; struct S; fn own() {}
            impl Deref for S { type Target = S; }
            fn f(t: T, s: S) { t.m(); s.n(); own() } // => m not_found, n dynamic, own a.rs:own"),
    ]);
}

#[test]
fn every_prefix_of_a_file_is_read() {
    for (path, text) in super::incremental::sample_files() {
        let whole = extract(&path, &text);
        assert!(!whole.has_syntax_errors, "{path}");
        for (end, _) in text.char_indices().step_by(3) {
            let project = project(&[(&path, &text[..end])]);
            let symbols = &project.facts(&path).unwrap().symbols;
            assert!(
                symbols
                    .iter()
                    .all(|symbol| symbol.bytes.end as usize <= end),
                "{path} to {end}"
            );
            assert!(
                project
                    .resolve(&path)
                    .references
                    .iter()
                    .all(|at| at.to.path == path)
            );
        }
        assert_eq!(
            postcard::from_bytes(&postcard::to_vec(&whole).unwrap()),
            Ok(whole)
        );
    }
}
