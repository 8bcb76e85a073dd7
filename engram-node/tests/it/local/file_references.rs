//! References to files, between clones that stand for different machines.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use serde_json::{Value, json};

use crate::local::{Dir, answer};

const REPOSITORY: &str = "https://git.example/acme/app";
const FILE: &str = "src/a b ü.rs";

struct Machine {
    dir: Dir,
    home: PathBuf,
}

impl Machine {
    fn new(dir: Dir) -> Self {
        let home = dir.scratch.path().canonicalize().expect("a directory");
        Self { dir, home }
    }

    fn prepare(&self, command: &mut Command, directory: &Path) {
        command.env("PATH", std::env::var_os("PATH").expect("a path"));
        command.env("HOME", &self.home).current_dir(directory);
    }

    fn git(&self, directory: &Path, words: &[&str]) {
        let mut git = Command::new("git");
        self.prepare(git.env_clear(), directory);
        git.args(["-c", "user.name=test", "-c", "user.email=test@example.com"]);
        let output = git.args(words).output().expect("git");
        assert!(output.status.success(), "{output:?}");
    }

    /// A clone that has [`FILE`].
    fn clone(&self, name: &str, remotes: &[(&str, &str)]) -> PathBuf {
        let root = self.home.join(name);
        fs::create_dir_all(root.join("src")).expect("created");
        fs::write(root.join(FILE), "").expect("written");
        self.git(&root, &["init"]);
        for (name, url) in remotes {
            self.git(&root, &["remote", "add", name, url]);
        }
        root
    }

    fn command(&self, directory: &Path, words: &[&str]) -> Command {
        let mut command = self.dir.command(words);
        self.prepare(&mut command, directory);
        command
    }

    fn run(&self, directory: &Path, words: &[&str]) -> Output {
        self.command(directory, words).output().expect("it runs")
    }

    fn json(&self, directory: &Path, words: &[&str]) -> Value {
        answer(self.command(directory, words).spawn().expect("it starts"))
    }

    /// The exit code and the error's code.
    fn error(&self, directory: &Path, words: &[&str]) -> String {
        let output = self.run(directory, words);
        assert!(!format!("{output:?}").contains("secret"), "{output:?}");
        let error: Value = serde_json::from_slice(&output.stderr).expect("JSON");
        let code = error["error"]["code"].as_str().expect("a code");
        format!("{} {code}", output.status.code().expect("an exit code"))
    }
}

#[test]
fn a_reference_resolves_in_another_clone_of_its_repository() {
    let machine = Machine::new(Dir::with_space());
    let home = &machine.home;
    let first = machine.clone(
        "first",
        &[("origin", "https://me:secret@git.example/acme/app.git")],
    );
    let fork = [
        ("origin", "git@git.example:me/app"),
        ("upstream", "git@GIT.example:acme/app.git"),
    ];
    let second = machine.clone("second", &fork);
    machine.json(
        &first.join("src"),
        &["remember", "s", "x", "--id=a", "--file=a b ü.rs"],
    );
    let stored = machine.json(home, &["get", "s", "a"])["memories"][0]["properties"].take();
    assert_eq!(
        stored,
        json!({"file": {"repository": REPOSITORY, "path": FILE}})
    );
    let filter = format!("property.file.repository = \"{REPOSITORY}\"");
    assert_eq!(machine.dir.count("s", &filter), 1);

    let (locate, expected) = (["file", "locate", "s", "a"], json!(second.join(FILE)));
    assert_eq!(machine.error(home, &locate), "1 CLONE_NOT_FOUND");
    assert_eq!(
        machine.json(&second.join("src"), &locate)["local_path"],
        expected
    );
    let named = machine.run(
        &first,
        &[
            "file",
            "locate",
            "s",
            "a",
            "--clone=../second",
            "--output=table",
        ],
    );
    assert_eq!(
        named.stdout,
        format!("{}\n", second.join(FILE).display()).as_bytes()
    );
    machine.json(home, &["file", "clone", "add", "second/src"]);
    assert_eq!(machine.json(home, &locate)["local_path"], expected);

    machine.json(&first, &["update", "s", "a", "--file=src"]);
    assert_eq!(
        machine.json(home, &locate)["local_path"],
        json!(second.join("src"))
    );
    machine.json(
        home,
        &[
            "update",
            "s",
            "a",
            "--property-json",
            "file",
            &json!({"repository": REPOSITORY, "path": "../first/src"}).to_string(),
        ],
    );
    assert_eq!(machine.error(home, &locate), "2 BAD_FILE_REFERENCE");
    machine.json(home, &["update", "s", "a", "--unset-property=file"]);
    assert_eq!(machine.error(home, &locate), "1 NO_FILE_REFERENCE");
    assert_eq!(
        machine.error(home, &["file", "locate", "s", "b"]),
        "1 UNKNOWN_MEMORY"
    );
}

#[test]
fn a_worktree_is_a_clone_and_the_first_clone_with_the_file_wins() {
    let machine = Machine::new(Dir::new());
    let main = machine.clone("main", &[("only", "work:app")]);
    machine.git(
        &main,
        &[
            "config",
            "url.ssh://git@git.example/acme/.insteadOf",
            "work:",
        ],
    );
    machine.git(&main, &["commit", "--allow-empty", "--message=first"]);
    machine.git(&main, &["worktree", "add", "../tree"]);
    let tree = machine.home.join("tree");
    fs::write(tree.join("new"), "").unwrap();
    let reference = machine.json(&main, &["file", "reference", "../tree/new"]);
    assert_eq!(reference, json!({"repository": REPOSITORY, "path": "new"}));

    let resolve = ["file", "resolve", "git@git.example:acme/app.git", "new"];
    assert_eq!(machine.error(&main, &resolve), "1 FILE_NOT_FOUND");
    machine.json(&tree, &["file", "clone", "add"]);
    assert_eq!(
        machine.json(&main, &resolve)["local_path"],
        json!(tree.join("new"))
    );
}

#[test]
fn a_link_resolves_only_inside_the_clone() {
    let machine = Machine::new(Dir::new());
    let root = machine.clone("app", &[("origin", REPOSITORY)]);
    // Its name begins with that of the clone.
    fs::create_dir(machine.home.join("app-other")).unwrap();
    fs::write(machine.home.join("app-other/file"), "").unwrap();
    for (link, target) in [("in", "src"), ("out", "../app-other"), ("git", ".git")] {
        symlink(target, root.join(link)).unwrap();
    }
    let inside = machine.json(&root, &["file", "resolve", REPOSITORY, "in/a b ü.rs"]);
    assert_eq!(inside["local_path"], json!(root.join(FILE)));
    for path in ["out", "out/file", "git", "git/config"] {
        let resolve = ["file", "resolve", REPOSITORY, path];
        assert_eq!(machine.error(&root, &resolve), "2 FILE_OUTSIDE_CLONE");
    }
}

#[test]
fn a_path_without_a_portable_name_is_refused_with_the_cause() {
    let machine = Machine::new(Dir::new());
    fs::write(machine.home.join("loose"), "").unwrap();
    let root = machine.clone("app", &[("origin", REPOSITORY)]);
    symlink("../loose", root.join("link")).unwrap();
    fs::write(root.join("a\\b"), "").unwrap();
    machine.clone("none", &[]);
    machine.clone("local", &[("origin", "../app")]);
    machine.clone(
        "malformed",
        &[("origin", "https://me:1/secret@git.example/a")],
    );
    machine.clone("two", &[("a", "git.example:a"), ("b", "git.example:b")]);
    for (path, expected) in [
        ("loose", "2 NOT_IN_CLONE"),
        ("app/link", "2 NOT_IN_CLONE"),
        ("app/absent", "2 FILE_NOT_FOUND"),
        ("app", "2 BAD_FILE_REFERENCE"),
        ("app/a\\b", "2 BAD_FILE_REFERENCE"),
        ("app/.git/config", "2 BAD_FILE_REFERENCE"),
        ("none/src", "2 NO_REMOTE"),
        ("local/src", "2 NO_REMOTE"),
        ("malformed/src", "2 NO_REMOTE"),
        ("two/src", "2 NO_REMOTE"),
    ] {
        assert_eq!(
            machine.error(&machine.home, &["file", "reference", path]),
            expected,
            "{path}"
        );
    }
}

#[test]
fn the_list_of_clones_survives_concurrent_writers_editors_and_deleted_clones() {
    let machine = Machine::new(Dir::new());
    let home = &machine.home;
    let names = ["a", "b", "c", "d"];
    let roots =
        names.map(|name| machine.clone(name, &[("origin", "https://secret@git.example/acme/app")]));
    let adding = roots.each_ref().map(|root| {
        machine
            .command(root, &["file", "clone", "add"])
            .spawn()
            .unwrap()
    });
    assert!(adding.map(answer).iter().all(|it| it["added"] == true));
    assert_eq!(
        machine.json(home, &["file", "clone", "add", "a"])["added"],
        false
    );
    let list = || machine.json(home, &["file", "clone", "list"])["clones"].take();
    assert_eq!(list().as_array().unwrap().len(), names.len());

    let edited = format!(
        "\u{feff}{}\r\n\r\n{}\r\n",
        roots[0].display(),
        roots[1].display()
    );
    fs::write(home.join(".config/engram/clones"), edited).unwrap();
    fs::remove_dir_all(&roots[0]).unwrap();
    let found = machine.json(home, &["file", "resolve", REPOSITORY, FILE]);
    assert_eq!(found["local_path"], json!(roots[1].join(FILE)));
    assert!(list()[0]["problem"].is_string());
    assert_eq!(
        machine.json(home, &["file", "clone", "remove", "a"])["removed"],
        true
    );
    assert_eq!(
        list(),
        json!([{"directory": roots[1], "repositories": [REPOSITORY], "problem": null}])
    );
    assert_eq!(
        machine
            .run(home, &["file", "clone", "remove", "a"])
            .status
            .code(),
        Some(1)
    );
}
