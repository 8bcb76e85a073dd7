//! What commands print for people, and the times that they take back.

use crate::db::Db;

fn with_one_memory() -> Db {
    let db = Db::local();
    db.run("space create notes\n remember notes tea --id a");
    db
}

#[test]
fn the_listed_time_of_a_backup_restores_that_backup() {
    let db = with_one_memory();
    db.run(
        "backup create saved --id first
         remember notes coffee --id b
         backup create saved --id second",
    );
    let listed = db.text("backup list saved", 0);
    for (id, expected) in [("first", &["a"][..]), ("second", &["a", "b"])] {
        let row = listed.lines().find(|it| it.starts_with(id));
        let time = row.and_then(|it| it.split_whitespace().nth(1));
        let time = time.expect(&listed);
        db.run(&format!(
            "restore saved --space notes --as {id} --as-of {time}"
        ));
        assert_eq!(db.ids(id), expected, "{listed}");
    }
}

#[test]
fn a_restore_takes_the_times_that_a_read_takes() {
    let db = with_one_memory();
    db.run("backup create saved");
    let restore = |time| format!("restore saved --space notes --as copy --as-of \"{time}\"");
    let early = db.error(&restore("2h ago"), 4);
    assert!(early.to_string().contains("no complete state"), "{early}");
    for unclear in ["yesterday", "2999-05-01T12:00:00"] {
        let output = db.output(&restore(unclear));
        assert_eq!(output.status.code(), Some(2), "{output:?}");
        assert!(String::from_utf8_lossy(&output.stderr).contains("2h ago"));
    }
    db.run(&restore("0s ago"));
    assert_eq!(db.ids("copy"), ["a"]);
}

#[test]
fn a_time_that_is_taken_for_a_tag_is_answered_with_the_forms_of_time() {
    let db = with_one_memory();
    for time in ["Fri May  1 12:00:00 UTC 2026", "yesterday"] {
        let error = db.error(&format!("get notes a --as-of \"{time}\""), 4);
        assert_eq!(error["code"], "UNKNOWN_TAG");
        let next = error["next"].as_str().expect("text");
        for part in ["tag list", "2026-05-01T12:00:00Z", "2h ago"] {
            assert!(next.contains(part), "{next}");
        }
    }
}

#[test]
fn a_node_in_local_mode_shows_no_address() {
    let db = with_one_memory();
    let text = db.text("cluster nodes", 0);
    assert!(!text.contains("127.0.0.1"), "{text}");
    let nodes = db.json("cluster nodes");
    for key in ["client_address", "peer_address", "http_address"] {
        assert_eq!(nodes["nodes"][0][key], "", "{nodes}");
    }
}

#[test]
fn one_of_a_kind_is_singular() {
    let db = with_one_memory();
    db.run("tag create notes v1");
    for (line, expected) in [
        ("space describe notes", "1 partition x 1 replica)"),
        ("space describe notes", "1 memory, 0 associations"),
        (
            "export notes --output-dir out",
            "1 memory and 0 associations",
        ),
        ("backup create saved", "1 space (1 tag, 0 branches), "),
        ("backup verify saved", "1 backup, "),
        (
            "restore saved --space notes --as copy",
            "the settings of 1 space, 1 tag",
        ),
    ] {
        let text = db.text(line, 0);
        assert!(text.contains(expected), "{line}: {text}");
    }
}
