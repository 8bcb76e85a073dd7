//! The hooks under real git, with a script in the place of `engram`.

use std::os::unix::fs::{PermissionsExt as _, symlink};

use super::*;
use crate::git::testing::Sandbox;

/// Adds the line to the hooks, with a `start` that only notes its calls.
fn install(tree: &Sandbox) -> Checkout {
    let checkout = Checkout::open(&tree.top).unwrap();
    HooksDirectory::of(&checkout).unwrap().install().unwrap();
    let start = checkout.queue().file("start");
    replace(&start, br#"echo >>"${0%/*}/calls""#, 0o600).unwrap();
    checkout
}

/// Whether a git command starts a run.
fn starts(tree: &Sandbox, words: &str) -> bool {
    let calls = tree.top.join(".git/engram/hooks/calls");
    remove_if_present(&calls).unwrap();
    tree.git(words);
    calls.exists()
}

/// The mode and the bytes or target of each file in a directory.
fn files(directory: &Path) -> BTreeMap<PathBuf, (u32, Vec<u8>)> {
    let file = |entry: std::io::Result<fs::DirEntry>| {
        let path = entry.unwrap().path();
        let target = fs::read_link(&path).map(|it| it.into_os_string().into_encoded_bytes());
        let bytes = target.or_else(|_| fs::read(&path)).unwrap();
        let mode = path.symlink_metadata().unwrap().permissions().mode();
        (path, (mode, bytes))
    };
    fs::read_dir(directory).unwrap().map(file).collect()
}

fn states(checkout: &Checkout) -> Vec<HookState> {
    let hooks = checkout.status(0).unwrap().hooks;
    hooks.iter().map(|it| it.state).collect()
}

#[test]
fn existing_hooks_run_as_before_and_come_back_unchanged() {
    let tree = Sandbox::new();
    tree.commit(&[]);
    let hooks = tree.top.join(".git/hooks");
    let report =
        r#"echo "${0##*/} $# $(cat "${0%/*}/../hooks/helper" "${0%/*}/helper")" >>.git/ran"#;
    tree.hook(
        "post-commit",
        &format!("#!/usr/bin/env bash\nset -eu\n{report}\nexit 0"),
    );
    fs::write(hooks.join("helper"), "x").unwrap();
    tree.hook("../../dispatch", &format!("#!/bin/sh\n{report}\n"));
    symlink("../../dispatch", hooks.join("post-checkout")).unwrap();
    // Another interpreter, which reads its input and can refuse.
    let refuse = "#!/usr/bin/awk -f\nBEGIN { ARGC = 1 }\n/forbidden/ { exit 1 }\n";
    tree.hook("reference-transaction", refuse);
    fs::write(
        hooks.join("post-merge"),
        "#!/bin/sh\necho disabled >>.git/ran\n",
    )
    .unwrap();
    let before = files(&hooks);

    let (checkout, once) = (install(&tree), files(&hooks));
    install(&tree);
    assert_eq!(files(&hooks), once);
    assert_eq!(states(&checkout), [HookState::Installed; 5]);
    for words in [
        "switch -qc work",
        "commit -q --allow-empty -m Work",
        "tag v1",
        "switch -q main",
        "merge -q work",
        "branch -qd work",
    ] {
        assert!(starts(&tree, words), "{words}");
    }
    assert!(!starts(&tree, "status"));
    let refused = tree.git_command().args(["tag", "forbidden"]).output();
    assert!(!refused.unwrap().status.success());
    assert_eq!(
        fs::read_to_string(tree.top.join(".git/ran")).unwrap(),
        "post-checkout 3 xx\npost-commit 0 xx\npost-checkout 3 xx\n"
    );

    assert_eq!(checkout.uninstall().unwrap(), None);
    assert_eq!(files(&hooks), before);
    assert!(!tree.top.join(".git/hooks.before-engram").exists());
    assert_eq!(states(&checkout), [HookState::Missing; 5]);
}

fn lfs_hook(name: &str) -> String {
    let check = r#"command -v git-lfs >/dev/null 2>&1 || { echo >&2 "not found"; exit 2; }"#;
    format!("#!/bin/sh\n{check}\ngit lfs {name} \"$@\"\n")
}

#[test]
fn the_hooks_of_git_lfs_keep_their_text() {
    let tree = Sandbox::new();
    tree.commit(&[]);
    let read = |name| fs::read_to_string(tree.top.join(".git/hooks").join(name)).unwrap();
    tree.hook("post-checkout", &lfs_hook("post-checkout"));
    // As release 0.3 leaves it.
    let changed = lfs_hook("post-commit").replacen('\n', "\n: # engram code hooks\n", 1);
    tree.hook("post-commit", &changed);
    tree.hook("post-merge", &(lfs_hook("post-merge") + "make\n"));
    let checkout = install(&tree);
    for name in ["post-checkout", "post-commit"] {
        assert_eq!(read(name), lfs_hook(name));
    }
    let states = states(&checkout);
    assert_eq!(states[..2], [HookState::Lfs; 2]);
    assert_eq!(states[2..], [HookState::Installed; 4]);
    assert!(starts(&tree, "commit -q --allow-empty -m Work"));
}

#[test]
fn hooks_that_git_lfs_may_want_stay_free_and_others_stand_in() {
    let tree = Sandbox::new();
    tree.commit(&[]);
    tree.git("branch work");
    let hooks = tree.top.join(".git/hooks");
    fs::create_dir_all(&hooks).unwrap();
    let before = files(&hooks);
    install(&tree);
    // Git LFS arrives on the machine, unless it is there already.
    tree.git("config alias.lfs !true");
    let checkout = install(&tree);
    for name in ["post-checkout", "post-commit", "post-merge"] {
        assert!(!hooks.join(name).exists(), "{name}");
    }
    assert_eq!(states(&checkout)[..3], [HookState::Lfs; 3]);
    assert!(starts(&tree, "commit -q --allow-empty -m Work"));
    // An older git does not run this one for a switch.
    fs::remove_file(hooks.join("reference-transaction")).unwrap();
    assert!(starts(&tree, "switch -q work"));
    tree.write(&[("a.py", "")]);
    assert!(!starts(&tree, "add a.py"));
    checkout.uninstall().unwrap();
    assert_eq!(files(&hooks), before);
}

#[test]
fn hooks_in_the_working_tree_leave_it_clean() {
    let tree = Sandbox::new();
    tree.script(&tree.top.join("git [hooks]/post-commit"), "#!/bin/sh\n");
    tree.commit(&[]);
    tree.git_words(&["config", "core.hooksPath", "git [hooks]"]);
    let exclude = || fs::read(tree.top.join(".git/info/exclude")).unwrap_or_default();
    let before = exclude();
    install(&tree);
    let checkout = install(&tree);
    let states = states(&checkout);
    assert_eq!(
        [states[1], states[3]],
        [HookState::Tracked, HookState::Installed]
    );
    assert_eq!(tree.git("status --porcelain"), "");
    assert!(starts(&tree, "commit -q --allow-empty -m Work"));
    checkout.uninstall().unwrap();
    assert_eq!(
        (tree.git("status --porcelain"), exclude()),
        (String::new(), before)
    );
}

#[test]
fn a_worktree_starts_the_runs_of_its_clone_and_a_shared_directory_stays() {
    let (tree, other) = (Sandbox::new(), Sandbox::new());
    let shared = tree.scratch.path().canonicalize().unwrap().join("shared");
    for clone in [&tree, &other] {
        clone.commit(&[]);
        clone.git_words(&["config", "core.hooksPath", shared.to_str().unwrap()]);
    }
    let checkout = install(&tree);
    tree.git("worktree add -q ../second");
    assert!(starts(
        &tree,
        "-C ../second commit -q --allow-empty -m Work"
    ));
    other.commit(&[]);
    assert!(!other.top.join(".git/engram").exists());
    assert_eq!(checkout.uninstall().unwrap(), Some(shared));
    assert!(!starts(&tree, "tag v1"));
}

#[test]
fn git_does_not_wait_for_a_run_and_a_program_that_fails_shows_in_the_status() {
    let tree = Sandbox::new();
    tree.commit(&[]);
    // It says that it waits for its turn, and ends only when the test lets it.
    let program = tree.top.join("the 'engram' program");
    let script =
        "#!/bin/sh\necho $$ >\"$4/due\"; echo started; echo >ready; read -r _ <release; exit 1\n";
    tree.script(&program, script);
    let pipes = ["ready", "release"].map(|it| tree.top.join(it));
    let made = std::process::Command::new("mkfifo").args(&pipes).status();
    assert!(made.unwrap().success());
    let checkout = Checkout::open(&tree.top).unwrap();
    let settings = Settings {
        destination: Destination::new("repo"),
        ..Settings::default()
    };
    checkout.install(&settings, &program).unwrap();
    fs::read(&pipes[0]).unwrap();
    tree.git("commit -q --allow-empty -m Work");
    fs::write(&pipes[1], "\n").unwrap();
    while checkout.queue().file("due").exists() {
        std::thread::yield_now();
    }
    let status = checkout.status(0).unwrap();
    assert!(!status.is_well());
    assert_eq!(fs::read_to_string(&status.log).unwrap(), "started\n");
    assert!(status.last_run.unwrap().error.unwrap().contains("failed"));
}
