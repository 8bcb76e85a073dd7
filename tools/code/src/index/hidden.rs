//! Hidden source files, such as those in `.storybook`. They are not indexed, but can use what is.

use std::path::{Path, PathBuf};
use std::sync::LazyLock;

use regex::Regex;

use super::source::read_file;
use crate::languages::Language;

pub(super) const REASON: &str = "it is hidden; a line !NAME in .ignore includes it";
/// The entries that are looked at below one hidden directory.
const ENTRIES_MAX: usize = 10_000;
/// What tools write, whether or not git ignores it.
const OF_TOOLS: &str = ".cache .eggs .git .hg .history .ipynb_checkpoints .jj .next .nox .nuxt \
    .output .pnp.cjs .pnp.loader.mjs .svelte-kit .svn .tox .venv .yarn node_modules";

/// In order, so that a limit cuts alike on each machine.
fn entries(directory: &Path, is_wanted: fn(&[u8]) -> bool) -> Vec<PathBuf> {
    let all = directory.read_dir().into_iter().flatten().flatten();
    let wanted = all.filter(|it| is_wanted(it.file_name().as_encoded_bytes()));
    let mut paths = Vec::from_iter(wanted.map(|it| it.path()));
    paths.sort();
    paths
}

/// The files at and below the hidden entries of a directory. `is_ignored` gets a path, and whether
/// that is a directory.
pub(super) fn files_in(
    directory: &Path,
    is_ignored: &mut impl FnMut(&Path, bool) -> bool,
) -> Vec<PathBuf> {
    let mut files = Vec::new();
    for top in entries(directory, |name| name.starts_with(b".")) {
        let mut waiting = vec![top];
        for _ in 0..ENTRIES_MAX {
            let Some(path) = waiting.pop() else { break };
            let is_directory = path.symlink_metadata().is_ok_and(|it| it.is_dir());
            if !is_directory {
                files.push(path);
            } else if !is_of_tool(&path) && !is_foreign(&path) && !is_ignored(&path, true) {
                waiting.extend(entries(&path, |_| true));
            }
        }
    }
    files
}

fn is_of_tool(path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default();
    OF_TOOLS.split_whitespace().any(|it| name == it)
}

/// Another checkout, or the packages of a Python environment.
fn is_foreign(directory: &Path) -> bool {
    [".git", "pyvenv.cfg", "conda-meta"]
        .iter()
        .any(|it| directory.join(it).exists())
}

/// Whether a file is source code that imports something.
pub(super) fn may_use_code(path: &Path) -> bool {
    static IMPORT: LazyLock<Regex> = LazyLock::new(|| {
        Regex::new(r#"(?m)^\s*(?:import|from|use)\s|(?:import|require)\s*\(|\sfrom\s*["']"#)
            .expect("the pattern is valid")
    });
    Language::of_path(&path.to_string_lossy()).is_some_and(Language::is_code)
        && !is_of_tool(path)
        && path.symlink_metadata().is_ok_and(|it| it.is_file())
        && read_file(path).is_ok_and(|text| IMPORT.is_match(&text))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use crate::git::testing::Sandbox;
    use crate::index::mount::Mount;
    use crate::index::scan::{Scanner, Scope};

    #[test]
    fn a_hidden_file_that_imports_is_counted_unless_it_is_ignored_or_included() {
        let (sandbox, python) = (Sandbox::new(), "import shop\n");
        sandbox.write(&[
            (".ignore", "!.included/\n.ignored\n*.gen.py\n"),
            (".eslintrc.js", "require('./a').rules()\n"),
            (".prettierrc.js", "module.exports = {}\n"),
            ("web/.storybook/deep/a.ts", "export { a } from '../a'\n"),
            (".github/release.py", python),
            (".github/a.gen.py", python),
            (".github/notes.md", python),
            (".included/a.py", python),
            (".ignored/a.py", python),
            (".tox/a.py", python),
            (".env/pyvenv.cfg", ""),
            (".env/lib/a.py", python),
        ]);
        let scanner = Scanner::new(sandbox.top, true, Mount::default());
        let unread = |scope: Scope| {
            let unread = scanner.scan(&scope).unwrap().unread.into_iter();
            Vec::from_iter(BTreeSet::from_iter(unread.map(|it| it.0)))
        };
        assert_eq!(
            unread(Scope::All),
            [
                ".eslintrc.js",
                ".github/release.py",
                "web/.storybook/deep/a.ts"
            ]
        );
        let changed = [".eslintrc.js", ".included/a.py", ".ignored/a.py"].map(String::from);
        assert_eq!(unread(Scope::Files(changed.into())), [".eslintrc.js"]);
    }
}
