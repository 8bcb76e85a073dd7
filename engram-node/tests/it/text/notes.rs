//! Markdown files as notes: names, fields, tags and links, and `add --watch`.

use std::fs;
use std::io::{BufRead as _, BufReader};
use std::process::Child;
use std::sync::mpsc::{self, Receiver};
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};

use crate::text::{Project, counts, ids, list, sections};

fn vault(files: &[(&str, &str)]) -> Project {
    let project = Project::new();
    project.write("v/.obsidian/app.json", "{}");
    for (name, text) in files {
        project.write(&format!("v/{name}"), text);
    }
    project
}

fn targets(project: &Project, id: &str) -> Vec<String> {
    let answer = project.json(&["neighbors", "s", id, "--relation", "links_to"]);
    let to = |edge: &Value| edge["to"].as_str().expect("an id").to_owned();
    let mut targets = Vec::from_iter(list(&answer["edges"]).iter().map(to));
    targets.sort();
    targets
}

/// Links in all, added, removed and unresolved.
fn links(summary: &Value) -> [u64; 4] {
    ["links", "links_added", "links_removed", "links_unresolved"]
        .map(|key| summary[key].as_u64().expect("a count"))
}

#[test]
fn a_note_is_found_by_its_name_aliases_fields_and_tags() {
    let marta = "---\r\ndate of birth: 1970-05-01\r\naliases:\r\n  - The Pilot\r\n  - \"Quill, M.\"\r\n\
        tags: #Crew #tugs\r\nboats: 2\r\ncode: 007\r\nengram: x\r\n---\r\n\
        Drinks tea. #on-call/night, not #12, a#b or `#code`.\r\n";
    let broken =
        "---\naliases: [Skipper, 'Old Salt\nmotto: a: b\ntags:\n\t- deck\n---\n# Life\nSails.";
    let project = vault(&[
        ("Marta Quill.md", marta),
        ("broken.md", broken),
        ("stub.md", ""),
        ("stub.md~", "backup"),
        (".trash/Gone.md", "gone"),
        (".gitignore", "!.obsidian\n!.trash\n"),
    ]);
    assert_eq!(counts(&project.add(&["v"])), [3, 0, 0, 1]);
    for (question, id) in [
        ("marta quill", "v/Marta Quill.md"),
        ("pilot", "v/Marta Quill.md"),
        ("tugs", "v/Marta Quill.md"),
        ("skipper", "v/broken.md"),
        ("stub", "v/stub.md"),
    ] {
        assert_eq!(ids(&project.hits("s", question, &[]))[0], id, "{question}");
    }
    let got = project.json(&["get", "s", "v/Marta Quill.md", "v/broken.md"]);
    let fields = |at: usize, keys: &[&str]| {
        let properties = &got["memories"][at]["properties"];
        Value::from_iter(keys.iter().map(|key| properties[key].clone()))
    };
    assert_eq!(
        fields(0, &["aliases", "tags", "boats", "code", "date of birth"]),
        json!([
            ["The Pilot", "Quill, M."],
            ["crew", "on-call/night", "tugs"],
            2,
            "007",
            "1970-05-01"
        ])
    );
    assert_eq!(
        fields(1, &["aliases", "tags", "motto"]),
        json!([["Skipper", "Old Salt"], ["deck"], "a: b"])
    );
    assert_eq!(
        got["memories"][1]["content"],
        "broken (Life)\naliases: Skipper, Old Salt\nmotto: a: b\ntags: deck\n\n# Life\nSails."
    );
    assert_eq!(counts(&project.add(&["v"])), [0, 3, 0, 1]);

    project.write("plain/Lock Keeper.md", "Opens the gates.");
    project.write("plain/index.md", "Lists nothing.");
    project.add(&["plain"]);
    assert_eq!(
        ids(&project.hits("s", "keeper", &[]))[0],
        "plain/Lock Keeper.md"
    );
    assert_eq!(project.hits("s", "index", &[]), json!([]));
}

#[test]
fn prose_between_two_rules_is_no_front_matter() {
    let prose = "---\nWritten on Monday: the plan\n\n## Giraffes\nThey are tall.\n---\n";
    let project = vault(&[("Meeting Notes.md", prose)]);
    project.add(&["v"]);
    assert_eq!(
        ids(&project.hits("s", "giraffes", &[])),
        ["v/Meeting Notes.md"]
    );
}

#[test]
fn links_are_resolved_as_in_obsidian() {
    let source = "---\nboss: \"[[Chief]]\"\n---\n\
        [[marta quill|her]] ![[Tide#May]] [[Plan]] [[b/Log]] [[Cafe\u{301}]] [[v1.2]] [[list.txt]]\n\n\
        | a |\n| - |\n| [[Cell\\|label]] |\n\n\
        [up](../b/Two%20Words.md#x) [short](Deep.md) [web](https://example.org/Code.md)\n\
        [[Source]] [[#Here]] [[Nobody]] ![[photo.png]] `[[Code]]` \\[[Code]]\n\n```\n[[Code]]\n```\n";
    let wanted = [
        "Café.md",
        "Cell.md",
        "Chief.md",
        "Tide.md",
        "a/Plan.md",
        "b/Log.md",
        "b/Marta Quill.md",
        "b/Two Words.md",
        "b/c/Deep.md",
        "list.txt",
        "v1.2.md",
    ];
    let others = [
        "Code.md",
        "a/Log.md",
        "a/Tide.md",
        "b/Plan.md",
        "b/c/Marta Quill.md",
    ];
    let files = Vec::from_iter(wanted.iter().chain(&others).map(|name| (*name, "text")));
    let project = vault(&files);
    project.write("v/a/Source.md", source);
    assert_eq!(links(&project.add(&["v"])), [11, 11, 0, 1]);
    let wanted = wanted.map(|name| format!("v/{name}"));
    assert_eq!(targets(&project, "v/a/Source.md"), wanted);
}

#[test]
fn links_follow_edits_on_several_partitions() {
    let long = sections("tides", 3);
    let project = vault(&[
        ("A.md", &format!("{long}[[B]] [[C]] [[Later]]")),
        ("B.md", "b"),
        ("C.md", "c"),
    ]);
    project.json(&["space", "create", "s", "--keywords", "--partitions", "3"]);
    assert_eq!(links(&project.add(&["v"])), [2, 2, 0, 1]);
    assert_eq!(links(&project.add(&["v"])), [2, 0, 0, 1]);
    assert_eq!(links(&project.add(&["v", "--scope", "ann"])), [2, 2, 0, 1]);

    project.write("v/sub/Later.md", "[[A]]");
    assert_eq!(links(&project.add(&["v/sub/Later.md"])), [4, 2, 0, 0]);
    project.json(&["remember", "s", "mine", "--id", "own"]);
    project.json(&["associate", "s", "v/A.md", "own", "--relation", "links_to"]);
    project.write("v/A.md", format!("{long}[[C]] [[Later]]"));
    fs::remove_file(project.at("v/C.md")).unwrap();
    assert_eq!(links(&project.add(&["v"])), [2, 0, 2, 1]);
    assert_eq!(targets(&project, "v/A.md"), ["own", "v/sub/Later.md"]);
    assert_eq!(links(&project.add(&["v", "--no-links"])), [0, 0, 2, 0]);
    assert_eq!(targets(&project, "v/A.md"), ["own"]);

    // Outside a vault, a Markdown link is a path and nothing else.
    project.write("top.md", "top");
    project.write("docs/a.md", "[up](../top.md) [no](b.md)");
    project.write("docs/sub/b.md", "b");
    project.add(&["top.md", "docs"]);
    assert_eq!(links(&project.add(&["docs"])), [1, 0, 0, 1]);
    assert_eq!(targets(&project, "docs/a.md"), ["top.md"]);
}

struct Watch(Child);

impl Drop for Watch {
    fn drop(&mut self) {
        drop(self.0.kill());
        drop(self.0.wait());
    }
}

/// Documents added and removed, and links added and removed, over as many runs as that takes.
fn expect_runs(runs: &Receiver<Value>, wanted: [u64; 4]) {
    let mut sums = [0; 4];
    while sums.iter().zip(wanted).any(|(sum, wanted)| *sum < wanted) {
        let run = runs.recv_timeout(Duration::from_secs(120));
        let run = run.unwrap_or_else(|error| panic!("{error}: {sums:?} of {wanted:?}"));
        let keys = ["added", "removed", "links_added", "links_removed"];
        for (sum, key) in sums.iter_mut().zip(keys) {
            *sum += run[key].as_u64().expect("a count");
        }
    }
}

#[test]
fn a_watch_keeps_a_folder_current_until_it_is_interrupted() {
    let project = vault(&[("A.md", "[[B]]"), ("Kept.md", "kept")]);
    let refused = project.error(&["add", "s", "v/A.md", "--watch"], 2);
    assert!(refused.contains("needs a directory"), "{refused}");
    let mut command = project.command(&["add", "s", "v", "--watch", "--embedder", "none"]);
    let mut watch = Watch(command.spawn().expect("it starts"));
    let lines = BufReader::new(watch.0.stdout.take().expect("a pipe")).lines();
    let (sender, runs) = mpsc::channel();
    std::thread::scope(|scope| {
        // A panic must end the process before the scope waits for its reader.
        let mut watch = watch;
        scope.spawn(move || {
            for line in lines.map_while(Result::ok) {
                drop(sender.send(serde_json::from_str(&line).expect("JSON")));
            }
        });
        expect_runs(&runs, [2, 0, 0, 0]);
        project.write("v/new/deep/B.md", "b");
        expect_runs(&runs, [1, 0, 1, 0]);
        fs::rename(project.at("v/new"), project.at("v/old")).unwrap();
        expect_runs(&runs, [1, 1, 1, 1]);
        assert_eq!(targets(&project, "v/A.md"), ["v/old/deep/B.md"]);

        project.write("v/old/deep/.B.md.tmp", "saved atomically");
        let saved = project.at("v/old/deep/B.md");
        fs::rename(project.at("v/old/deep/.B.md.tmp"), &saved).unwrap();
        expect_runs(&runs, [1, 0, 0, 0]);
        assert_eq!(
            ids(&project.hits("s", "atomically", &[]))[0],
            "v/old/deep/B.md"
        );
        fs::remove_file(saved).unwrap();
        expect_runs(&runs, [0, 1, 0, 1]);

        kill_process(Pid::from_child(&watch.0), Signal::INT).expect("signalled");
        assert!(watch.0.wait().expect("it ends").success());
    });
    assert_eq!(project.documents(), ["v/A.md", "v/Kept.md"]);
}

#[test]
fn a_run_of_a_watch_touches_only_the_changed_files_and_the_notes_that_name_them() {
    let project = vault(&[
        ("A.md", "[[B]] [[Later]]"),
        ("C.md", "[[A]]"),
        ("far/away/B.md", "far"),
        ("Gone.md", "gone"),
        ("Old.md~", "a backup"),
    ]);
    let mut command = project.command(&["add", "s", "v", "--watch", "--embedder", "none"]);
    let mut watch = Watch(command.spawn().expect("it starts"));
    let lines = BufReader::new(watch.0.stdout.take().expect("a pipe")).lines();
    let (sender, runs) = mpsc::channel::<Value>();
    std::thread::scope(|scope| {
        let _watch = watch;
        scope.spawn(move || {
            for line in lines.map_while(Result::ok) {
                drop(sender.send(serde_json::from_str(&line).expect("JSON")));
            }
        });
        let next = || runs.recv_timeout(Duration::from_secs(120)).expect("a run");
        let save = |name: &str, text: &str| {
            project.write("saved", text);
            fs::rename(project.at("saved"), project.at(name)).unwrap();
            let run = next();
            (counts(&run), links(&run))
        };
        assert_eq!(counts(&next()), [4, 0, 0, 1]);
        // The second run may still walk the new directories.
        save("v/Gone.md", "still here");

        // A run that listed the folder would report the backup, and one that listed the space would restore this link.
        project.json(&[
            "dissociate",
            "s",
            "v/C.md",
            "v/A.md",
            "--relation",
            "links_to",
        ]);
        assert_eq!(save("v/Gone.md", "[[C]]"), ([1, 0, 0, 0], [3, 1, 0, 1]));
        assert_eq!(save("v/later.md", "new"), ([1, 0, 0, 0], [4, 1, 0, 0]));
        assert_eq!(save("v/far/B.md", "near"), ([1, 0, 0, 0], [4, 1, 1, 0]));
        assert_eq!(targets(&project, "v/A.md"), ["v/far/B.md", "v/later.md"]);
        fs::remove_file(project.at("v/far/B.md")).unwrap();
        assert_eq!(counts(&next()), [0, 0, 1, 0]);
        assert_eq!(
            targets(&project, "v/A.md"),
            ["v/far/away/B.md", "v/later.md"]
        );
        assert!(targets(&project, "v/C.md").is_empty());

        // A rule for other files makes it compare everything.
        assert_eq!(save("v/.ignore", "Gone.md").0, [0, 0, 1, 1]);
        assert_eq!(targets(&project, "v/C.md"), ["v/A.md"]);
    });
}
