//! Edits of the working tree that an index cannot know.

use engram_platform::files::version;

use super::checkout::blocking;
use super::{Caveat, CaveatKind, CodeGraph, Error, Index};
use crate::git::Repository;
use crate::index::rules_for_tracked;
use crate::languages::Language;

/// An uncommitted source file that an index lacks. One that has uncommitted changes has those from
/// before `dirty_at_millis`. Blocks.
fn first_edit(repository: &Repository, dirty_at_millis: Option<u64>) -> Option<String> {
    let status = ["status", "--porcelain", "-z", "--no-renames", "-uall"];
    let status = repository.output(&status).ok()?;
    let mut is_ignored = rules_for_tracked(repository.directory());
    let is_edit = |path: &&str| {
        // A deleted file uses nothing.
        let Ok(file) = repository.directory().join(path).symlink_metadata() else {
            return false;
        };
        let (seconds, nanos) = version(&file).changed;
        let changed = i128::from(seconds) * 1_000 + i128::from(nanos) / 1_000_000;
        dirty_at_millis.is_none_or(|it| changed > i128::from(it)) && !is_ignored(path)
    };
    let status = String::from_utf8_lossy(&status);
    let paths = status.split('\0').filter_map(|entry| entry.get(3..));
    let mut sources = paths.filter(|it| Language::of_path(it).is_some_and(Language::is_code));
    sources.find(is_edit).map(str::to_owned)
}

impl CodeGraph {
    /// The caveats that the index cannot know. It runs git, so call it only for an answer of "none".
    pub(super) async fn worktree_caveats(&self, index: &Index) -> Result<Vec<Caveat>, Error> {
        let mut texts = Vec::from_iter(self.outdated.iter().map(|name| {
            format!("this branch has another commit of the repository {name} than its space")
        }));
        if let Some(repository) = self.worktree.clone() {
            let dirty_at_millis = index.dirty.then_some(index.indexed_millis);
            let edit = blocking(move || first_edit(&repository, dirty_at_millis)).await?;
            texts.extend(edit.map(|path| {
                format!(
                    "{path} has uncommitted changes that are not indexed; run engram code index"
                )
            }));
        }
        let caveats = texts.into_iter().map(|it| CaveatKind::Index.because(it));
        Ok(caveats.collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::git::testing::Sandbox;

    #[test]
    fn only_source_files_that_changed_after_the_index_count() {
        let sandbox = Sandbox::new();
        sandbox.commit(&[("a.py", ""), ("b.py", "")]);
        sandbox.git("rm -q a.py");
        sandbox.write(&[("notes.md", ""), (".hidden.py", "")]);
        assert_eq!(first_edit(&sandbox.open(), None), None);
        sandbox.write(&[("new é/c.py", "")]);
        let edits = [None, Some(0), Some(u64::MAX)].map(|it| first_edit(&sandbox.open(), it));
        assert_eq!(
            edits.each_ref().map(Option::as_deref),
            [Some("new é/c.py"), Some("new é/c.py"), None]
        );
    }

    #[test]
    fn an_edit_of_a_tracked_file_counts_although_git_ignores_it() {
        let sandbox = Sandbox::new();
        sandbox.commit(&[("gen/a.py", "")]);
        sandbox.commit(&[(".gitignore", "gen/\n")]);
        sandbox.write(&[("gen/a.py", "import b"), ("gen/0.py", "")]);
        let edit = first_edit(&sandbox.open(), None);
        assert_eq!(edit.as_deref(), Some("gen/a.py"));
    }
}
