//! The direction between the folders of a crate, read from its `crate::` and `super::` paths.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use super::{rust_files, workspace};

/// The folders of each large crate, from the bottom up. Those joined by `+` may import each other.
const LAYERS: &[(&str, &str)] = &[
    ("tools/cli", "terminal context options commands"),
    (
        "tools/import-export",
        "formats bulk error import keywords neo4j export",
    ),
    (
        "crates/base/types",
        "backoff cache components planted state storage vector limits record model time value scope edges rows filter neighbors split text conversation derivation \
         history+device_sync+command+transaction",
    ),
    (
        "engram-core",
        "cases migrate by_hash sync storage checkpoint edges reach walk kernel keys search index consolidate spread partition \
         load embedded",
    ),
    (
        "crates/node/cluster",
        "seams memory config telemetry transport staging consensus control migrate bootstrap membership liveness \
         replica placement routing overlay repair os",
    ),
    (
        "crates/node/server",
        "embedding security commands services doors http server local",
    ),
    (
        "crates/node/api",
        "jobs embedding tokens base graph memories text history admin pack",
    ),
];

/// The same for the folders of a large module: its crate, its name, and its layers.
const ROOMS: &[(&str, &str, &str)] = &[(
    "engram-core",
    "partition",
    "records migrate overlay indexes+reads changes writes maintenance checkpoint history device_sync transaction open \
         transfer split evaluate apply shared",
)];

/// The children of the module `root` that the product code of the file at `path`, below it, names.
fn imports(root: &str, path: &str, source: &str) -> BTreeSet<String> {
    let product = source.split("\nmod tests {").next().unwrap_or_default();
    let lines = product
        .lines()
        .map(|line| line.split("//").next().unwrap_or_default());
    let code = lines.collect::<Vec<_>>().join(" ");
    let depth = path.trim_end_matches("/mod.rs").split('/').count();
    let code = code.replace(
        &format!(" {}", "super::".repeat(depth)),
        &format!(" {root}::"),
    );
    let mut names = BTreeSet::new();
    for rest in code.split(&format!("{root}::")).skip(1) {
        let is_name = |it: char| it.is_ascii_alphanumeric() || it == '_';
        let first = |path: &str| {
            path.trim_start()
                .chars()
                .take_while(|it| is_name(*it))
                .collect::<String>()
        };
        let Some(list) = rest.strip_prefix('{') else {
            names.insert(first(rest));
            continue;
        };
        names.insert(first(list));
        let mut nesting = 0;
        for (at, character) in list.char_indices() {
            match character {
                '{' => nesting += 1,
                '}' if nesting == 0 => break,
                '}' => nesting -= 1,
                ',' if nesting == 0 => drop(names.insert(first(&list[at + 1..]))),
                _ => {}
            }
        }
    }
    names
}

/// The folders above the file's own that it imports.
fn upward_imports(root: &str, layers: &str, path: &str, source: &str) -> Vec<String> {
    let level = |name: &str| {
        layers
            .split(' ')
            .position(|layer| layer.split('+').any(|it| it == name))
    };
    let folder = path.split(['/', '.']).next().unwrap();
    let own =
        level(folder).unwrap_or_else(|| panic!("add the folder {folder} to the layers of {root}"));
    let names = imports(root, path, source).into_iter();
    names
        .filter(|name| level(name).is_some_and(|it| it > own))
        .collect()
}

#[test]
fn an_upward_import_is_found_in_every_form() {
    let upward = |path, source| upward_imports("crate", "low a+b high", path, source);
    assert_eq!(upward("low/x.rs", "use crate::high::Thing;"), ["high"]);
    assert_eq!(
        upward("a/x.rs", "use crate::{b, low::{x, y}, high};"),
        ["high"]
    );
    assert_eq!(upward("low/mod.rs", "use super::a::Thing;"), ["a"]);
    assert_eq!(upward("low/x.rs", "use super::high; // crate::a"), [""; 0]);

    let upward = |path, source| upward_imports("crate::api", "low high", path, source);
    assert_eq!(upward("low/x.rs", "use crate::api::{high, low};"), ["high"]);
    assert_eq!(upward("low/mod.rs", "use super::high::Thing;"), ["high"]);
    assert_eq!(upward("low/x.rs", "use crate::high::Thing;"), [""; 0]);
}

#[test]
fn no_folder_imports_one_above_it() {
    let mut found = Vec::new();
    let crates = LAYERS
        .iter()
        .map(|(name, layers)| (format!("{name}/src"), "crate".to_owned(), layers));
    let rooms = ROOMS.iter().map(|(name, module, layers)| {
        (
            format!("{name}/src/{module}"),
            format!("crate::{module}"),
            layers,
        )
    });
    for (directory, module, layers) in crates.chain(rooms) {
        let root = workspace().join(&directory);
        let mut files = Vec::new();
        rust_files(&root, &mut files);
        for file in files {
            let path = file
                .strip_prefix(&root)
                .ok()
                .and_then(Path::to_str)
                .unwrap();
            let is_test = ["tests", "fakes.rs", "samples.rs"]
                .iter()
                .any(|it| path.contains(it));
            if !is_test && !["lib.rs", "mod.rs", "operations.rs"].contains(&path) {
                let upward =
                    upward_imports(&module, layers, path, &fs::read_to_string(&file).unwrap());
                found.extend(
                    upward
                        .iter()
                        .map(|it| format!("{directory}/{path} imports {it}")),
                );
            }
        }
    }
    assert!(found.is_empty(), "{found:#?}");
}
