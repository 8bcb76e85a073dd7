//! An ignored test says what runs it. Otherwise it would neither run nor be reported as skipped.

use std::fs;

use super::{rust_files, workspace};

#[test]
fn every_ignored_test_has_a_runner() {
    let read = |path| fs::read_to_string(workspace().join(path)).expect("readable");
    let (makefile, conditional) = (read("Makefile"), read("scripts/conditional-tests.sh"));
    let mut files = Vec::new();
    for entry in fs::read_dir(workspace()).expect("readable") {
        let path = entry.expect("an entry").path();
        if path.is_dir() && !path.ends_with("target") && !path.ends_with(".git") {
            rust_files(&path, &mut files);
        }
    }
    let mut checked = 0;
    for file in files {
        let text = fs::read_to_string(&file).expect("readable");
        let mut lines = text.lines().map(str::trim);
        while let Some(reason) = lines.find(|line| line.starts_with("#[ignore")) {
            let name = lines.find_map(|line| word_after(line, "fn "));
            let name = name.expect("a function");
            let has_runner = match word_after(reason, "make ") {
                Some("test") => conditional.contains(&format!("offer {name} ")),
                Some(target) => makefile.contains(&format!("\n{target}:")),
                None => word_after(reason, "run by ")
                    .is_some_and(|test| text.contains(&format!("fn {test}("))),
            };
            assert!(has_runner, "nothing runs {name} in {}", file.display());
            checked += 1;
        }
    }
    assert!(checked > 0);
}

fn word_after<'a>(line: &'a str, prefix: &str) -> Option<&'a str> {
    let is_separator = |it: char| !it.is_alphanumeric() && !"-_".contains(it);
    line.split_once(prefix)?.1.split(is_separator).next()
}
