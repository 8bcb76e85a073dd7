use std::fs;
use std::time::{Duration, SystemTime};

use prost::Message as _;

use super::wire::{WireDocument, WireMetadata, WireOccurrence, WireRange};
use super::*;
use crate::index::SourceFile;
use crate::resolve::Resolved;

const LIB: &str = "export class Cart {\n  add() {}\n}\nexport function add() {}\n";
const APP: &str = "function buy(cart, other) {\n  log('ü😀'); cart.add(); other.add()\n}\n";
const ADD: &str = "scip-typescript npm shop 1.0 `lib.ts`/Cart#add().";

fn occurrence(range: [i32; 3], symbol: &str, roles: i32) -> WireOccurrence {
    WireOccurrence {
        range: range.into(),
        symbol: symbol.to_owned(),
        roles,
        ..WireOccurrence::default()
    }
}

/// `cart.add` begins at `column` of its line.
fn documents(directory: &str, encoding: i32, column: i32) -> [WireDocument; 2] {
    let document = |name: &str, occurrences: Vec<WireOccurrence>| WireDocument {
        relative_path: format!("{directory}{name}"),
        occurrences,
        position_encoding: encoding,
        ..WireDocument::default()
    };
    let typed = WireOccurrence {
        symbol: ADD.to_owned(),
        single_line: Some(WireRange {
            first: 1,
            second: column,
            third: column + 3,
            fourth: 0,
        }),
        ..WireOccurrence::default()
    };
    let buy = occurrence(
        [0, 9, 12],
        "scip-typescript npm shop 1.0 `app.ts`/buy().",
        1,
    );
    let log = occurrence([1, 2, 5], "scip-typescript npm other 2 `a.d.ts`/log().", 0);
    [
        document(
            "lib.ts",
            vec![
                occurrence([1, 2, 5], ADD, 1),
                occurrence([3, 16, 19], "local 0", 1),
            ],
        ),
        document("app.ts", vec![typed, buy, log]),
    ]
}

fn encoded(project_root: &str, documents: &[WireDocument]) -> Vec<u8> {
    let project_root = project_root.to_owned();
    let mut bytes = vec![0x0a];
    bytes.extend(WireMetadata { project_root }.encode_length_delimited_to_vec());
    for document in documents {
        bytes.push(0x12);
        bytes.extend(document.encode_length_delimited_to_vec());
    }
    bytes
}

/// The index is older than the files, as in a fresh checkout.
fn cover(files: &[(&str, &str)], index: &[u8]) -> Result<(Tree, Coverage), IndexError> {
    let directory = tempfile::tempdir().unwrap();
    let scip = directory.path().join("index.scip");
    fs::write(&scip, index).unwrap();
    let past = SystemTime::UNIX_EPOCH + Duration::from_secs(1);
    fs::File::open(&scip).unwrap().set_modified(past).unwrap();
    let parse = |(path, text): &(&str, &str)| {
        let file = directory.path().join(path);
        fs::create_dir_all(file.parent().unwrap()).unwrap();
        fs::write(&file, text).unwrap();
        let text = source::read_file(&file).unwrap();
        (
            (*path).to_owned(),
            SourceFile::parse(path, &text, hash_text(&text)).unwrap(),
        )
    };
    let tree = Tree::of(files.iter().map(parse).collect());
    read(&[scip], directory.path(), &tree).map(|coverage| (tree, coverage))
}

fn resolved(tree: &Tree, coverage: &Coverage, path: &str) -> Resolved {
    let mut resolved = tree.resolve(path);
    coverage.files[path].overrule(&mut resolved);
    resolved
}

#[test]
fn the_compiler_settles_the_calls_that_it_knows_in_every_encoding() {
    let windows = format!("\u{feff}{}", APP.replace('\n', "\r\n"));
    for (encoding, column) in [(1, 22), (2, 19), (3, 18), (0, 22), (0, 19)] {
        for app in [APP, &windows] {
            let index = encoded("", &documents("", encoding, column));
            let (tree, coverage) = cover(&[("lib.ts", LIB), ("app.ts", app)], &index).unwrap();
            let resolved = resolved(&tree, &coverage, "app.ts");
            let [call] = &resolved.references[..] else {
                panic!("{resolved:?}");
            };
            let found = (call.from.as_deref(), call.to.symbol.as_deref(), call.line);
            assert_eq!(found, (Some("buy"), Some("Cart.add"), 2));
            assert_eq!(
                (call.relation.name(), call.how.name()),
                ("CALLS", "compiler")
            );
            let open = resolved
                .unresolved
                .iter()
                .map(|it| (it.name.as_str(), it.reason.name()));
            assert_eq!(
                Vec::from_iter(open),
                [("log", "external"), ("add", "unknown_receiver")]
            );
        }
    }
}

#[test]
fn a_project_is_found_inside_and_around_the_tree() {
    let files = [
        ("a/lib.ts", LIB),
        ("a/app.ts", APP),
        ("b c/lib.ts", LIB),
        ("b c/app.ts", APP),
    ];
    let index = encoded("file:///build/machine/b%20c", &documents("", 2, 19));
    let (_, coverage) = cover(&files, &index).unwrap();
    assert_eq!(
        Vec::from_iter(coverage.files.keys()),
        ["b c/app.ts", "b c/lib.ts"]
    );
    let index = encoded("file:///C:/work", &documents("web\\", 2, 19));
    let (_, coverage) = cover(&[("lib.ts", LIB), ("app.ts", APP)], &index).unwrap();
    assert_eq!(coverage.files.len(), 2);
}

#[test]
fn a_file_that_has_changed_keeps_our_references() {
    let index = encoded("", &documents("", 2, 19));
    for edited in [
        format!("// note\n{APP}"),
        APP.replace("cart.add", "cart.sub"),
        APP.replace("  log", "    log"),
        format!("{APP}buy()\n"),
    ] {
        let (_, coverage) = cover(&[("lib.ts", LIB), ("app.ts", &edited)], &index).unwrap();
        assert_eq!(Vec::from_iter(&coverage.stale), ["app.ts"], "{edited}");
    }
    let moved = format!("\n\n{LIB}");
    let (tree, coverage) = cover(&[("lib.ts", &moved), ("app.ts", APP)], &index).unwrap();
    assert_eq!(resolved(&tree, &coverage, "app.ts"), tree.resolve("app.ts"));
}

#[test]
fn the_ranges_of_rust_analyzer_are_not_taken_for_a_change() {
    let text =
        "struct A;\nimpl Add for A { fn add() {} }\nfn f() { A + A }\n#[cfg(a)]\nfn g() { f() }\n";
    let add = "rust-analyzer cargo a 1 impl#[A][`Add<Self>`]add().";
    let whole = WireOccurrence {
        range: vec![0, 0, 5, 0],
        ..occurrence([0; 3], "rust-analyzer cargo a 1 crate/", 1)
    };
    let mut occurrences = vec![whole, occurrence([1, 20, 23], add, 1)];
    occurrences.extend((10..13).map(|at| occurrence([2, at, at + 1], add, 0)));
    let document = WireDocument {
        relative_path: "lib.rs".to_owned(),
        occurrences,
        ..WireDocument::default()
    };
    let (tree, coverage) = cover(&[("lib.rs", text)], &encoded("", &[document])).unwrap();
    let references = resolved(&tree, &coverage, "lib.rs").references;
    let calls = references.iter().filter(|it| it.relation.name() == "CALLS");
    let calls = calls.map(|it| (it.to.symbol.as_deref().unwrap(), it.how.name()));
    assert_eq!(
        Vec::from_iter(calls),
        [("f", "scope"), ("A.add", "compiler")]
    );
}

#[test]
fn a_wrong_file_is_an_error() {
    let whole = encoded("", &documents("", 2, 19));
    let other = [("other.ts", LIB)];
    for (index, reason) in [
        (&whole[..], "none of its files"),
        (&whole[..whole.len() - 1], "cut off"),
        (b"{\"documents\": []}", "no SCIP index"),
        (b"\x12\xff\xff\xff\xff\x0f", "more than 64 MiB"),
        (b"", "no documents"),
    ] {
        let error = cover(&other, index).unwrap_err().to_string();
        assert!(error.contains(reason), "{error}");
    }
}
