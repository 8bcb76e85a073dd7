//! A restore that stops halfway leaves nothing that passes for whole, and the same command completes it.

use serde_json::json;

use crate::cypher::support::Ask as _;
use crate::db::{Db, column};
use crate::rig;

const UNFINISHED: &str = "RESTORE_UNFINISHED";

/// The space `s`, with 20 memories in the scope `ann` and one in the scope `bob`.
fn fill(db: &Db) {
    db.create("s");
    db.run(
        "query s --scope ann \"UNWIND range(1, 10) AS i CREATE ({_id: 'a' + toString(i)})-[:R]->({_id: 'b' + toString(i)})\"
         remember s text --id kept --scope bob",
    );
}

/// Runs a command that a quota stops before its end.
fn interrupt(db: &Db, space: &str, command: &str) {
    db.run(&format!("quota {space} --memories 5"));
    assert_eq!(db.error(command, 4)["code"], "QUOTA_EXCEEDED", "{command}");
    db.run(&format!("quota {space} --memories none"));
}

fn assert_unusable(db: &Db, space: &str) {
    for command in [
        "get @ a1",
        "count @",
        "remember @ text",
        "associate @ a1 a2 --relation r",
        "query @ \"MATCH (n) RETURN count(n)\"",
        "export @ --output-dir refused",
        "pack @ refused.pack",
    ] {
        let error = db.error(&command.replace('@', space), 4);
        assert_eq!(error["code"], UNFINISHED, "{command}: {error}");
        assert!(
            error["next"].to_string().contains("repeat its command"),
            "{error}"
        );
    }
}

#[test]
fn every_kind_of_copy_is_unusable_until_the_same_command_has_completed_it() {
    let db = Db::local();
    fill(&db);
    db.run("backup create r --id one\n pack s s.pack\n export s --output-dir out");
    let commands = [
        ("restored", "restore r --space s --as restored"),
        ("unpacked", "restore s.pack --space s --as unpacked"),
        ("imported", "import imported --create --from out"),
    ];
    for (space, command) in commands {
        interrupt(&db, space, command);
        assert_unusable(&db, space);
    }
    let expected = db.export("s");
    // The repeated restore keeps to its backup, though there is a newer one.
    db.run("remember s later");
    let saved = db.json("backup create r --id two");
    assert_eq!(column(&saved["spaces"], "name"), ["s"]);
    assert_eq!(column(&saved["left_out"], "kind"), ["memories"; 3]);
    for other in [
        "backup create r --space restored",
        "restore r --id two --space s --as restored",
    ] {
        assert_eq!(db.error(other, 4)["code"], UNFINISHED, "{other}");
    }
    assert!(db.text("space list", 0).contains("restored is unusable"));
    for (space, command) in commands {
        db.run(command);
        assert_eq!(db.export(space), expected, "{command}");
    }
    interrupt(&db, "dropped", "restore r --space s --as dropped");
    db.run(
        "space describe dropped\n space drop dropped --yes\n space create dropped\n count dropped",
    );
}

#[test]
fn an_unfinished_scope_is_unusable_while_its_space_serves() {
    let db = Db::local();
    fill(&db);
    let (expected, restore) = (db.export("s"), "restore r --space s --scope ann");
    let empty = "forget s --scope ann --whole-scope --yes";
    db.run(&format!("backup create r\n {empty}"));
    interrupt(&db, "s", restore);
    assert_unusable(&db, "s --scope ann");
    db.run(&format!("get s kept --scope bob\n {empty}"));
    assert_eq!(db.json("count s --scope ann")["count"], 0);
    interrupt(&db, "s", restore);
    db.run(restore);
    assert_eq!(db.export("s"), expected);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_killed_restore_is_refused_by_every_node_and_gets_the_replicas_of_a_new_space() {
    let (rig, local) = (rig::rig(3, 3, &[]).await, Db::local());
    let db = Db::of(&rig);
    fill(&local);
    let (backups, export) = (db.at("r"), db.at("out"));
    local.run("branch create s b");
    for number in 0..12 {
        local.run(&format!(
            "remember s text --id n{number}\n tag create s t{number}"
        ));
    }
    local.run(&format!(
        "backup create {}\n export s --output-dir {}",
        backups.display(),
        export.display()
    ));

    let restore = "restore r --partitions 3";
    let mut running = db.command(restore).spawn().unwrap();
    let has_branch = async || rig.client.describe_space("s@b").await.ok().map(drop);
    rig.wait("the branch was not restored", has_branch).await;
    running.kill().and_then(|()| running.wait()).unwrap();
    for node in 0..3 {
        let client = rig.cluster.client_of(node).unwrap();
        for name in ["s", "s@b", "s:t0", "s{ann}"] {
            let space = client.space(name);
            assert_eq!(space.get("a1").await.unwrap_err().code, UNFINISHED);
            assert_eq!(space.error("CREATE ()").await.code, UNFINISHED);
        }
    }
    db.run(restore);
    for revision in ["s", "s@b", "s:t5"] {
        assert_eq!(db.export(revision), local.export(revision), "{revision}");
    }
    db.run("import imported --create --from out");
    for space in ["s", "imported"] {
        let described = db.json(&format!("space describe {space}"));
        assert_eq!(described["space"]["replicas"], json!(3));
    }
}

#[test]
fn a_failed_export_leaves_no_files() {
    let db = Db::local();
    db.run("space create s\n remember s bell\u{7}");
    db.error("export s --output-dir out --format graphml", 2);
    assert_eq!(std::fs::read_dir(db.at("out")).unwrap().count(), 0);
}
