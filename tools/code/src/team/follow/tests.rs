//! The decisions about branches and tags, on real repositories.

use super::tags::tag_name;
use super::*;
use crate::git::testing::Sandbox;
use crate::schema::IndexState;

fn view(tree: &Sandbox, clone: &str) -> View {
    let (options, known) = (FollowOptions::default(), Some(Known::default()));
    let view = View::read(&tree.open(), options, None, known, clone.to_owned(), 0);
    view.unwrap().unwrap()
}

fn stored(name: &str, commit: &str, record: Option<BranchRecord>) -> GitBranch {
    GitBranch {
        name: name.to_owned(),
        space: String::new(),
        revision: String::new(),
        fork: None,
        state: IndexState {
            commit: Some(commit.to_owned()),
            git_branch: Some(name.to_owned()),
            complete: true,
            format: IndexState::FORMAT,
            indexed_millis: u64::MAX,
            ..IndexState::default()
        },
        record,
        shared_with: Vec::new(),
    }
}

/// What the space holds after `clone` has indexed a branch for the first time.
fn indexed(tree: &Sandbox, clone: &str, name: &str) -> GitBranch {
    let Step::Index(record) = view(tree, clone).step(name, None).unwrap() else {
        panic!("{name} is not indexed");
    };
    let commit = record.commit.clone();
    stored(name, &commit, Some(record))
}

fn step(tree: &Sandbox, clone: &str, branch: &GitBranch) -> &'static str {
    match view(tree, clone).step(&branch.name, Some(branch)).unwrap() {
        Step::Keep => "keep",
        Step::Behind => "behind",
        Step::Index(_) => "index",
        Step::Mark(record) if record.closed => "close",
        Step::Mark(_) => "open",
        Step::Drop => "drop",
    }
}

#[test]
fn only_a_branch_whose_work_is_all_merged_is_dropped() {
    let tree = Sandbox::new();
    tree.commit(&[("a.py", "")]);
    tree.git("branch fresh");
    let fresh = indexed(&tree, "me", "fresh");
    tree.git("switch -qc work");
    let created = indexed(&tree, "me", "work");
    tree.commit(&[("b.py", "work")]);
    tree.git("branch stacked");
    let [work, stacked] = ["work", "stacked"].map(|it| indexed(&tree, "me", it));
    tree.git("switch -q main");
    assert_eq!([&fresh, &work].map(|it| step(&tree, "me", it)), ["keep"; 2]);

    tree.git("merge -q work");
    // The merge may come before the run that would have indexed the commit.
    assert_eq!(
        [&work, &created].map(|it| step(&tree, "me", it)),
        ["drop"; 2]
    );
    assert_eq!(view(&tree, "me").step("work", None).unwrap(), Step::Keep);
    assert_eq!(
        [&fresh, &stacked].map(|it| step(&tree, "me", it)),
        ["keep", "index"]
    );
    tree.git("branch -f fresh main");
    assert_eq!(step(&tree, "me", &fresh), "index");

    tree.git("switch -q work");
    assert_eq!(step(&tree, "me", &work), "close");
    tree.commit(&[("b.py", "more")]);
    assert_eq!(step(&tree, "me", &work), "index");
    let unmerged = indexed(&tree, "me", "work");
    tree.git("switch -q main");
    tree.git("branch -qD work fresh");
    assert_eq!(
        [&unmerged, &fresh].map(|it| step(&tree, "me", it)),
        ["close", "drop"]
    );
    assert_eq!(
        [&unmerged, &fresh].map(|it| step(&tree, "other", it)),
        ["keep"; 2]
    );
}

#[test]
fn another_clones_branch_is_dropped_once_the_remote_has_its_work() {
    let tree = Sandbox::new();
    tree.commit(&[("a.py", "")]);
    tree.git("update-ref refs/remotes/origin/main main");
    tree.git("switch -qc theirs");
    tree.commit(&[("b.py", "work")]);
    let theirs = indexed(&tree, "other", "theirs");
    let unpushed = stored("theirs", &"a".repeat(40), theirs.record.clone());
    let mut uncommitted = theirs.clone();
    uncommitted.state.dirty = true;
    tree.git("switch -q main");
    tree.git("merge -q --squash theirs");
    tree.git("commit -qm Squash");
    tree.git("branch -qD theirs");
    assert_eq!(step(&tree, "me", &theirs), "keep");
    tree.git("update-ref refs/remotes/origin/main main");
    let steps = [&theirs, &unpushed, &uncommitted].map(|it| step(&tree, "me", it));
    assert_eq!(steps, ["drop", "keep", "keep"]);
}

#[test]
fn a_clone_that_is_behind_leaves_the_space_alone_but_a_rewrite_replaces_it() {
    let tree = Sandbox::new();
    tree.commit(&[("a.py", "")]);
    tree.git("switch -qc work");
    let old = tree.commit(&[("b.py", "work")]);
    let later = tree.git("commit-tree -p HEAD -m Later HEAD^{tree}");
    for commit in [later, "a".repeat(40)] {
        assert_eq!(step(&tree, "me", &stored("work", &commit, None)), "behind");
    }
    tree.git("commit -q --amend -m Amended");
    assert_eq!(step(&tree, "me", &stored("work", &old, None)), "index");
    tree.git("reset -q --hard main");
    assert_eq!(step(&tree, "me", &stored("work", &old, None)), "index");
}

#[test]
fn the_root_space_stops_at_each_new_tag() {
    let tree = Sandbox::new();
    let commits = ["a", "b", "c", "d"].map(|it| tree.commit(&[("a.py", it)]));
    tree.git("tag -am Release 1.0 HEAD~2");
    tree.git("tag -am Blob no-commit HEAD:a.py");
    let route = view(&tree, "me").route(Some(&stored("main", &commits[0], None)));
    let route = route.unwrap();
    assert_eq!(route.stops, [&*commits[1], &commits[3]]);
    assert_eq!(
        Vec::from_iter(route.tags),
        [("1.0".to_owned(), commits[1].clone())]
    );
    assert_eq!(
        ["v1.0", "1.0", "cur_1"].map(tag_name),
        ["v1.0", "tag-1.0", "tag-cur_1"]
    );
}
