use std::collections::BTreeMap;
use std::sync::Arc;

use rand::rngs::StdRng;
use rand::seq::{IndexedRandom, SliceRandom};
use rand::{RngExt, SeedableRng};

use super::project;
use crate::languages::extract;
use crate::resolve::{Project, Resolved, changed_keys};

/// Paths, a first line, and lines to choose from. `@` is a module, `%` a function and `^` a type.
/// `§` is a real `@`.
struct Family(
    &'static [&'static str],
    &'static str,
    &'static [&'static str],
);

const FAMILIES: [Family; 9] = [
    Family(
        &[
            "a.py",
            "b.py",
            "c/__init__.py",
            "c/a.py",
            "c/b.py",
            "src/b.py",
            "c/conftest.py",
        ],
        "",
        &[
            "import @",
            "from @ import %, ^",
            "from .@ import *",
            "from @ import *",
            "from . import @",
            "from c.@ import % as %",
            "def %() -> ^: %(); @.%(); %().%()",
            "class ^(^):\n def %(self): self.%(); self.x = ^(); self.x.%()",
            "% = %",
            "§fixture\ndef %(%): return ^()\ndef test(%): %.%()",
            "def %[V](x: V) -> list[V]: %(^())[0].%()",
            "__all__ = ['%']",
        ],
    ),
    Family(
        &[
            "src/lib.rs",
            "src/a.rs",
            "src/b/mod.rs",
            "src/a/b.rs",
            "src/c.rs",
            "tests/a.rs",
        ],
        "",
        &[
            "pub mod a; pub mod b; pub mod c;",
            "pub use @::*;",
            "use super::*;",
            "pub use crate::@::{%, ^};",
            "use app::@::^;",
            "pub struct ^ { x: ^ }",
            "pub fn %() -> ^ { %(); @::%().%(); ^::%(); m!() }",
            "impl ^ { fn %(&self) { self.%(); self.x.%() } }",
            "pub fn %<V>(v: V, k: impl Fn(V, ^)) { %(^, |a, b| (a.%(), b.%())) }",
            "trait ^ { fn %() {} }",
            "impl ^ for ^ {}",
            "macro_rules! m { () => {} }",
        ],
    ),
    Family(
        &["a.ts", "a.js", "b.ts", "c/index.ts", "c/a.ts"],
        "",
        &[
            "import { %, ^ } from './@';",
            "import { % } from '~/@';",
            "export * from './@';",
            "export { % as % } from '../@';",
            "import * as @ from './@';",
            "export function %(): ^ { %(); @.%(); %().%(); }",
            "export type ^<V> = (v: V, w: ^) => void;",
            "export function %(k: ^<^>) { %((a, b) => a.%(b.%())); return new ^(); }",
            "export class ^ extends ^ { %() { this.%(); } }",
        ],
    ),
    Family(
        &["a/a.go", "a/b.go", "b/a.go", "b/b.go"],
        "package a\nimport b \"app/@\"\n",
        &[
            "func %() ^ { %(); b.%().%() }",
            "type ^ struct { b.^ }",
            "func (r ^) %() { r.%() }",
        ],
    ),
    Family(
        &["a.md"],
        "---\nrelates_to: [%, ^.%, 'a.py:%']\n---\n",
        &["[x](@.py)", "[x](src/@.rs)"],
    ),
    Family(&["Cargo.toml"], "[package]\nname = 'app'\n", &["# comment"]),
    Family(&["go.mod", "b/go.mod"], "module app\n", &["// comment"]),
    Family(
        &["tsconfig.json"],
        r#"{"compilerOptions": {"paths": {"~/*": ["./@/*", "./*"]}}}"#,
        &[""],
    ),
    Family(&["a/c.go"], "package main\n", &["func %() { %() }"]),
];

fn fill(template: &str, rng: &mut StdRng) -> String {
    let mut choose = |c| match c {
        '@' => *['a', 'b', 'c'].choose(rng).unwrap(),
        '%' => *['f', 'g'].choose(rng).unwrap(),
        '^' => *['S', 'T'].choose(rng).unwrap(),
        '§' => '@',
        _ => c,
    };
    template.chars().map(&mut choose).collect()
}

/// One file of each family, with all of its lines.
pub(super) fn sample_files() -> Vec<(String, String)> {
    let mut rng = StdRng::seed_from_u64(0);
    let file = |Family(paths, head, lines): &Family| {
        (
            paths[0].to_owned(),
            fill(&format!("{head}{}\n", lines.join("\n")), &mut rng),
        )
    };
    FAMILIES.iter().map(file).collect()
}

/// Adds a file, adds or removes one of its lines, or removes it.
fn edit(files: &mut BTreeMap<&'static str, Vec<String>>, rng: &mut StdRng) -> &'static str {
    let paths: Vec<_> = FAMILIES
        .iter()
        .flat_map(|family| family.0.iter().map(move |path| (*path, family)))
        .collect();
    let &(path, Family(_, head, templates)) = paths.choose(rng).unwrap();
    let lines = files.entry(path).or_insert_with(|| vec![fill(head, rng)]);
    for _ in 0..rng.random_range(1..4) {
        lines.insert(
            rng.random_range(1..=lines.len()),
            fill(templates.choose(rng).unwrap(), rng),
        );
    }
    while lines.len() > 6 {
        lines.remove(rng.random_range(1..lines.len()));
    }
    if rng.random_bool(0.1) {
        files.remove(path);
    }
    path
}

#[test]
fn resolving_by_keys_equals_resolving_everything() {
    let (mut changed_elsewhere, mut skipped) = (0, 0);
    for seed in 0..4 {
        let mut rng = StdRng::seed_from_u64(seed);
        let (mut files, mut project) = (BTreeMap::new(), Project::new());
        let mut results = BTreeMap::<&str, Resolved>::new();
        for step in 0..300 {
            let path = edit(&mut files, &mut rng);
            let keys = match files.get(path) {
                Some(lines) => {
                    project.insert(path, Arc::new(extract(path, &(lines.join("\n") + "\n"))))
                }
                None => project.remove(path),
            };
            results.remove(path);
            let mut order: Vec<_> = files.keys().copied().collect();
            order.shuffle(&mut rng);
            let mut fresh = Project::new();
            for path in &order {
                fresh.insert(path, project.facts(path).unwrap().clone());
            }
            for path in order {
                let result = results.entry(path).or_insert_with(|| project.resolve(path));
                if result
                    .keys
                    .iter()
                    .any(|key| keys.binary_search(key).is_ok())
                {
                    let old = std::mem::replace(result, project.resolve(path));
                    changed_elsewhere += usize::from(old.references != result.references);
                } else {
                    skipped += 1;
                }
                assert_eq!(
                    *result,
                    fresh.resolve(path),
                    "{path}, seed {seed}, step {step}"
                );
            }
        }
    }
    assert!(
        changed_elsewhere > 100 && skipped > 10_000,
        "{changed_elsewhere}, {skipped}"
    );
}

#[test]
fn an_edit_of_a_body_changes_no_key() {
    for (path, template) in [
        (
            "a.py",
            "import os\ndef f(x) -> A:\n    BODY\nclass A:\n    def m(self): pass\n",
        ),
        (
            "a.rs",
            "use b::B;\nfn f(x: B) -> A { BODY }\nstruct A; impl A { fn m() {} }",
        ),
        (
            "a.ts",
            "export function f(x): A { BODY }\nexport class A { m() {} }",
        ),
        (
            "a.go",
            "package a\nfunc f(x B) A { BODY }\ntype A struct{}\nfunc (A) m() {}\n",
        ),
    ] {
        let [old, new] = ["x.g()", "h(x.k(1), f(x).m())\n\n"]
            .map(|body| extract(path, &template.replace("BODY", body)));
        assert_ne!(old, new);
        assert_eq!(changed_keys(path, Some(&old), Some(&new)), [], "{path}");
    }
}

#[test]
fn a_new_symbol_affects_only_the_files_that_asked_for_it() {
    let mut project = project(&[
        ("a.py", "def f(): pass"),
        ("b.py", "import a\na.f()"),
        ("c.py", "import a\na.g()"),
    ]);
    let before = ["b.py", "c.py"].map(|path| project.resolve(path).keys);
    let changed = project.insert(
        "a.py",
        Arc::new(extract("a.py", "def g(): pass\ndef f(): pass")),
    );
    assert_eq!(
        before.map(|keys| keys.iter().any(|key| changed.contains(key))),
        [false, true]
    );
}
