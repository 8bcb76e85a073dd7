//! An error costs at most its own statement.

use super::qualified_names;
use crate::languages::extract;

/// A file's name, its text with a place for a statement, and broken statements.
#[rustfmt::skip]
const CASES: [(&str, &str, &[&str]); 4] = [
    (
        "a.ts",
        "class A {\n  first() {\n    HERE\n  }\n  second() {}\n}\nconst text = `\nfunction no() {}\n`\n/** Last. */\nexport function last() {}\n",
        &["if (a) {", "f(a, [", "const x = {{ <", "}}", "a = <T,>(b: ) => {", "switch ("],
    ),
    (
        "a.py",
        "class A:\n    def first(self):\n        HERE\n    def second(self): pass\ntext = '''\ndef no(): pass\n'''\ndef last():\n    'Last.'\n",
        &["f(a, [", "x = {1: (", "if (a", "def (:"],
    ),
    (
        "a.rs",
        "struct A;\nimpl A {\n    fn first() {\n        HERE\n    }\n    fn second() {}\n}\nconst text: &str = \"\nfn no() {}\n\";\n/// Last.\n#[inline]\nfn last() {}\n",
        &["if a {", "f(a, [", "m!(a, {", "match x { A => (", "}}"],
    ),
    (
        "a.go",
        "package a\ntype A struct{}\nfunc (a A) first() {\n\tHERE\n}\nfunc (a A) second() {}\nconst text = `\nfunc no() {}\n`\n// Last.\nfunc last() {}\n",
        &["if a {", "f(a, []int{", "go func() {", "}}"],
    ),
];

#[test]
fn the_definitions_around_a_broken_statement_stay() {
    let mut wrong = Vec::new();
    for (path, text, statements) in CASES {
        for statement in statements {
            let text = text.replace("HERE", statement);
            let (facts, names) = (extract(path, &text), qualified_names(path, &text));
            let last = facts.symbols.last().map(|it| it.doc.as_str());
            if names != ["A", "A.first", "A.second", "text", "last"] || last != Some("Last.") {
                wrong.push(format!("{path} with {statement}: {names:?} {last:?}"));
            }
            assert!(facts.has_syntax_errors, "{text}");
        }
    }
    assert_eq!(wrong, [""; 0]);
}

#[test]
fn members_need_no_semicolons() {
    let text = "
export interface Get<
  E = unknown
> {
  <Key extends keyof E>(key: Key): E[Key]
  // The same, for any key.
  <key>(key: key): key extends string ? 1 : 2

  <
    A
  >(a: A): void
  last(): void
}
export function after() {}
";
    assert!(!extract("a.ts", text).has_syntax_errors);
    assert_eq!(qualified_names("a.ts", text), ["Get", "Get.last", "after"]);
}
