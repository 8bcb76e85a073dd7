//! A real repository for tests.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use super::{Repository, forget_location};

/// A repository on `main`, in a directory whose name needs quoting.
pub(crate) struct Sandbox {
    pub top: PathBuf,
    pub scratch: tempfile::TempDir,
}

impl Sandbox {
    pub fn new() -> Self {
        let scratch = tempfile::tempdir().unwrap();
        let top = scratch.path().canonicalize().unwrap();
        let top = top.join("it's a \"$tree\" é");
        fs::create_dir(&top).unwrap();
        let sandbox = Self { top, scratch };
        sandbox.git("init -qb main");
        sandbox
    }

    pub fn open(&self) -> Repository {
        Repository::open(&self.top).unwrap().unwrap()
    }

    pub fn git(&self, words: &str) -> String {
        self.git_words(&Vec::from_iter(words.split(' ')))
    }

    pub fn git_words(&self, words: &[&str]) -> String {
        let output = self.git_command().args(words).output().unwrap();
        assert!(output.status.success(), "git {words:?}: {output:?}");
        String::from_utf8_lossy(output.stdout.trim_ascii()).into_owned()
    }

    pub fn git_command(&self) -> Command {
        let mut command = Command::new("git");
        forget_location(&mut command);
        command.args(["-c", "user.name=test", "-c", "user.email=test@example.com"]);
        command.envs([
            ("GIT_CONFIG_GLOBAL", "/dev/null"),
            ("GIT_CONFIG_NOSYSTEM", "1"),
        ]);
        command.current_dir(&self.top);
        command
    }

    pub fn write(&self, files: &[(&str, &str)]) {
        for (name, text) in files {
            let path = self.top.join(name);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        }
    }

    /// Returns the new commit.
    pub fn commit(&self, files: &[(&str, &str)]) -> String {
        self.write(files);
        self.git("add -A");
        self.git("commit -q --allow-empty -m Change");
        self.git("rev-parse HEAD")
    }

    pub fn hook(&self, name: &str, text: &str) {
        self.script(&self.top.join(".git/hooks").join(name), text);
    }

    /// Writes an executable file. Another process does it: a file that this one held open while a
    /// test beside it started a program could not be executed.
    pub fn script(&self, path: &Path, text: &str) {
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        let mut shell = Command::new("sh");
        shell.args(["-c", r#"printf %s "$1" > "$2""#, "sh", text]);
        assert!(
            shell
                .arg(path)
                .current_dir(&self.top)
                .status()
                .unwrap()
                .success()
        );
        fs::set_permissions(path, fs::Permissions::from_mode(0o755)).unwrap();
    }
}
