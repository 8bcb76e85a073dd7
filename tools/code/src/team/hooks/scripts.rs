//! Adds one line to git's hooks, and takes it out again.
//!
//! Hook managers find their work by their own path. So a shell script stays where it is, and gets the
//! line before its first command. Any other program moves to a directory beside that of the hooks,
//! where it keeps its name, its depth and, through links, its neighbours.
//!
//! Git LFS refuses to install itself over any hook but its own exact text, so its hooks are left to it.

use std::fs;
use std::path::{Path, PathBuf};

use engram_platform::files::{self, symlink, with_slashes};
use memchr::memmem;
use serde::Serialize;

use crate::team::checkout::{STATE_DIRECTORY, read_if_present, remove_if_present, replace};
use crate::team::{Checkout, TeamError};

/// Git has no other hook for a tag, a reset, a fetch or a deleted branch.
const ANY_REF: &str = "reference-transaction";
const CHECKOUT: &str = "post-checkout";
/// Stands in for a [`CHECKOUT`] of Git LFS: before 2.46, git reports no switch of branch to [`ANY_REF`].
const ANY_INDEX: &str = "post-index-change";
const HOOKS: [&str; 6] = [
    CHECKOUT,
    "post-commit",
    "post-merge",
    "post-rewrite",
    ANY_REF,
    ANY_INDEX,
];
const LFS_HOOKS: [&str; 3] = [CHECKOUT, "post-commit", "post-merge"];
/// Ends each line that Engram adds.
const MARKER: &str = "# engram code hooks";
const SHELLS: [&str; 6] = ["sh", "bash", "dash", "ash", "ksh", "zsh"];
const ASIDE: &str = ".before-engram";
/// A larger hook is taken for a binary program.
const SCRIPT_BYTES_MAX: u64 = 1 << 20;

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Hook {
    pub path: PathBuf,
    pub state: HookState,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum HookState {
    Installed,
    Missing,
    /// Git tracks the file, so it is left alone. The other hooks stand in for it.
    Tracked,
    /// Git LFS has the file or may want it, so it is left alone. The other hooks stand in for it.
    Lfs,
}

pub(super) struct HooksDirectory<'a> {
    checkout: &'a Checkout,
    path: PathBuf,
    /// Its path in the working tree, if it is there.
    in_tree: Option<PathBuf>,
    /// Whether this machine has Git LFS.
    has_lfs: bool,
}

/// The file `start` of the current clone, as a shell finds it.
pub(super) fn start_path() -> String {
    format!("$(git rev-parse --git-common-dir)/{STATE_DIRECTORY}/start")
}

/// It reads no input, sets no variable, and succeeds, so the rest of the script runs as before.
fn line(hook: &str) -> String {
    let guard = match hook {
        ANY_REF => r#"test "${1-}" != committed || "#,
        // Whether the working tree was updated.
        ANY_INDEX => r#"test "${1-}" != 1 || "#,
        _ => "",
    };
    let path = start_path();
    let start = format!(r#"(s="{path}" && test -f "$s" && exec sh "$s")"#);
    format!("{guard}{start} </dev/null >/dev/null 2>&1 || : {MARKER}\n")
}

fn lines(text: &[u8]) -> impl Iterator<Item = &[u8]> {
    text.split_inclusive(|it| *it == b'\n')
}

fn is_ours(line: &[u8]) -> bool {
    line.trim_ascii_end().ends_with(MARKER.as_bytes())
}

/// Whether Engram created the file, and nothing was added to it.
fn is_wrapper(text: &[u8]) -> bool {
    lines(text).skip(1).all(is_ours) && memmem::find(text, ASIDE.as_bytes()).is_some()
}

/// Whether Git LFS wrote the file, and nobody but Engram added to it.
fn is_of_lfs(text: &[u8], hook: &str) -> bool {
    let call = format!(r#"git lfs {hook} "$@""#);
    let commands = lines(text).skip(1).map(<[u8]>::trim_ascii);
    let commands = commands
        .filter(|it| !it.is_empty() && !is_ours(it) && !it.starts_with(b"command -v git-lfs "));
    commands.eq([call.as_bytes()])
}

/// The length of the first line, if that names a shell.
fn shell_line(text: &[u8]) -> Option<usize> {
    let end = memchr::memchr(b'\n', text)?;
    let words = str::from_utf8(text[..end].strip_prefix(b"#!")?).ok()?;
    let mut names = words
        .split([' ', '\t'])
        .filter_map(|it| it.rsplit('/').next());
    let program = names.find(|it| !it.is_empty() && *it != "env" && !it.starts_with('-'))?;
    SHELLS.contains(&program).then_some(end + 1)
}

/// The text and the mode of a hook that is an executable file of its own, and not large.
fn script(path: &Path) -> Result<Option<(Vec<u8>, u32)>, TeamError> {
    let metadata = path.symlink_metadata().ok();
    let metadata = metadata.filter(|it| it.is_file() && it.len() <= SCRIPT_BYTES_MAX);
    // Where files have no modes, git runs any hook.
    match metadata.map(|it| files::mode(&it).unwrap_or(0o755)) {
        Some(mode) if mode & 0o100 != 0 => Ok(read_if_present(path)?.map(|text| (text, mode))),
        _ => Ok(None),
    }
}

impl<'a> HooksDirectory<'a> {
    pub fn of(checkout: &'a Checkout) -> Result<Self, TeamError> {
        let top = checkout.repository.top();
        let path = top.path(&["--git-path", "hooks"])?;
        let in_tree = path.strip_prefix(top.directory()).ok();
        let in_tree = in_tree.filter(|_| !path.starts_with(&checkout.common_dir));
        // Git could otherwise run a command with a similar name.
        let lfs = top.output(&["-c", "help.autocorrect=0", "lfs", "version"]);
        Ok(Self {
            checkout,
            in_tree: in_tree.map(Path::to_owned),
            has_lfs: lfs.is_ok(),
            path,
        })
    }

    fn aside(&self) -> PathBuf {
        let mut name = self.path.clone().into_os_string();
        name.push(ASIDE);
        name.into()
    }

    /// The rest of a hook that Engram created. It starts no process unless there is an original.
    fn call_of_original(&self, hook: &str) -> String {
        let name = self.path.file_name().unwrap_or_default().to_string_lossy();
        let name = name.replace('\'', r"'\''");
        let call = r#"test ! -x "$before" || exec "$before" "$@""#;
        format!("before=\"${{0%/*}}\"'/../{name}{ASIDE}/{hook}'; {call} {MARKER}\n")
    }

    pub fn hooks(&self) -> Result<Vec<Hook>, TeamError> {
        let hook = |name: &'static str| {
            let path = self.path.join(name);
            let (text, _) = script(&path)?.unwrap_or_default();
            let state = if lines(&text).any(is_ours) {
                HookState::Installed
            } else if self.is_tracked(name)? {
                HookState::Tracked
            } else if self.is_left_to_lfs(name)? {
                HookState::Lfs
            } else {
                HookState::Missing
            };
            Ok::<_, TeamError>(Hook { path, state })
        };
        let needs_stand_in = hook(CHECKOUT)?.state == HookState::Lfs;
        let names = HOOKS.into_iter();
        let names = names.filter(|it| *it != ANY_INDEX || needs_stand_in);
        names.map(hook).collect()
    }

    /// Whether the hook is that of Git LFS, or `git lfs install` could put its own there.
    fn is_left_to_lfs(&self, hook: &str) -> Result<bool, TeamError> {
        if !LFS_HOOKS.contains(&hook) {
            return Ok(false);
        }
        let path = self.path.join(hook);
        Ok(match script(&path)? {
            Some((text, _)) if is_wrapper(&text) => self.has_lfs && !self.has_original(hook),
            Some((text, _)) => is_of_lfs(&text, hook),
            None => self.has_lfs && path.symlink_metadata().is_err(),
        })
    }

    /// A change to such a file would stand in the way of a rebase, or be committed by accident.
    fn is_tracked(&self, hook: &str) -> Result<bool, TeamError> {
        let Some(directory) = &self.in_tree else {
            return Ok(false);
        };
        let path = format!(":(literal){}", with_slashes(&directory.join(hook)));
        let top = self.checkout.repository.top();
        Ok(!top.output(&["ls-files", "--", &path])?.is_empty())
    }

    pub fn install(&self) -> Result<(), TeamError> {
        if self.path.exists() && !self.path.is_dir() {
            return Err(TeamError::invalid(
                format!(
                    "git's hooks are off: core.hooksPath is {}",
                    self.path.display()
                ),
                "git config core.hooksPath .git/hooks",
            ));
        }
        let (mut created, mut needs_stand_in) = (Vec::new(), false);
        for hook in HOOKS {
            if self.is_tracked(hook)? {
                continue;
            }
            if self.is_left_to_lfs(hook)? || (hook == ANY_INDEX && !needs_stand_in) {
                needs_stand_in |= hook == CHECKOUT;
                self.remove_from(hook)?;
            } else if self.add_to(hook)? {
                created.push(hook);
            }
        }
        self.link_neighbours()?;
        self.exclude(&created)
    }

    /// Returns whether the file is Engram's own.
    fn add_to(&self, hook: &str) -> Result<bool, TeamError> {
        let (path, line, aside) = (self.path.join(hook), line(hook), self.aside());
        if let Some((text, mode)) = script(&path)?
            && let Some(end) = shell_line(&text)
        {
            if !lines(&text).any(is_ours) {
                let text = [&text[..end], line.as_bytes(), &text[end..]].concat();
                replace(&path, &text, mode)?;
            }
            return Ok(is_wrapper(&text));
        }
        if path.symlink_metadata().is_ok() {
            // If an earlier one is there, its installer has overwritten Engram's file with this one.
            fs::create_dir_all(&aside).map_err(TeamError::at(&aside))?;
            fs::rename(&path, aside.join(hook)).map_err(TeamError::at(&path))?;
        } else if self.is_neighbour_link(&aside.join(hook)) {
            remove_if_present(&aside.join(hook))?;
        }
        let text = format!("#!/bin/sh\n{line}{}", self.call_of_original(hook));
        replace(&path, text.as_bytes(), 0o755).map(|()| true)
    }

    fn link_target(&self, link: &Path) -> PathBuf {
        let [directory, name] = [&*self.path, link].map(|it| it.file_name().unwrap_or_default());
        Path::new("..").join(directory).join(name)
    }

    fn is_neighbour_link(&self, link: &Path) -> bool {
        fs::read_link(link).is_ok_and(|target| target == self.link_target(link))
    }

    /// Whether a program was moved aside to make room for Engram's file.
    fn has_original(&self, hook: &str) -> bool {
        let original = self.aside().join(hook);
        original.symlink_metadata().is_ok() && !self.is_neighbour_link(&original)
    }

    fn link_neighbours(&self) -> Result<(), TeamError> {
        let aside = self.aside();
        if !aside.is_dir() {
            return Ok(());
        }
        for entry in fs::read_dir(&self.path).map_err(TeamError::at(&self.path))? {
            let name = entry.map_err(TeamError::at(&self.path))?.file_name();
            let link = aside.join(&name);
            // Through a link, a file of Engram's would call itself, also after the user has added to it.
            let is_hook = HOOKS.iter().any(|it| name == *it);
            let calls_aside =
                |(text, _): (Vec<u8>, u32)| memmem::find(&text, ASIDE.as_bytes()).is_some();
            let is_own = is_hook && script(&self.path.join(&name))?.is_some_and(calls_aside);
            if !is_own && link.symlink_metadata().is_err() {
                symlink(self.link_target(&link), &link).map_err(TeamError::at(&link))?;
            }
        }
        Ok(())
    }

    /// Returns the directory if it may serve other repositories, and so stays as it is.
    pub fn uninstall(&self) -> Result<Option<PathBuf>, TeamError> {
        if self.in_tree.is_none() && !self.path.starts_with(&self.checkout.common_dir) {
            return Ok(Some(self.path.clone()));
        }
        let aside = self.aside();
        for entry in fs::read_dir(&aside).into_iter().flatten().flatten() {
            if self.is_neighbour_link(&entry.path()) {
                remove_if_present(&entry.path())?;
            }
        }
        HOOKS.iter().try_for_each(|it| self.remove_from(it))?;
        // It fails unless the directory is there and empty.
        drop(fs::remove_dir(aside));
        self.exclude(&[]).map(|()| None)
    }

    /// Restores a hook to what it was without Engram.
    fn remove_from(&self, hook: &str) -> Result<(), TeamError> {
        let (path, original) = (self.path.join(hook), self.aside().join(hook));
        let Some((text, mode)) = script(&path)? else {
            return Ok(());
        };
        // With lines that were added to it, Engram's file is the user's, and still calls the original.
        let (has_original, call) = (self.has_original(hook), self.call_of_original(hook));
        let rest = lines(&text).filter(|it| !is_ours(it) || has_original && *it == call.as_bytes());
        let rest = Vec::from_iter(rest).concat();
        if rest == text || self.is_tracked(hook)? {
            return Ok(());
        }
        match (is_wrapper(&text), has_original) {
            (true, true) => fs::rename(&original, &path).map_err(TeamError::at(&original)),
            (true, false) => remove_if_present(&path),
            (false, _) => replace(&path, &rest, mode),
        }
    }

    /// Keeps Engram's files in a working tree out of `git status`.
    fn exclude(&self, created: &[&str]) -> Result<(), TeamError> {
        let Some(directory) = &self.in_tree else {
            return Ok(());
        };
        let path = self.checkout.common_dir.join("info/exclude");
        let (mut text, mut is_pattern) = (Vec::<u8>::new(), false);
        // A pattern cannot have a comment, so the marker is on the line before it.
        for line in lines(&read_if_present(&path)?.unwrap_or_default()) {
            if !std::mem::replace(&mut is_pattern, is_ours(line)) && !is_ours(line) {
                text.extend(line);
            }
        }
        let paths = created
            .iter()
            .map(|it| with_slashes(&directory.join(it)).into_owned());
        let aside = self
            .aside()
            .is_dir()
            .then(|| format!("{}{ASIDE}", with_slashes(directory)));
        for mut pattern in paths.chain(aside) {
            for special in ["\\", "*", "?", "["] {
                pattern = pattern.replace(special, &format!("\\{special}"));
            }
            text.extend(text.last().filter(|it| **it != b'\n').map(|_| b'\n'));
            text.extend(format!("{MARKER}\n/{pattern}\n").bytes());
        }
        replace(&path, &text, 0o644)
    }
}
