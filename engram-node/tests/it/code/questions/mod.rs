//! The questions about a code graph, asked of the real binary about real git repositories.

mod authored;
mod calls;
mod conflicts;
mod cycles;
mod impact;
mod search;
mod unused;
mod worktrees;

use std::fs;
use std::path::PathBuf;
use std::process::{Command, Output};

use serde_json::Value;
use tokio::runtime::Runtime;

/// A git repository on `main`, and a database that stays open so that commands start quickly.
struct Repo {
    tree: PathBuf,
    database: engram_node::Local,
    runtime: Runtime,
    scratch: tempfile::TempDir,
}

impl Repo {
    /// Commits the files, and indexes them as the space `repo`.
    fn new(files: &[(&str, &str)]) -> Self {
        let scratch = tempfile::tempdir().expect("a directory");
        let runtime = Runtime::new().expect("a runtime");
        let database = runtime.block_on(Box::pin(engram_node::open(scratch.path().join("memory"))));
        let repo = Self {
            tree: scratch.path().join("tree"),
            database: database.expect("a database"),
            runtime,
            scratch,
        };
        fs::create_dir(&repo.tree).expect("created");
        repo.git("init -qb main");
        repo.commit(files);
        repo
    }

    fn git(&self, words: &str) -> String {
        let output = Command::new("git")
            .args(["-c", "user.name=test", "-c", "user.email=test@example.com"])
            .args(words.split(' '))
            .env("GIT_CONFIG_GLOBAL", "/dev/null")
            .env("GIT_CONFIG_NOSYSTEM", "1")
            .current_dir(&self.tree)
            .output()
            .expect("git starts");
        assert!(output.status.success(), "git {words}: {output:?}");
        String::from_utf8_lossy(output.stdout.trim_ascii()).into_owned()
    }

    fn write(&self, files: &[(&str, &str)]) {
        for (name, text) in files {
            let path = self.tree.join(name);
            fs::create_dir_all(path.parent().expect("a parent")).expect("created");
            fs::write(path, text).expect("written");
        }
    }

    fn index(&self) {
        self.json(&[
            "code",
            "index",
            ".",
            "--space",
            "repo",
            "--embedder",
            "none",
        ]);
    }

    fn commit(&self, files: &[(&str, &str)]) {
        self.write(files);
        self.git("add -A");
        self.git("commit -qm Change");
        self.index();
    }

    fn run(&self, words: &[&str], format: &str) -> Output {
        let mut command = Command::new(env!("CARGO_BIN_EXE_engram"));
        for (name, _) in std::env::vars().filter(|(name, _)| name.starts_with("ENGRAM_")) {
            command.env_remove(name);
        }
        command.args(words).current_dir(&self.tree);
        command.env("ENGRAM_LOCAL", self.scratch.path().join("memory"));
        command
            .env("ENGRAM_OUTPUT", format)
            .env("ENGRAM_DEADLINE", "120s");
        command.output().expect("it starts")
    }

    /// The JSON values that a command prints, to either stream, when it ends with this exit code.
    fn values(&self, words: &[&str], exit: i32) -> Vec<Value> {
        let output = self.run(words, "json");
        assert_eq!(output.status.code(), Some(exit), "{words:?}: {output:?}");
        let printed = [output.stdout, output.stderr].concat();
        let values = serde_json::Deserializer::from_slice(&printed).into_iter();
        values.collect::<Result<_, _>>().expect("JSON")
    }

    fn json(&self, words: &[&str]) -> Value {
        self.values(words, 0).remove(0)
    }

    fn error(&self, words: &[&str], exit: i32) -> String {
        text(&self.values(words, exit)[0]["error"]["message"])
    }

    /// All that a command prints for people.
    fn shown(&self, words: &[&str]) -> String {
        let output = self.run(words, "table");
        String::from_utf8([output.stdout, output.stderr].concat()).expect("UTF-8")
    }
}

fn text(value: &Value) -> String {
    value
        .as_str()
        .map_or_else(|| value.to_string(), str::to_owned)
}

/// For each member of a list, its values at some JSON pointers.
fn rows(list: &Value, pointers: &[&str]) -> Vec<String> {
    let row = |member: &Value| {
        let fields = pointers
            .iter()
            .filter_map(|pointer| member.pointer(pointer));
        Vec::from_iter(fields.map(text)).join(" ")
    };
    list.as_array().expect("a list").iter().map(row).collect()
}

fn ids(list: &Value) -> Vec<String> {
    rows(list, &["/id"])
}

/// One program in each language: `main` calls `serve`, which calls `check` in another file.
const LANGUAGES: [(&str, &str); 10] = [
    (
        "py/auth.py",
        "def check(token):\n    \"\"\"Rejects expired credentials.\"\"\"\n    return len(token)\n",
    ),
    (
        "py/api.py",
        "from .auth import check\n\ndef serve():\n    check('t')\n\ndef main():\n    serve()\n",
    ),
    (
        "ts/auth.ts",
        "export function check(token: string) { return token; }\n",
    ),
    (
        "ts/api.ts",
        "import { check } from './auth';\n\nfunction serve() {\n  check('t');\n}\nfunction main() { serve(); }\n",
    ),
    ("rs/Cargo.toml", "[package]\nname = \"shop\"\n"),
    ("rs/src/auth.rs", "pub fn check(token: &str) {}\n"),
    (
        "rs/src/main.rs",
        "mod auth;\n\nfn serve() {\n    auth::check(\"t\");\n}\nfn main() { serve(); }\n",
    ),
    ("go/go.mod", "module example.com/shop\n"),
    (
        "go/auth.go",
        "package main\n\nfunc check(token string) {}\n",
    ),
    (
        "go/api.go",
        "package main\n\nfunc serve() {\n\tcheck(\"t\")\n}\nfunc main() { serve() }\n",
    ),
];

/// For each of [`LANGUAGES`], the file of `check` and that of its callers.
const FILES: [(&str, &str); 4] = [
    ("py/auth.py", "py/api.py"),
    ("ts/auth.ts", "ts/api.ts"),
    ("rs/src/auth.rs", "rs/src/main.rs"),
    ("go/auth.go", "go/api.go"),
];

/// `Disk.save` overrides `Store.save`, and `guess` calls a `save` of unknown type.
const STORES: &str = "\
class Store:
    def save(self):
        pass

class Disk(Store):
    def __init__(self):
        pass
    def save(self):
        pass

class Cloud(Store):
    def save(self):
        pass

def persist(store: Store):
    store.save()

def guess(thing):
    print(thing.save())

def make():
    return Disk()
";
