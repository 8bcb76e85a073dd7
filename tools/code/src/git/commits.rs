//! Refs, the ancestry of commits, and the files in which two commits differ.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use super::{GitError, Repository, SUBMODULE_MODE};

/// The newest entries of a ref's log that are read.
const REFLOG_ENTRIES_MAX: usize = 1_000;
/// The changed files whose versions are in memory together.
const FILES_PER_READ: usize = 32;

/// The commits of branches and tags, by their short names.
#[derive(Clone, Debug, Default, Hash)]
pub(crate) struct Refs {
    pub local: BTreeMap<String, String>,
    /// The branches of one remote.
    pub remote: BTreeMap<String, String>,
    pub tags: BTreeMap<String, String>,
    /// The branches that a worktree has checked out.
    pub checked_out: BTreeSet<String>,
}

/// A path at which two commits differ, with the object that each has there.
#[derive(Clone, Debug)]
pub(crate) struct FileChange {
    pub path: String,
    pub old: Option<String>,
    pub new: Option<String>,
    pub is_submodule: bool,
    pub is_link: bool,
}

impl Repository {
    pub(crate) fn refs(&self, remote: &str) -> Result<Refs, GitError> {
        let remote = format!("refs/remotes/{remote}/");
        let format = "--format=%(refname) %(if)%(worktreepath)%(then)out%(else)-%(end) \
            %(if)%(*objecttype)%(then)%(*objecttype) %(*objectname)%(else)%(objecttype) %(objectname)%(end)";
        let listed = self.lines(&["for-each-ref", format, "refs/heads", "refs/tags", &remote])?;
        let mut refs = Refs::default();
        for line in &listed {
            let [name, place, "commit", commit] = Vec::from_iter(line.split(' '))[..] else {
                continue;
            };
            let commit = commit.to_owned();
            if let Some(name) = name.strip_prefix("refs/heads/") {
                refs.local.insert(name.to_owned(), commit);
                refs.checked_out
                    .extend((place == "out").then(|| name.to_owned()));
            } else if let Some(name) = name.strip_prefix("refs/tags/") {
                refs.tags.insert(name.to_owned(), commit);
            } else if let Some(name) = name.strip_prefix(&remote).filter(|it| *it != "HEAD") {
                refs.remote.insert(name.to_owned(), commit);
            }
        }
        Ok(refs)
    }

    /// The name of the local or remote branch that a revision such as `HEAD` stands for.
    pub(crate) fn branch_of(&self, revision: &str) -> Result<Option<String>, GitError> {
        let full = self.line(&[
            "rev-parse",
            "--quiet",
            "--verify",
            "--symbolic-full-name",
            "--end-of-options",
            revision,
        ])?;
        let short = |full: &str| {
            let remote = || Some(full.strip_prefix("refs/remotes/")?.split_once('/')?.1);
            let name = full.strip_prefix("refs/heads/").or_else(remote);
            name.map(str::to_owned)
        };
        Ok(full.as_deref().and_then(short))
    }

    /// Whether this clone has a commit. The text may come from a shared space.
    pub(crate) fn has(&self, commit: &str) -> Result<bool, GitError> {
        let is_hash = commit.len() >= 40 && commit.bytes().all(|it| it.is_ascii_hexdigit());
        Ok(is_hash && self.commit(commit)?.is_some())
    }

    /// `None` if the commits share no history, or this clone lacks one of them.
    pub(crate) fn merge_base(&self, a: &str, b: &str) -> Result<Option<String>, GitError> {
        match self.has(a)? && self.has(b)? {
            true => self.line(&["merge-base", a, b]),
            false => Ok(None),
        }
    }

    /// A commit is its own ancestor.
    pub(crate) fn is_ancestor(&self, old: &str, new: &str) -> Result<bool, GitError> {
        Ok(old == new || self.merge_base(old, new)?.as_deref() == Some(old))
    }

    /// The newest commits of `tip` that `base` lacks, the newest first.
    pub(crate) fn commits_between(
        &self,
        base: &str,
        tip: &str,
        limit: usize,
    ) -> Result<Vec<String>, GitError> {
        let (limit, range) = (format!("-n{limit}"), format!("{base}..{tip}"));
        self.lines(&["rev-list", "--topo-order", &limit, &range, "--"])
    }

    /// When a commit was made, in milliseconds since the Unix epoch.
    pub(crate) fn commit_millis(&self, commit: &str) -> Result<u64, GitError> {
        let line = self.line(&["rev-list", "-n1", "--timestamp", commit, "--"])?;
        let seconds = line.and_then(|it| it.split(' ').next()?.parse::<u64>().ok());
        Ok(seconds.unwrap_or(0).saturating_mul(1_000))
    }

    /// The commits that an existing ref has had in this clone, each with the action that set it.
    pub(crate) fn reflog(&self, full_name: &str) -> Result<Vec<(String, String)>, GitError> {
        let lines = self.lines(&[
            "log",
            "--walk-reflogs",
            "--no-show-signature",
            &format!("-n{REFLOG_ENTRIES_MAX}"),
            "--format=%H %gs",
            full_name,
            "--",
        ])?;
        let entries = lines.iter().filter_map(|line| line.split_once(' '));
        Ok(entries.map(|(a, b)| (a.to_owned(), b.to_owned())).collect())
    }

    /// The differences below the directory, with paths relative to it.
    pub(crate) fn changed_files(&self, old: &str, new: &str) -> Result<Vec<FileChange>, GitError> {
        let listed = self.output(&[
            "diff-tree",
            "-r",
            "-z",
            "--raw",
            "--no-abbrev",
            "--no-renames",
            "--ignore-submodules=none",
            "--relative",
            old,
            new,
            "--",
        ])?;
        let fields = listed.split(|byte| *byte == 0);
        let fields = Vec::from_iter(fields.map(String::from_utf8_lossy));
        let mut changes = Vec::new();
        for [change, path] in fields.as_chunks::<2>().0 {
            let words = Vec::from_iter(change.trim_start_matches(':').split(' '));
            if let [old_mode, new_mode, old, new, _] = words[..] {
                let object = |mode, object: &str| (mode != "000000").then(|| object.to_owned());
                changes.push(FileChange {
                    path: path.to_string(),
                    old: object(old_mode, old),
                    new: object(new_mode, new),
                    is_submodule: [old_mode, new_mode].contains(&SUBMODULE_MODE),
                    is_link: [old_mode, new_mode].contains(&"120000"),
                });
            }
        }
        Ok(changes)
    }

    /// The blob that a commit has at a path from the top.
    pub(crate) fn blob_at(&self, commit: &str, path: &str) -> Result<Option<String>, GitError> {
        let listed = self.lines(&["ls-tree", "--full-tree", commit, "--", path])?;
        let blob = |line: &String| match Vec::from_iter(line.split([' ', '\t']))[..] {
            [_, "blob", blob, ..] => Some(blob.to_owned()),
            _ => None,
        };
        Ok(listed.first().and_then(blob))
    }

    /// The contents of those blobs that have at most `bytes_max`. A partial clone fetches them.
    pub(crate) fn small_blobs(
        &self,
        blobs: &[&str],
        bytes_max: u64,
    ) -> Result<HashMap<String, Vec<u8>>, GitError> {
        let format = "--batch-check=%(objectname) %(objectsize)";
        let sizes = self.batch(&["cat-file", format], blobs)?;
        let sizes = String::from_utf8_lossy(&sizes);
        let small = sizes
            .lines()
            .filter_map(|line| line.split_once(' '))
            .filter(|(_, size)| size.parse().is_ok_and(|it: u64| it <= bytes_max));
        self.contents(&Vec::from_iter(small.map(|(blob, _)| blob)))
    }

    /// Calls `each` with the old and the new content of each file, which is `None` where the file does
    /// not exist. It gets no versions at all if one is larger than `bytes_max`, or cannot be had.
    pub(crate) fn read_changes(
        &self,
        files: &[FileChange],
        bytes_max: u64,
        mut each: impl FnMut(&FileChange, Option<[Option<&[u8]>; 2]>),
    ) -> Result<(), GitError> {
        for files in files.chunks(FILES_PER_READ) {
            let blobs = files.iter().flat_map(|it| [&it.old, &it.new]).flatten();
            let blobs = self.small_blobs(&Vec::from_iter(blobs.map(String::as_str)), bytes_max)?;
            for file in files {
                let versions =
                    [&file.old, &file.new].map(|it| it.as_ref().map(|blob| blobs.get(blob)));
                let is_whole = !versions.contains(&Some(None));
                each(
                    file,
                    is_whole.then(|| versions.map(|it| it.flatten().map(Vec::as_slice))),
                );
            }
        }
        Ok(())
    }

    pub(super) fn lines(&self, args: &[&str]) -> Result<Vec<String>, GitError> {
        let printed = self.output(args)?;
        let printed = String::from_utf8_lossy(&printed);
        Ok(printed.lines().map(str::to_owned).collect())
    }
}
