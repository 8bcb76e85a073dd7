//! Never a false "none": the uses that are not calls, caveats, `unused` and `duplicates`.

use engram_code::schema::IndexState;

use super::{Repo, ids, rows, text};

const SHOP: &str = "\
from threading import Thread

def _weight(x):
    return x

def _dead():
    return _dead()

def _by_name():
    pass

class _Base(Thread):
    pass

class _Job(_Base):
    def _run(self):
        pass
    def __len__(self):
        return 0

class _Cart:
    def _save(self):
        pass

def main(xs, thing):
    thing._save()
    globals()['_by_name'](_Job(), _Cart())
    thing._save()
    return sorted(xs, key=_weight)

def other(thing):
    thing._save()
";

const ID: &str = "\
struct Id;
impl std::fmt::Display for Id {
    fn fmt(&self, _: &mut std::fmt::Formatter) -> std::fmt::Result { Ok(()) }
}
#[test]
fn shows() { drop(Id); }
";

#[test]
fn what_may_be_in_use_is_never_plainly_unused() {
    let repo = Repo::new(&[("s.py", SHOP), ("src/lib.rs", ID)]);
    let callers = |name: &str| repo.json(&["code", "callers", "repo", name]);
    let used = rows(
        &callers("_weight")["references"],
        &["/id", "/line", "/relation"],
    );
    assert_eq!(used, ["s.py:main 29 REFERENCES"]);
    let impact = repo.json(&["code", "impact", "repo", "_weight"]);
    assert_eq!(ids(&impact["dependents"]), ["s.py:main"]);
    assert!(
        !repo
            .shown(&["code", "callers", "repo", "_weight"])
            .contains("no callers")
    );
    let open = rows(&callers("_save")["unresolved"], &["/id", "/lines"]);
    assert_eq!(open, ["s.py:main [26,28]", "s.py:other [32]"]);
    let one = repo.json(&["code", "callers", "repo", "_save", "--limit", "1"]);
    assert!(ids(&one["unresolved"]).len() == 1 && one["unresolved_truncated"] == true);
    for (name, kind) in [
        ("_by_name", "mentioned"),
        ("_run", "may_override"),
        ("__len__", "implicit"),
        ("fmt", "overrides"),
        ("shows", "test"),
    ] {
        assert_eq!(callers(name)["caveats"][0]["kind"], kind, "{name}");
    }
    let unused = repo.json(&["code", "unused", "repo"]);
    let expected = [
        "s.py:_dead",
        "s.py:other public",
        "s.py:_by_name mentioned",
        "s.py:_Job._run may_override",
        "s.py:_Cart._save unresolved",
    ];
    assert_eq!(
        rows(&unused["symbols"], &["/id", "/caveats/0/kind"]),
        expected
    );
    assert_eq!(unused["left_out"], 4);

    repo.commit(&[
        ("binary.py", "\u{1}\u{2}\0\0\0\u{3}"),
        ("broken.py", "def f(:\n"),
    ]);
    let shown = repo.shown(&["code", "impact", "repo", "_dead"]);
    for part in [
        "skipped, so uses may be missing: binary.py",
        "broken.py",
        "nevertheless",
    ] {
        assert!(shown.contains(part), "{shown}");
    }
    repo.json(&[
        "update",
        "repo",
        IndexState::ID,
        "--unset-property",
        "format",
    ]);
    assert!(
        !repo
            .shown(&["code", "callers", "repo", "other"])
            .contains("no callers")
    );
    assert!(
        repo.error(&["code", "unused", "repo"], 4)
            .contains("older version")
    );
    repo.index();
    assert_eq!(callers("other")["index"]["has_references"], true);
}

#[test]
fn copies_are_found_beyond_the_stored_text() {
    let manual = "    Explains the function at length.\n".repeat(80);
    let total = format!(
        "def total(items, rate):\n    '''{manual}'''\n    result = 0\n    for item in items:\n        \
         if item.price > 100 and not item.is_gift:\n            result += item.price * (1 - rate)\n        \
         else:\n            result += item.price\n    return round(result, 2)\n"
    );
    let repo = Repo::new(&[
        ("a.py", &total),
        ("b.py", &total.replace("Explains", "Tells")),
        ("c.py", &total.replace("item", "row")),
        (
            "d/e.py",
            &total.replace("result", "sum").replace("100", "5"),
        ),
        ("s.py", SHOP),
    ]);
    let found = repo.json(&["code", "duplicates", "repo"]);
    assert_eq!(rows(&found["groups"], &["/size"]), ["4"]);
    let exact = repo.json(&["code", "duplicates", "repo", "--min-similarity", "1"]);
    assert_eq!(text(&exact["groups"][0]["first"]["id"]), "a.py:total");
    let copies = rows(&exact["groups"][0]["copies"], &["/path", "/likeness"]);
    assert_eq!(copies, ["b.py exact", "c.py renamed"]);
    assert_eq!(
        repo.json(&["code", "duplicates", "repo", "--under", "s.py"])["total"],
        0
    );
    assert!(
        repo.error(&["code", "duplicates", "repo", "--under", "s"], 2)
            .contains("no indexed file")
    );
}

#[test]
fn a_name_in_a_string_counts_beyond_the_stored_text() {
    let filler = "    step()\n".repeat(300);
    let text = format!("def _late(): pass\ndef long():\n{filler}    globals()['_late']()\n");
    let answer = Repo::new(&[("a.py", &text)]).json(&["code", "callers", "repo", "_late"]);
    assert_eq!(rows(&answer["caveats"], &["/kind"]), ["mentioned"]);
}

#[test]
fn an_edit_that_is_not_indexed_qualifies_an_answer_of_none() {
    let text = "def _spare():\n    pass\n";
    let repo = Repo::new(&[("a.py", text)]);
    let caveats = |question: &str| {
        let answer = repo.json(&["code", question, "repo", "_spare"]);
        rows(&answer["caveats"], &["/text"]).concat()
    };
    assert_eq!(caveats("callers"), "");
    repo.write(&[("b.py", "import a\na._spare()\n")]);
    let unused = repo.shown(&["code", "unused", "repo"]);
    for answer in [caveats("callers"), caveats("impact"), unused] {
        assert!(answer.contains("b.py has uncommitted changes"), "{answer}");
    }
}

#[test]
fn an_entry_point_of_a_python_project_is_in_use() {
    let project = "[project.scripts]\nshop = 'shop.cli:_run [color]'\n\
        [project.entry-points.'shop.plugins']\npay = 'shop.cli:_Pay._load'\nlost = 'shop.gone:_moved'\n";
    let setup = "[options.entry_points]\nconsole_scripts =\n    old = shop.cli:_old\n";
    let code = "def _run(): pass\ndef _old(): pass\ndef _dead(): pass\ndef _moved(): pass\n\
        class _Pay:\n    def _load(): pass\n";
    let repo = Repo::new(&[
        ("pyproject.toml", project),
        ("setup.cfg", setup),
        ("src/shop/__init__.py", ""),
        ("src/shop/cli.py", code),
    ]);
    let unused = repo.json(&["code", "unused", "repo"]);
    let unused = &unused["symbols"];
    assert_eq!(
        ids(unused),
        ["src/shop/cli.py:_dead", "src/shop/cli.py:_moved"]
    );
    assert_eq!(unused[1]["caveats"][0]["kind"], "unresolved");
    let callers = repo.json(&["code", "callers", "repo", "_run"]);
    assert_eq!(
        rows(&callers["references"], &["/id", "/line"]),
        ["pyproject.toml 2"]
    );
}
