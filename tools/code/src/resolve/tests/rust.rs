use super::{check, edges, qualified_names};
use crate::languages::extract;
use crate::resolve::Relation;

#[test]
fn bindings_shadow_from_where_they_stand() {
    check(&[(
        "src/lib.rs",
        "
fn run() {}
fn by_parameter(run: fn()) {
    run(); // => run dynamic
}
fn by_let(x: Option<fn()>) {
    run(); // => run src/lib.rs:run
    if let Some(run) = x {
        run(); // => run dynamic
    } else {
        run(); // => run src/lib.rs:run
    }
    x.map(|run| run()); // => run dynamic
    assert!(x.map(|run| run())); // => run dynamic
    let run = run(); // => run src/lib.rs:run
    run(); // => run dynamic
}
fn by_item() {
    run(); // => run src/lib.rs:by_item.run
    fn run() {}
}
",
    )]);
}

#[test]
fn modules_and_crates_tell_equal_names_apart() {
    check(&[
        (
            "Cargo.toml",
            "[workspace.dependencies]\nmy-util = { path = 'util' }",
        ),
        ("util/Cargo.toml", "[package]\nname = 'my-util'"),
        ("util/src/lib.rs", "mod run; pub use run::run;"),
        ("util/src/run.rs", "pub fn run() {}"),
        (
            "app/Cargo.toml",
            "[package]\nname = 'app'\n[dependencies]\nmy-util.workspace = true\nlog = '1'",
        ),
        (
            "app/src/a.rs",
            "pub mod deep; pub fn run() {} fn private() {}",
        ),
        ("app/src/b/mod.rs", "pub fn run() {}"),
        (
            "app/src/elsewhere.rs",
            "pub fn run() { super::b::run() } // => run app/src/b/mod.rs:run",
        ),
        (
            "app/src/a/deep.rs",
            "
use super::*;
fn f() {
    run(); private(); // => run app/src/a.rs:run, private app/src/a.rs:private
    crate::b::run(); // => run app/src/b/mod.rs:run
}",
        ),
        (
            "app/src/lib.rs",
            r#"
pub mod a;
mod b;
#[path = "elsewhere.rs"]
mod c;
use a::*;
use b::{self as bee, run as go};
fn f() {
    run(); private(); // => run app/src/a.rs:run, private external
    go(); bee::run(); // => go app/src/b/mod.rs:run, run app/src/b/mod.rs:run
    c::run(); // => run app/src/elsewhere.rs:run
    my_util::run(); // => run util/src/run.rs:run
    log::run(); // => run external
    assert_eq!(b::run(), ()); // => run app/src/b/mod.rs:run, assert_eq external
    {
        use b::*;
        run(); // => run app/src/b/mod.rs:run
    }
}"#,
        ),
        (
            "app/tests/it.rs",
            "fn f() { app::a::run() } // => run app/src/a.rs:run",
        ),
    ]);
}

#[test]
fn methods_follow_types_across_files() {
    let project = check(&[
        (
            "src/other.rs",
            "pub struct Store; impl Store { pub fn get(&self) {} }",
        ),
        (
            "src/more.rs",
            "
use crate::{Read, Store as S};
impl S { pub fn get(&self) {} }
impl Read for S { fn read(&self) {} }",
        ),
        (
            "src/lib.rs",
            "
mod more;
mod other;
pub trait Read { fn read(&self); fn twice(&self) {} }
pub struct Store { get: other::Store, peers: Vec<Arc<Store>>, lock: Mutex<Store> }
enum Op { Put(other::Store) }
impl Store {
    fn open() -> Result<Self, ()> { todo!() }
    fn f<R: Read>(&self, reader: R, op: Op) {
        self.get(); // => get src/more.rs:S.get
        self.get.get(); // => get src/other.rs:Store.get
        self.read(); self.twice(); // => read src/more.rs:S.read, twice src/lib.rs:Read.twice
        reader.read(); // => read src/lib.rs:Read.read
        Self::open()?.get(); // => open src/lib.rs:Store.open, get src/more.rs:S.get
        self.lock.lock().unwrap().get(); // => get src/more.rs:S.get, lock external
        self.peers.get(0); // => get external
        for peer in &self.peers {
            println!(\"{}\", peer.get()); // => get src/more.rs:S.get
        }
        match op { Op::Put(store) => store.get() } // => get src/other.rs:Store.get
        Op::Put(unknown().get()); // => Put src/lib.rs:Op, get unknown_receiver
    }
}",
        ),
    ]);
    let expected = ["file -> src/lib.rs:Read", "S.read -> src/lib.rs:Read.read"];
    assert_eq!(
        edges(&project, "src/more.rs", Relation::Implements),
        expected
    );
}

#[test]
fn methods_of_one_name_are_named_by_their_traits() {
    let text = "struct A; impl Debug for A { fn fmt() {} } impl Display for A { fn fmt() {} } fn f() {} fn f() {}";
    assert_eq!(
        qualified_names("a.rs", text),
        ["A", "A.fmt@Debug", "A.fmt@Display", "f", "f#2"]
    );
}

#[test]
fn symbols_have_signatures_and_docs() {
    let facts = extract(
        "a.rs",
        "//! About.\n\n/// Adds.\n/// Twice.\n#[inline]\npub fn add(\n    a: u8,\n) -> u8 { a }",
    );
    let symbol = &facts.symbols[0];
    assert_eq!(facts.doc, "About.");
    assert_eq!(
        (symbol.signature.as_str(), symbol.doc.as_str()),
        ("pub fn add(a: u8) -> u8", "Adds.\nTwice.")
    );
}

#[test]
fn a_macro_of_another_module_does_not_hide_a_standard_one() {
    check(&[
        (
            "src/lib.rs",
            "
mod other;
fn run() {
    assert_eq!(1, 1); // => assert_eq external
}
",
        ),
        ("src/other.rs", "macro_rules! assert_eq { () => {} }"),
    ]);
}

#[test]
fn uses_that_are_not_calls_are_references() {
    let text = r#"
use crate::gone::lost as found;
const LIMIT: u8 = 1;
trait Shape {}
trait Other {}
struct Item { #[serde(default = "weight")] size: u8 }
impl Item { fn new() {} }
fn weight() {}
fn helper() {}
macro_rules! inner { () => { $crate::helper(); elsewhere() } }
fn order<T: Clone + Shape>(xs: Vec<(T, Item)>, helper: u8) where T: Other {
    xs.map(weight, helper, drop, Item::new);
    println!("{LIMIT}", inner!());
    found();
}
"#;
    let project = super::project(&[("src/lib.rs", text)]);
    let mut found = edges(&project, "src/lib.rs", Relation::References);
    found.sort();
    found.dedup();
    let expected = [
        "Item -> src/lib.rs:weight",
        "order -> src/lib.rs:Item",
        "order -> src/lib.rs:Item.new",
        "order -> src/lib.rs:LIMIT",
        "order -> src/lib.rs:Other",
        "order -> src/lib.rs:Shape",
        "order -> src/lib.rs:weight",
    ];
    assert_eq!(found, expected);
    assert_eq!(
        edges(&project, "src/lib.rs", Relation::Calls),
        ["inner -> src/lib.rs:helper", "order -> src/lib.rs:inner"]
    );
    let resolved = project.resolve("src/lib.rs");
    let open = resolved
        .unresolved
        .iter()
        .filter(|at| at.reason.may_be_internal());
    let names = Vec::from_iter(open.map(|at| at.name.as_str()));
    assert!(
        names.contains(&"elsewhere") && names.contains(&"lost"),
        "{names:?}"
    );
    assert!(
        resolved
            .unresolved_references
            .iter()
            .any(|at| at.name == "lost")
    );
}
