//! The files in `tests/golden`, one directory per release. `make golden` adds a release; after that
//! its files never change, which `golden/checksums` (BLAKE3, in the format of `b3sum`) enforces.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use engram_core::types::Release;

use crate::contract::{VERSION, copy, files_below, read, workspace};

const GOLDEN: &str = "engram-node/tests/golden";
const CHECKSUMS: &str = "engram-node/tests/golden/checksums";
/// The engine's golden partition, relative to the workspace.
const PARTITION: &str = "engram-core/tests/golden/partition-0.1.txt";

pub fn release(version: &str) -> PathBuf {
    workspace().join(GOLDEN).join(version)
}

/// The version whose files are in the directory `release`.
pub fn version(release: &Path) -> String {
    release.file_name().expect("a name").display().to_string()
}

/// The directories of all releases.
pub fn releases() -> Vec<PathBuf> {
    let entries = fs::read_dir(workspace().join(GOLDEN)).expect("a directory");
    let paths = entries.map(|entry| entry.expect("an entry").path());
    let mut releases: Vec<PathBuf> = paths.filter(|path| path.is_dir()).collect();
    releases.sort_by_key(|path| path.file_name()?.to_str().and_then(Release::of));
    assert!(releases.starts_with(&["0.1.0", "0.2.0", "0.3.0", "0.4.0"].map(release)));
    releases
}

/// The directories of the release `first` and of the later ones.
pub fn releases_from(first: &str) -> Vec<PathBuf> {
    let mut releases = releases();
    releases.retain(|it| Release::of(&version(it)) >= Release::of(first));
    releases
}

/// One line for each frozen file in the workspace at `root`.
fn checksums(root: &Path) -> BTreeSet<String> {
    let golden = files_below(&root.join(GOLDEN));
    let golden = golden.iter().map(|file| Path::new(GOLDEN).join(file));
    golden
        .filter(|file| file != Path::new(CHECKSUMS))
        .chain([PathBuf::from(PARTITION)])
        .map(|file| {
            let bytes = fs::read(root.join(&file)).expect("a readable file");
            format!("{}  {}", blake3::hash(&bytes), file.display())
        })
        .collect()
}

/// The frozen files that were changed, removed or added.
fn changed(root: &Path) -> BTreeSet<String> {
    let recorded = read(&root.join(CHECKSUMS));
    let recorded: BTreeSet<String> = recorded.lines().map(str::to_owned).collect();
    let path = |line: &String| line.split_once("  ").expect("two columns").1.to_owned();
    recorded
        .symmetric_difference(&checksums(root))
        .map(path)
        .collect()
}

/// A release stays released even if its directory has been deleted.
fn is_released(root: &Path, version: &str) -> bool {
    read(&root.join(CHECKSUMS)).contains(&format!("{GOLDEN}/{version}/"))
}

#[test]
fn released_files_are_unchanged() {
    let changed = changed(workspace());
    assert!(
        changed.is_empty(),
        "released files must not change; restore them with git and make the code read them: {changed:#?}"
    );
}

#[test]
fn a_changed_removed_or_added_file_is_reported_and_a_release_is_not_written_twice() {
    let scratch = tempfile::tempdir().expect("a directory");
    let root = scratch.path();
    for directory in [GOLDEN, "engram-core/tests/golden"] {
        copy(&workspace().join(directory), &root.join(directory));
    }
    let touched =
        ["digests", "extra", "node/store/CURRENT"].map(|it| format!("{GOLDEN}/0.1.0/{it}"));
    fs::write(root.join(&touched[0]), "changed").expect("written");
    fs::write(root.join(&touched[1]), "added").expect("written");
    fs::remove_file(root.join(&touched[2])).expect("removed");
    assert_eq!(changed(root), BTreeSet::from(touched));

    fs::remove_dir_all(root.join(GOLDEN).join("0.1.0")).expect("removed");
    assert!(is_released(root, "0.1.0"));
    assert!(!is_released(root, "99.0.0"));
}

/// The last step of `make golden`, after the scripts have written the release's directory.
#[test]
#[ignore = "writes the files of this release into the repository: make golden"]
fn freeze_this_release() {
    assert!(
        !is_released(workspace(), VERSION),
        "{VERSION} is already frozen; raise the version in Cargo.toml first"
    );
    assert!(release(VERSION).is_dir(), "run `make golden`");
    // The new checksums must not cover up a change to an earlier release.
    let mut changed = changed(workspace());
    changed.retain(|path| !path.starts_with(&format!("{GOLDEN}/{VERSION}/")));
    assert!(changed.is_empty(), "released files changed: {changed:#?}");
    let mut lines: Vec<String> = checksums(workspace()).into_iter().collect();
    lines.sort_by_key(|line| line.split_once("  ").map(|(_, path)| path.to_owned()));
    fs::write(workspace().join(CHECKSUMS), lines.join("\n") + "\n").expect("written");
}
