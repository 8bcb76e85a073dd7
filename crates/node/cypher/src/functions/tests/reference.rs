//! Generates the tables of `docs/reference/cypher-functions.md`. The text above them is written by hand.

use std::path::Path;
use std::{env, fs};

use crate::functions::groups;

const MARKER: &str = "<!-- The rest of this page is generated: run `make references`. -->\n";

fn tables() -> String {
    let mut text = String::new();
    for (heading, functions) in groups() {
        text += &format!("\n## {heading}\n\n| Function | Result |\n| --- | --- |\n");
        for function in functions {
            let signature = function.signature().replace('|', "\\|");
            text += &format!("| `{signature}` | {} |\n", function.description);
        }
    }
    text
}

#[test]
fn the_page_of_functions_is_current() {
    let path =
        Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../docs/reference/cypher-functions.md");
    let old = fs::read_to_string(&path).unwrap();
    let (introduction, _) = old.split_once(MARKER).unwrap();
    let new = [introduction, MARKER, &tables()].concat();
    if env::var_os("ENGRAM_WRITE_REFERENCES").is_some() {
        fs::write(path, new).unwrap();
    } else {
        assert!(
            new == old,
            "docs/reference/cypher-functions.md is out of date: run `make references`"
        );
    }
}
