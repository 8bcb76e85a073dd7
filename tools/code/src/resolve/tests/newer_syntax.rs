//! Valid code that the grammars do not know.

use super::{check, qualified_names};
use crate::languages::extract;

/// The extension of a file, and its text.
#[rustfmt::skip]
const VALID: &[(&str, &str)] = &[
    ("ts", r#"interface A<in T, out U, in out V extends B = C> { f(a: T): U }"#),
    ("ts", r#"export type * from "a"; export type * as b from "b";"#),
    ("ts", r#"export { a } from "a" with { type: "json" };"#),
    ("ts", r#"abstract class A { static accessor a = 1; abstract override b: number; static declare c: 1 }"#),
    ("ts", r#"async function f() { for (using a of g()) {} for await (await using b of g()) {} }"#),
    ("ts", r#"const a = await original<typeof import("a")>();"#),
    ("ts", r#"type A = import("a").B<string>; let b: keyof import("ä").C[];"#),
    ("ts", r#"type A = [symbol: string, number: number]; class B { accessor: string; abstract: boolean }"#),
    ("ts", "interface A {\n  a: string\n  in: string\n}"),
    ("ts", "interface A {\r\n  <T>(a: T): T\r\n  <T, U>(a: T, b: U): U\r\n}"),
    ("ts", "function f(using: A) { return { ...using, a: [using], using } }"),
    ("ts", "const a = await sql<{\n  b: Array<string>\n}>`select 1`.run(db)"),
    ("ts", "declare module 'a' {\n  export default function (b: string): Promise<any>\n}"),
    ("js", r#"const a = <label class="b" for={c} />;"#),
    ("tsx", r#"const a = b && <a href="x?a=1&b=2">this & that</a>;"#),
    ("js", r#"const a = b && <a href="x?a=1&b=2">this & that</a>;"#),
    ("js", r#"import defer * as a from "a"; import source b from "b";"#),
    ("js", r#"import a from "a" assert { type: "json" };"#),
    ("js", r#"class A { accessor a = 1; static accessor #b }"#),
    ("rs", r#"unsafe extern "C" { pub safe fn f(); safe static A: u8; pub unsafe static B: u8; }"#),
    ("rs", r#"fn f(a: impl async Fn(), b: Box<dyn 'static + A>) { let c = for<'a> |d: &'a u8| 1; }"#),
    ("rs", r#"fn f() { let A { #[cfg(unix)] b, .. } = c; let d = (#[cfg(a)] 1, #[cfg(b)] 2); }"#),
    ("rs", r#"struct A<T> where T: B; type C = D<-25, 25>; fn f() where (): E {}"#),
    ("rs", r#"fn f() { try!(g()); check(str![["x"]]); a!(~ b); }"#),
    ("go", "package a\nfunc f() { g(new(1), new(\"a\"), new(a + b), new(a.b.c), new([]int{1}), new(x[0])) }"),
    ("go", "package a\nfunc f() { g(new(h()), new([]int), new(map[string]struct{}), new(func() int), new(b.T[int])) }"),
    ("go", "package a\nfunc f() {\n\tg(new(\n\t\th(),\n\t))\n}"),
    ("go", "package a\nfunc (a A) M[T any, U []T](b T) {}"),
    ("py", "type A[T = int] = list[T]\nclass B[\n    T: int = int,\n    **P = [list[int]],\n]: pass"),
    ("py", "lazy import a\nlazy from b import c"),
    ("py", "def f():\n    return *a(), *(1, 2)"),
];

fn is_partial(extension: &str, text: &str) -> bool {
    extract(&format!("a.{extension}"), &format!("{text}\n")).has_syntax_errors
}

#[test]
fn valid_code_has_no_syntax_errors() {
    let partial = VALID.iter().filter(|(kind, text)| is_partial(kind, text));
    assert_eq!(Vec::from_iter(partial), Vec::<&(&str, &str)>::new());
}

#[test]
fn an_error_beside_it_is_still_reported() {
    for (kind, text) in VALID {
        assert!(is_partial(kind, &format!("{text} )")), "{text}");
    }
}

#[test]
fn names_and_signatures_are_those_of_the_original() {
    let text = "unsafe extern \"C\" {\n    pub safe fn sqrt(x: f64) -> f64;\n}\n";
    let facts = extract("a.rs", text);
    assert_eq!(
        facts.symbols[0].signature.trim_end_matches(';'),
        "pub safe fn sqrt(x: f64) -> f64"
    );
    let text = "class Box[\n    T = int,\n]:\n    def get(self): pass\n";
    assert_eq!(qualified_names("a.py", text), ["Box", "Box.get"]);
    assert_eq!(extract("a.py", text).symbols[1].start_line, 4);
}

#[test]
fn a_long_union_of_literals_hides_nothing() {
    let text = format!("type A = 'a'{}", " | 'b'".repeat(400));
    assert!(!extract("a.ts", &text).is_truncated);
    assert!(extract("a.ts", &text.replace("'a'", "B")).is_truncated);
}

#[test]
fn calls_are_not_lost() {
    let go = "package a
type T struct{}
func (t *T) Run() {}
func build() T { return T{} }
func f() {
	a, b := new(build()), new(T) // => build a.go:build
	a.Run() // => Run a.go:T.Run
	b.Run() // => Run a.go:T.Run
}
";
    let script = "function original<T>() {}
function f() {
  original<typeof import('./b')>(); // => original a.ts:original
  for (using a of original()) {} // => original a.ts:original
}
";
    check(&[("a.go", go), ("a.ts", script)]);
}
