//! What users rely on: the stored data of every release (docs/reference/compatibility.md), and
//! reference pages that match the code (docs/reference).

mod archives;
mod changes;
mod command_line;
mod data_directory;
mod frozen;
mod killed;
mod reference;
mod sessions;
mod surface;

use std::fs;
use std::path::{Path, PathBuf};

const CURRENT_BINARY: &str = env!("CARGO_BIN_EXE_engram");
const VERSION: &str = env!("CARGO_PKG_VERSION");

fn workspace() -> &'static Path {
    let package = Path::new(env!("CARGO_MANIFEST_DIR"));
    package.parent().expect("the workspace")
}

fn read(path: &Path) -> String {
    fs::read_to_string(path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

/// All files below `directory`, relative to it and sorted.
fn files_below(directory: &Path) -> Vec<PathBuf> {
    let mut files = Vec::new();
    for entry in fs::read_dir(directory).expect("a directory") {
        let entry = entry.expect("an entry");
        let name = PathBuf::from(entry.file_name());
        if entry.path().is_dir() {
            files.extend(files_below(&entry.path()).iter().map(|it| name.join(it)));
        } else if entry.path().is_file() {
            files.push(name);
        }
    }
    files.sort();
    files
}

fn copy(from: &Path, to: &Path) {
    for file in files_below(from) {
        let target = to.join(&file);
        fs::create_dir_all(target.parent().expect("a parent")).expect("created");
        fs::copy(from.join(&file), target).expect("copied");
    }
}
