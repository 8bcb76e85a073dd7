//! Tells whether the work of a commit has arrived in another, however it was merged.

use std::io::{Seek as _, Write as _};
use std::process::Stdio;

use super::{GitError, Repository, printed};

/// The commits that are compared with a branch as its possible squash.
const SQUASHES_MAX: usize = 200;

impl Repository {
    /// Whether `target` descends from `commit`, has all its changes as one commit, or has a copy of
    /// each of its commits. In doubt, it has not.
    pub(crate) fn is_merged(&self, commit: &str, target: &str) -> Result<bool, GitError> {
        let Some(base) = self.merge_base(commit, target)? else {
            return Ok(false);
        };
        if base == commit || base == target {
            return Ok(base == commit);
        }
        let top = self.top();
        let changed = top.changed_files(&base, commit)?;
        let Some(first) = changed.first() else {
            return Ok(false);
        };
        // However the work arrived, a commit of the target has changed this file.
        let candidates = top.lines(&[
            "rev-list",
            "--no-merges",
            &format!("-n{SQUASHES_MAX}"),
            &format!("{base}..{target}"),
            "--",
            &format!(":(literal){}", first.path),
        ])?;
        if candidates.is_empty() {
            return Ok(false);
        }
        // With a second commit on its line, `diff-tree` takes that for the parent.
        let whole = top.patch_ids(&[format!("{commit} {base}")])?;
        let theirs = top.patch_ids(&candidates)?;
        if whole.first().is_some_and(|it| theirs.contains(it)) {
            return Ok(true);
        }
        top.is_copied(&base, commit, target)
    }

    fn is_copied(&self, base: &str, commit: &str, target: &str) -> Result<bool, GitError> {
        let left = self.lines(&[
            "rev-list",
            "--cherry-pick",
            "--right-only",
            "-n1",
            &format!("{target}...{commit}"),
            "--",
        ])?;
        // Git takes patches that differ in whitespace for copies, but indentation can be the work.
        let patches = |tip| self.patch_ids(&self.commits_between(base, tip, SQUASHES_MAX)?);
        if !left.is_empty() {
            return Ok(false);
        }
        let theirs = patches(target)?;
        Ok(patches(commit)?.iter().all(|it| theirs.contains(it)))
    }

    /// A hash of the changes of each commit, which does not depend on line numbers.
    fn patch_ids(&self, commits: &[String]) -> Result<Vec<String>, GitError> {
        let args = ["diff-tree", "--stdin", "-r", "-p", "--full-index"];
        let hash = |option| {
            let (mut list, mut patches) = (tempfile::tempfile()?, tempfile::tempfile()?);
            list.write_all((commits.join("\n") + "\n").as_bytes())?;
            list.rewind()?;
            let mut differ = self.command(&args);
            differ.stdin(list).stdout(patches.try_clone()?);
            let listed = differ.stderr(Stdio::piped()).output()?;
            patches.rewind()?;
            match listed.status.success() {
                true => self.command(&["patch-id", option]).stdin(patches).output(),
                false => Ok(listed),
            }
        };
        let hash = |option| printed(&args, hash(option).map_err(GitError::Start)?);
        // Git before 2.39 can only ignore whitespace.
        let ids = hash("--verbatim").or_else(|_| hash("--stable"))?;
        let ids = String::from_utf8_lossy(&ids);
        let id = |line: &str| Some(line.split_once(' ')?.0.to_owned());
        Ok(ids.lines().filter_map(id).collect())
    }
}

#[cfg(test)]
mod tests {
    use crate::git::testing::Sandbox;

    #[test]
    fn merges_squashes_and_rebases_count_but_later_work_does_not() {
        let tree = Sandbox::new();
        let lines = |first: &str, last: &str| format!("{first}\n{}{last}\n", "same\n".repeat(9));
        tree.commit(&[("shared.py", &lines("a", "z"))]);
        for name in ["merged", "squashed", "rebased"] {
            tree.git(&format!("switch -qc {name} main"));
            tree.commit(&[(&format!("{name}/one.py"), "one\n")]);
            tree.commit(&[(&format!("{name}/two.py"), "two\n")]);
        }
        tree.git("switch -q squashed");
        tree.commit(&[("shared.py", &lines("b", "z"))]);
        tree.git("switch -q main");
        tree.commit(&[("shared.py", &lines("a", "y"))]);
        let repository = tree.open();
        let merged = || {
            let main = tree.git("rev-parse main");
            ["merged", "squashed", "rebased"].map(|name| {
                let commit = tree.git(&format!("rev-parse {name}"));
                repository.is_merged(&commit, &main).unwrap()
            })
        };
        assert_eq!(merged(), [false; 3]);

        tree.git("merge -q --no-edit merged");
        tree.git("merge -q --squash squashed");
        tree.commit(&[]);
        tree.git("cherry-pick rebased~1");
        assert_eq!(merged(), [true, true, false]);
        tree.git("cherry-pick rebased");
        tree.commit(&[("shared.py", "all new\n")]);
        assert_eq!(merged(), [true; 3]);

        for name in ["merged", "squashed", "rebased"] {
            tree.git(&format!("switch -q {name}"));
            tree.commit(&[(&format!("{name}/two.py"), "two\nthree\n")]);
        }
        assert_eq!(merged(), [false; 3]);
        assert!(!repository.is_merged(&"f".repeat(40), "--all").unwrap());
    }
}
