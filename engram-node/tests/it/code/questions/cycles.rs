//! `cycles`.

use super::{Repo, rows};

#[test]
fn each_group_is_shown_with_its_shortest_cycle() {
    let repo = Repo::new(&[
        ("a.py", "import b\n"),
        ("b.py", "import c\n"),
        ("c.py", "def f():\n    pass\n"),
    ]);
    assert_eq!(repo.json(&["code", "cycles", "repo"])["total"], 0);
    repo.commit(&[
        (
            "c.py",
            "import a\n\ndef f():\n    import b\n    g()\n\ndef g():\n    f()\n",
        ),
        ("d.py", "import a\ndef again():\n    again()\n"),
    ]);
    let steps = ["/from", "/to", "/line"];
    let imports = repo.values(&["code", "cycles", "repo"], 1).remove(0);
    assert_eq!(
        rows(&imports["cycles"], &["/members", "/shortest"]),
        [r#"["a.py","b.py","c.py"] true"#]
    );
    assert_eq!(
        rows(&imports["cycles"][0]["steps"], &steps),
        ["b.py c.py 1", "c.py b.py 4"]
    );

    let calls = repo
        .values(&["code", "cycles", "repo", "--calls"], 1)
        .remove(0);
    assert_eq!(
        rows(&calls["cycles"][0]["steps"], &steps),
        ["c.py:f c.py:g 5", "c.py:g c.py:f 8"]
    );
    assert_eq!(
        rows(&calls["cycles"][1]["steps"], &steps),
        ["d.py:again d.py:again 3"]
    );
    assert!(
        repo.shown(&["code", "cycles", "repo", "--calls", "--limit", "1"])
            .contains("cut after 1 of 2")
    );
}

#[test]
fn a_rust_module_and_its_parts_are_no_cycle_but_two_siblings_are() {
    let repo = Repo::new(&[
        ("Cargo.toml", "[package]\nname = \"shop\"\n"),
        (
            "src/lib.rs",
            "mod a;\nmod ab;\npub use a::A;\npub struct Root;\n",
        ),
        (
            "src/a.rs",
            "mod part;\nuse crate::Root;\nuse part::Part;\npub struct A;\n",
        ),
        ("src/a/part.rs", "use super::A;\npub struct Part;\n"),
        ("src/ab.rs", "use crate::a::A;\npub struct B;\n"),
    ]);
    assert_eq!(repo.json(&["code", "cycles", "repo"])["total"], 0);
    repo.commit(&[(
        "src/a/part.rs",
        "use super::A;\nuse crate::ab::B;\npub struct Part;\n",
    )]);
    let found = repo.values(&["code", "cycles", "repo"], 1).remove(0);
    assert_eq!(
        rows(&found["cycles"], &["/members"]),
        [r#"["src/a.rs","src/a/part.rs","src/ab.rs"]"#]
    );
}
