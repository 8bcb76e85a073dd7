//! Two clones with real hooks, one database, and a webhook on loopback.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::PathBuf;
use std::process::{Command, Output};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, mpsc};

use axum::extract::Path;
use axum::http::StatusCode;
use serde_json::{Value, json};
use tokio::runtime::Runtime;

const SECRET: &str = "dummy-secret-of-the-webhook";
const HOOKS_FILE: &str = r#"
[[notify]]
webhook_env = "TEAM_WEBHOOK"

[escalate]
above = 0
block = true
"#;
const FILES: [(&str, &str); 6] = [
    (".engram-hooks.toml", HOOKS_FILE),
    (
        ".github/CODEOWNERS",
        "* @shop/all\n/auth.py @shop/security\n",
    ),
    (
        "auth.py",
        "def check(token):\n    return token\n\ndef unused():\n    pass\n",
    ),
    (
        "api.py",
        "from auth import check\n\ndef order(token):\n    return check(token)\n",
    ),
    (
        "test_api.py",
        "from api import order\n\ndef test_order():\n    order('t')\n",
    ),
    ("auth.md", "See [the check](auth.py).\n"),
];

struct Office {
    webhook: String,
    /// The bodies that the webhook has accepted.
    notices: mpsc::Receiver<Value>,
    /// Held open, so that commands start quickly.
    _database: engram_node::Local,
    _runtime: Runtime,
    scratch: tempfile::TempDir,
}

impl Office {
    fn new() -> Self {
        let (scratch, runtime) = (tempfile::tempdir().unwrap(), Runtime::new().unwrap());
        let database = runtime.block_on(Box::pin(engram_node::open(scratch.path().join("memory"))));
        let listener = runtime
            .block_on(tokio::net::TcpListener::bind("127.0.0.1:0"))
            .unwrap();
        let webhook = format!("http://{}/{SECRET}", listener.local_addr().unwrap());
        let (sender, notices) = mpsc::channel();
        let accept = move |axum::Json(body): axum::Json<Value>| {
            sender.send(body).unwrap();
            std::future::ready(StatusCode::OK)
        };
        let router = axum::Router::new().route(&format!("/{SECRET}"), axum::routing::post(accept));
        // Like Slack, it takes no two messages in a row.
        let calls = Arc::new(AtomicUsize::new(0));
        let busy = move |Path(seconds): Path<String>| {
            let status = match calls.fetch_add(1, Ordering::Relaxed) % 2 {
                0 => StatusCode::OK,
                _ => StatusCode::TOO_MANY_REQUESTS,
            };
            std::future::ready((status, [("retry-after", seconds)]))
        };
        let path = format!("/{SECRET}/busy/{{seconds}}");
        let router = router.route(&path, axum::routing::post(busy));
        runtime.spawn(async { axum::serve(listener, router).await });
        Self {
            webhook,
            notices,
            _database: database.unwrap(),
            _runtime: runtime,
            scratch,
        }
    }

    fn tree(&self, clone: &str) -> PathBuf {
        self.scratch.path().join("the team's clones").join(clone)
    }

    /// Git gets no variable of Engram's, so the hooks must know the database by themselves.
    fn command(&self, clone: &str, program: &str) -> Command {
        let mut command = Command::new(program);
        command
            .env_clear()
            .env("PATH", std::env::var_os("PATH").unwrap());
        command
            .env("HOME", self.scratch.path())
            .env("GIT_CONFIG_NOSYSTEM", "1");
        command
            .env("TEAM_WEBHOOK", &self.webhook)
            .current_dir(self.tree(clone));
        command
    }

    fn git(&self, clone: &str, words: &str) -> String {
        let mut git = self.command(clone, "git");
        git.args(["-c", "user.name=test", "-c", "user.email=test@example.com"]);
        let output = git.args(words.split(' ')).output().unwrap();
        assert!(output.status.success(), "git {words}: {output:?}");
        String::from_utf8_lossy(output.stdout.trim_ascii()).into_owned()
    }

    fn commit(&self, clone: &str, files: &[(&str, &str)]) {
        for (name, text) in files {
            let path = self.tree(clone).join(name);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        }
        self.git(clone, "add -A");
        self.git(clone, "commit -qm Change");
    }

    fn engram(&self, clone: &str, words: &str) -> Command {
        let mut engram = self.command(clone, env!("CARGO_BIN_EXE_engram"));
        engram
            .env("ENGRAM_LOCAL", "../../memory")
            .env("ENGRAM_DEADLINE", "120s");
        engram.args(words.split(' '));
        engram
    }

    fn run(&self, clone: &str, words: &str, exit: i32) -> String {
        printed(&self.engram(clone, words).output().unwrap(), exit)
    }

    fn json(&self, clone: &str, words: &str, exit: i32) -> Value {
        serde_json::from_str(&self.run(clone, &format!("{words} -o json"), exit)).unwrap()
    }

    /// Waits for the hooks, and returns the events that have arrived.
    fn settle(&self, clone: &str) -> Vec<String> {
        self.run(clone, "code hooks status --wait", 0);
        let event = |it: Value| format!("{} {}", it["event"], it["branches"]).replace('"', "");
        self.notices.try_iter().map(event).collect()
    }
}

fn printed(output: &Output, exit: i32) -> String {
    let text = String::from_utf8([&*output.stdout, &output.stderr].concat()).unwrap();
    assert_eq!(output.status.code(), Some(exit), "{text}");
    assert!(!text.contains(SECRET), "{text}");
    text
}

fn column(list: &Value, key: &str) -> Value {
    list.as_array()
        .unwrap()
        .iter()
        .map(|it| it[key].clone())
        .collect()
}

#[test]
fn two_clones_go_from_a_conflict_to_a_notice_a_review_and_a_resolution() {
    let office = Office::new();
    fs::create_dir_all(office.tree("")).unwrap();
    office.git("", "init -q --bare -b main origin");
    office.git("", "init -q -b main one");
    office.commit("one", &FILES);
    office.git("one", "remote add origin ../origin");
    office.git("one", "push -qu origin main");
    office.git("", "clone -q origin two");
    let own_hook = office.tree("two/.git/hooks/post-commit");
    fs::create_dir_all(own_hook.parent().unwrap()).unwrap();
    fs::write(&own_hook, "#!/bin/sh\ntouch .git/ran\nexit 0\n").unwrap();
    fs::set_permissions(&own_hook, fs::Permissions::from_mode(0o755)).unwrap();
    for clone in ["one", "two"] {
        office.run(clone, "code hooks install --space shop --embedder none", 0);
        office.settle(clone);
    }

    // Neither clone has the other's commit, and neither has trusted the hooks file.
    office.git("one", "switch -qc strict");
    let strict = "def check(token, scope=None):\n    return token\n\ndef scopes():\n    pass\n";
    office.commit("one", &[("auth.py", strict)]);
    office.git("two", "switch -qc refunds");
    let refund = "from auth import check\n\ndef refund(token):\n    return check(token)\n";
    office.commit("two", &[("refunds.py", refund)]);
    assert!(office.tree("two/.git/ran").exists());
    assert!(office.settle("one").is_empty() && office.settle("two").is_empty());
    assert!(office.run("two", "code check", 0).contains("not trusted"));
    assert!(office.notices.try_recv().is_err());

    // A notice that the webhook refuses is not lost: the next run of the hooks sends it.
    for clone in ["one", "two"] {
        office.run(clone, "code hooks trust", 0);
    }
    let mut refused = office.engram("one", "code check");
    refused.env("TEAM_WEBHOOK", format!("{}/gone", office.webhook));
    assert!(printed(&refused.output().unwrap(), 3).contains("404"));
    office.git("two", "commit -q --amend -m Refunds");
    office.run("two", "code hooks status --wait", 0);
    assert_eq!(
        office.notices.try_recv().unwrap()["text"],
        "`shop`: 1 new conflict between `refunds` and `strict`\n• `auth.py:check`: \
         `refunds` added `refunds.py:refund`, which uses it; `strict` changed the signature of it"
    );
    assert_eq!(
        office.settle("two"),
        ["escalated [refunds]", "escalated [strict]"]
    );
    assert_eq!(office.json("one", "code check", 1)["notices"]["sent"], 0);

    let review = office.json("one", "code review origin/main..HEAD", 1);
    assert_eq!(
        column(&review["changes"], "change"),
        json!(["signature", "added", "removed"])
    );
    assert_eq!(review["changes"][0]["old_signature"], "def check(token)");
    assert_eq!(
        column(&review["affected"], "id"),
        json!(["api.py", "api.py:order", "test_api.py"])
    );
    assert_eq!(
        column(&review["tests"], "id"),
        json!(["test_api.py:test_order"])
    );
    assert_eq!(column(&review["documents"], "id"), json!(["auth.md"]));
    assert_eq!(column(&review["conflicts"], "kind"), json!(["broken_use"]));
    assert_eq!(
        column(&review["owners"], "owners"),
        json!([["@shop/security"]])
    );
    assert_eq!(review["warnings"], json!([]));
    let markdown = office.run("two", "code review origin/main", 1);
    assert!(markdown.contains("**Blocked:**") && markdown.contains("- `@shop/all`: `refunds.py`"));

    // The second clone builds on the first one's branch, which is then merged and tagged.
    office.git("one", "push -q origin strict");
    office.settle("one");
    office.git("two", "pull -q --rebase origin strict");
    assert_eq!(
        office.settle("two"),
        [
            "resolved [refunds,strict]",
            "cleared [refunds]",
            "cleared [strict]"
        ]
    );
    assert_eq!(
        office.json("two", "code review origin/strict", 0)["conflicts"],
        json!([])
    );
    office.git("one", "switch -q main");
    office.git("one", "merge -q strict");
    office.git("one", "tag v1");
    office.commit("one", &[("later.py", "")]);
    assert!(office.settle("one").is_empty());
    let branches = office.run("one", "branch list shop", 0);
    assert!(
        branches.contains("refunds") && !branches.contains("strict"),
        "{branches}"
    );
    let tagged = office.json("one", "code callers shop:v1 check", 0);
    assert_eq!(tagged["index"]["commit"], office.git("one", "rev-parse v1"));

    for clone in ["one", "two"] {
        let log = fs::read_to_string(office.tree(clone).join(".git/engram/hooks/log")).unwrap();
        assert!(
            log.contains("indexed shop@") && !log.contains(SECRET),
            "{log}"
        );
    }
    office.run("two", "code hooks uninstall", 0);
    assert_eq!(
        fs::read_to_string(own_hook).unwrap(),
        "#!/bin/sh\ntouch .git/ran\nexit 0\n"
    );
}

/// As in Git for Windows, only git has `sh` and its tools on its path.
#[test]
fn the_hooks_need_no_shell_on_the_path_and_see_tracked_files_that_are_ignored() {
    let office = Office::new();
    fs::create_dir_all(office.tree("")).unwrap();
    office.git("", "init -q -b main one");
    office.commit("one", &FILES);
    office.commit("one", &[(".gitignore", "api.py\n")]);
    let directory_of = |name: &str, programs: &[&str]| {
        let (directory, path) = (office.tree(name), std::env::var_os("PATH").unwrap());
        fs::create_dir(&directory).unwrap();
        for program in programs {
            let mut places = std::env::split_paths(&path).map(|it| it.join(program));
            let found = places.find(|it| it.exists()).unwrap();
            std::os::unix::fs::symlink(found, directory.join(program)).unwrap();
        }
        directory
    };
    let mut install = office.engram("one", "code hooks install --space shop --embedder none");
    install.env("PATH", directory_of("bin", &["git"]));
    install.env("GIT_EXEC_PATH", directory_of("tools", &["sh", "nice"]));
    printed(&install.output().unwrap(), 0);
    office.settle("one");
    let callers = office.run("one", "code callers shop check", 0);
    assert!(callers.contains("api.py"), "{callers}");

    office.git("one", "switch -qc work");
    office.commit("one", &[("api.py", "def cancel():\n    pass\n")]);
    office.settle("one");
    let review = office.json("one", "code review main..HEAD", 0);
    assert_eq!(
        column(&review["changes"], "id"),
        json!(["api.py:cancel", "api.py:order"])
    );
}

#[test]
fn a_check_waits_for_a_webhook_that_limits_its_rate() {
    let office = Office::new();
    fs::create_dir_all(office.tree("")).unwrap();
    office.git("", "init -q -b main one");
    office.commit("one", &FILES);
    for branch in ["a", "b"] {
        office.git("one", &format!("switch -qc {branch} main"));
        let text = format!("def check({branch}):\n    pass\n");
        office.commit("one", &[("auth.py", &text)]);
    }
    let run = "code hooks run --space shop --embedder none --no-check a b";
    office.run("one", run, 0);
    office.run("one", "code hooks trust", 0);
    let check = |seconds: u32| {
        let mut check = office.engram("one", "code check --space shop -o json");
        check.env("TEAM_WEBHOOK", format!("{}/busy/{seconds}", office.webhook));
        let output = check.output().unwrap();
        serde_json::from_slice::<Value>(&output.stdout).unwrap()["notices"].take()
    };
    // A conflict and two escalations are due. A long pause leaves the rest to the next check.
    let first = check(3_600);
    assert_eq!(first["sent"], 1, "{first}");
    assert!(first["failures"].to_string().contains("429"), "{first}");
    let second = check(0);
    assert_eq!(
        [&second["sent"], &second["failures"]],
        [&json!(2), &json!([])]
    );
}
