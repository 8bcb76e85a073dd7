use super::{edges, project};
use crate::languages::extract;
use crate::resolve::Relation;

#[test]
fn front_matter_and_links_describe() {
    let text = "\u{feff}---\r
tags: [auth, 'a, b']\r
nested: { tags: [no], title: no }\r
relates_to:\r
  - src/a.py\r
  - ../src/a.py:A.f\r
  - only\r
  - twice\r
  - absent.py\r
---\r
# The `A` class\r
[one](my%20notes.md#top) [two](/src/b.py) [web](https://example.com/src/a.py) [out](../../src/a.py)\r
`[code](../src/a.py)`\r
";
    let project = project(&[
        ("docs/a.md", text),
        ("docs/my notes.md", ""),
        ("src/a.py", "class A:\n def f(): pass\ndef twice(): pass"),
        ("src/b.py", "def only(): pass\ndef twice(): pass"),
    ]);
    let facts = project.facts("docs/a.md").unwrap();
    assert_eq!(facts.title.as_deref(), Some("The A class"));
    assert_eq!(facts.tags, ["auth", "a, b"]);
    assert_eq!(facts.relates_to.len(), 5);
    let expected = [
        "src/a.py",
        "src/a.py:A.f",
        "src/b.py:only",
        "docs/my notes.md",
        "src/b.py",
    ];
    assert_eq!(
        edges(&project, "docs/a.md", Relation::Describes),
        expected.map(|to| format!("file -> {to}"))
    );
    assert!(project.resolve("docs/a.md").references[2].confidence < 1.0);
}

#[test]
fn broken_front_matter_keeps_the_rest() {
    let facts = extract("a.md", "---\ntags: a, b\ntitle: [unclosed\n---\ntext");
    assert!(facts.has_syntax_errors);
    assert_eq!(facts.tags, ["a", "b"]);
}
