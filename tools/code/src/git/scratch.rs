//! A private checkout of any commit, so that the indexer never reads a tree that the user is changing.
//!
//! It is a linked worktree that the repository does not list: it shares objects and configuration,
//! and has its own `HEAD` and index. A further commit rewrites only the files that differ.

use std::fs;
use std::io;
use std::path::Path;

use super::{GitError, Repository, SUBMODULE_MODE, printed};
use crate::schema::hash_text;

/// Levels of submodules that are checked out.
const SUBMODULE_DEPTH_MAX: usize = 8;

impl Repository {
    /// Makes `tree` a checkout of `commit`, with those submodules that this worktree has checked out
    /// and whose commits it has. Git's files go to `home`. The caller keeps other processes from both.
    pub(crate) fn check_out(&self, commit: &str, tree: &Path, home: &Path) -> Result<(), GitError> {
        self.top().check_out_at(commit, tree, home, 0)
    }

    fn check_out_at(
        &self,
        commit: &str,
        tree: &Path,
        home: &Path,
        depth: usize,
    ) -> Result<(), GitError> {
        let scratch = Self {
            directory: tree.to_owned(),
            git_dir: home.join(hash_text(&tree.to_string_lossy())),
        };
        let common_dir = self.path(&["--git-common-dir"])?;
        scratch.link_to(&common_dir).map_err(unwritable(tree))?;
        let submodules = match depth < SUBMODULE_DEPTH_MAX {
            true => self.submodules_of(commit)?,
            false => Vec::new(),
        };
        // Git leaves the directory of a submodule in place.
        for old in scratch.entries()?.iter().filter(|it| it.is_submodule) {
            let directory = tree.join(&old.path);
            if directory.is_dir() && !submodules.iter().any(|(path, ..)| *path == old.path) {
                fs::remove_dir_all(directory).map_err(unwritable(tree))?;
            }
        }
        scratch.write(&["read-tree", "--reset", "-u", commit])?;
        scratch.write(&["update-ref", "--no-deref", "HEAD", commit])?;
        for (path, inner, commit) in submodules {
            inner.check_out_at(&commit, &tree.join(path), home, depth + 1)?;
        }
        Ok(())
    }

    fn link_to(&self, common_dir: &Path) -> io::Result<()> {
        let (link, head) = (self.directory.join(".git"), self.git_dir.join("HEAD"));
        // Files without their index, or an index without its files, would leave remains of other commits.
        if !link.exists() || !self.git_dir.join("index").exists() {
            for directory in [&self.directory, &self.git_dir] {
                if directory.exists() {
                    fs::remove_dir_all(directory)?;
                }
                fs::create_dir_all(directory)?;
            }
            fs::write(&head, "ref: refs/heads/engram-unborn\n")?;
        }
        if common_dir.join("reftable").is_dir() {
            fs::create_dir_all(self.git_dir.join("reftable"))?;
        }
        // A run that was killed leaves them.
        for lock in ["index.lock", "HEAD.lock"] {
            drop(fs::remove_file(self.git_dir.join(lock)));
        }
        let line = |start: &[u8], path: &Path| {
            [start, path.as_os_str().as_encoded_bytes(), b"\n"].concat()
        };
        fs::write(self.git_dir.join("commondir"), line(b"", common_dir))?;
        fs::write(link, line(b"gitdir: ", &self.git_dir))
    }

    /// The path, the repository and the commit of each submodule that can be checked out.
    fn submodules_of(&self, commit: &str) -> Result<Vec<(String, Self, String)>, GitError> {
        let listed = self.output(&["ls-tree", "-r", "-d", "-z", commit])?;
        let mut found = Vec::new();
        for entry in String::from_utf8_lossy(&listed).split('\0') {
            if let Some((head, path)) = entry.split_once('\t')
                && let [SUBMODULE_MODE, _, commit] = Vec::from_iter(head.split(' '))[..]
                && let Some(inner) = self.nested(path)?
                && inner.has(commit)?
            {
                found.push((path.to_owned(), inner, commit.to_owned()));
            }
        }
        Ok(found)
    }

    fn write(&self, args: &[&str]) -> Result<(), GitError> {
        let settings = [
            "core.hooksPath=/dev/null",
            "core.sparseCheckout=false",
            "core.splitIndex=false",
            "core.logAllRefUpdates=false",
            "submodule.recurse=false",
        ];
        let mut words = Vec::from_iter(settings.into_iter().flat_map(|it| ["-c", it]));
        words.extend(args);
        let mut command = self.command(&words);
        // Named outright, so that no accident can make git find the user's own worktree.
        command.env("GIT_DIR", &self.git_dir);
        command.env("GIT_WORK_TREE", &self.directory);
        command.envs([("GIT_LFS_SKIP_SMUDGE", "1"), ("GIT_TERMINAL_PROMPT", "0")]);
        printed(args, command.output().map_err(GitError::Start)?).map(drop)
    }
}

fn unwritable(tree: &Path) -> impl Fn(io::Error) -> GitError {
    move |error| GitError::Failed {
        command: "checkout".to_owned(),
        message: format!("cannot write {}: {error}", tree.display()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::git::testing::Sandbox;

    #[test]
    fn any_commit_is_checked_out_with_its_submodules_and_the_users_tree_is_untouched() {
        let (outer, inner) = (Sandbox::new(), Sandbox::new());
        inner.commit(&[("lib.py", "inner")]);
        let first = outer.commit(&[("a.py", "first"), ("deep/b.py", "first")]);
        outer.git("rm -q a.py");
        let url = inner.top.to_str().unwrap();
        outer.git_words(&[
            "-c",
            "protocol.file.allow=always",
            "submodule",
            "-q",
            "add",
            url,
            "sub",
        ]);
        let second = outer.commit(&[("deep/b.py", "second")]);
        outer.git("sparse-checkout set elsewhere");
        outer.write(&[("new.py", "not committed")]);
        outer.hook("reference-transaction", "#!/bin/sh\nexit 1\n");
        let state = || ["status --porcelain", "worktree list", "reflog"].map(|it| outer.git(it));
        let before = state();

        let home = outer.top.join(".git/engram");
        let tree = home.join("tree");
        for (commit, files) in [
            (&first, [Some("first"), Some("first"), None, None]),
            (&second, [None, Some("second"), Some("inner"), None]),
            (&first, [Some("first"), Some("first"), None, None]),
        ] {
            outer.open().check_out(commit, &tree, &home).unwrap();
            let texts = ["a.py", "deep/b.py", "sub/lib.py", "new.py"]
                .map(|path| fs::read_to_string(tree.join(path)).ok());
            assert_eq!(texts.each_ref().map(Option::as_deref), files);
            let scratch = Repository::open(&tree).unwrap().unwrap();
            assert_eq!(scratch.commit("HEAD").unwrap().as_ref(), Some(commit));
            assert!(!scratch.is_dirty().unwrap());
        }
        assert_eq!(state(), before);
    }
}
