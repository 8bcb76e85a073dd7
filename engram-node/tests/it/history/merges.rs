//! Each row of the merge table, the ways to resolve conflicts, and revert.

use serde_json::{Value, json};

use crate::history::{Db, column};

pub fn changes_combine(db: &Db) {
    db.write("x.json", "[1, 0]");
    db.write("y.json", "[0, 1]");
    db.write("z.json", "[1, 1]");
    db.run(
        "space create m --dimension 2 --partitions 3
         remember m old --id fields --label kept --label gone --property a=1 --vector-file x.json
         remember m old --id same
         remember m old --id end
         associate m fields same --relation r --confidence 0.5
         branch create m b
         update m fields --label ours --property a=2 --vector-file z.json
         update m@b fields --content new --vector-file y.json --unset-label gone --property b=3
         update m same --content both
         update m@b same --content both
         associate m fields same --relation r --confidence 0.25
         associate m@b fields same --relation r --confidence 1
         forget m end
         associate m@b same end --relation late
         remember m@b added --id new",
    );
    let before = db.export("m");
    let planned = db.json("merge m@b --into m --dry-run");
    assert_eq!(db.export("m"), before);
    let text = db.text("merge m@b --into m --dry-run", 0);
    assert!(text.contains("same -late-> end"), "{text}");
    let merged = db.json("merge m@b --into m");
    for answer in [&planned, &merged] {
        assert_eq!(answer["state"], "merged", "{answer}");
        assert_eq!(answer["conflict_count"], 0, "{answer}");
        assert_eq!(answer["memories"], 2, "{answer}");
        let dropped = json!([{"from": "same", "to": "end", "relation": "late"}]);
        assert_eq!(answer["dropped_edges"], dropped, "{answer}");
    }
    let fields = db.memory("m", "fields --with-embedding");
    assert_eq!(fields["content"], "new");
    assert_eq!(fields["labels"], json!(["kept", "ours"]));
    assert_eq!(fields["properties"], json!({"a": 2, "b": 3}));
    assert_eq!(fields["embedding"], json!([0.0, 1.0]));
    assert_eq!(db.memory("m", "same")["content"], "both");
    assert_eq!(db.ids("m"), ["fields", "new", "same"]);
    assert!(db.state("m").iter().all(|line| !line.contains("late")));
    let evidence =
        |space: &str| db.json(&format!("neighbors {space} fields"))["edges"][0]["evidence"].take();
    assert_eq!(evidence("m"), 1.75);

    // Again, and back into the branch: each observation still counts once.
    let again = db.json("merge m@b --into m");
    assert_eq!([&again["memories"], &again["edges"]], [0, 0]);
    db.run("merge m --into m@b");
    assert_eq!([evidence("m"), evidence("m@b")], [1.75, 1.75]);
    // The branch keeps the dropped association, hidden like any other whose end is forgotten.
    let mut branch = db.state("m@b");
    branch.retain(|line| !line.contains("late"));
    assert_eq!(branch, db.state("m"));
}

pub fn conflicts_wait_for_a_choice(db: &Db) {
    db.create("c");
    db.run(
        "remember c base --id a=b
         remember c base --id gone
         remember c base --id rule --property p=base
         branch create c b
         update c a=b --content mine
         update c@b a=b --content \"yours\u{1b}[2J\"
         forget c gone
         update c@b gone --content revived
         update c rule --content \"the longer one\" --property p=older
         update c@b rule --content short --property p=new
         remember c@b clean --id clean
         branch create c@b copy",
    );
    let (before, listed) = (db.export("c"), db.json("list c"));
    let open = db.answer("merge c@b --into c", 1);
    assert_eq!(open["state"], "conflicts");
    assert_eq!(open["open_conflict_count"], 3, "{open}");
    let conflict = |id: &str| {
        let mut all = open["conflicts"].as_array().expect("a list").iter();
        all.find(|it| it["id"] == id).expect("a conflict")
    };
    let sides = |id| ["base", "ours", "theirs"].map(|side| conflict(id)[side]["content"].clone());
    assert_eq!(sides("a=b"), ["base", "mine", "yours\u{1b}[2J"]);
    assert_eq!(
        sides("gone"),
        [json!("base"), Value::Null, json!("revived")]
    );
    assert_eq!(
        conflict("rule")["fields"],
        json!(["content", "properties.p"])
    );

    let from = listed["cursor"].as_str().expect("a cursor");
    for change in crate::history::feed::watched(db, &format!("c --from {from}"), 3) {
        assert_eq!(change["kind"], "merge_conflict");
        let shown = conflict(change["id"].as_str().expect("an id"));
        assert!(change["ours_writer"].is_string(), "{change}");
        assert_ne!(change["ours_writer"], change["theirs_writer"]);
        assert_eq!(change["theirs_writer"], shown["theirs_writer"]);
    }
    let text = db.text("merge c@b --into c --dry-run", 1);
    let row = ["content", "base", "mine", "yours\\u{1b}[2J"];
    let has_row = text.lines().any(|line| line.split_whitespace().eq(row));
    assert!(has_row && !text.contains('\u{1b}'), "{text}");

    db.write("limit.json", "\u{feff}{\"max_conflicts\": 2}\r\n");
    let blocked = db.answer("merge c@b --into c --theirs --rules limit.json", 1);
    assert_eq!(blocked["state"], "blocked");
    db.write(
        "bad.json",
        r#"{"rules": [{"field": "content", "choice": "best"}]}"#,
    );
    let error = db
        .error("merge c@b --into c --rules bad.json", 2)
        .to_string();
    assert!(error.contains("prefer-newer"), "{error}");
    assert_eq!(db.export("c"), before);

    let rules = json!({"rules": [
        {"field": "content", "choice": "prefer-longer"},
        {"field": "properties.*", "choice": "prefer-newer"},
    ]});
    let rules = format!("\u{feff}{rules:#}");
    db.write(
        "rules.json",
        Vec::from_iter(rules.encode_utf16().flat_map(u16::to_le_bytes)),
    );
    let merged = db.json("merge c@b --into c --rules rules.json --resolve a=b=ours --theirs");
    assert_eq!(column(&merged["conflicts"], "id").len(), 3);
    let contents = ["a=b", "gone", "rule", "clean"].map(|id| db.memory("c", id)["content"].take());
    assert_eq!(contents, ["mine", "revived", "the longer one", "clean"]);
    assert_eq!(db.memory("c", "rule")["properties"]["p"], "new");

    db.run(
        "update c@b clean --content ours
         update c@copy clean --content theirs
         merge c@copy --into c@b --ours",
    );
    assert_eq!(db.memory("c@b", "clean")["content"], "ours");
}

pub fn revert_goes_back(db: &Db) {
    db.create("r");
    db.run(
        "remember r one --id a
         remember r two --id b --edge r:a=0.5
         tag create r v1
         update r a --content changed
         forget r b
         remember r three --id c --edge r:a
         tag create r v2",
    );
    assert_eq!(db.json("revert r --to v1 --dry-run")["memories"], 3);
    assert_eq!(db.ids("r"), ["a", "c"]);
    assert_eq!(db.json("revert r --to v1")["memories"], 3);
    assert_eq!(db.state("r"), db.state("r:v1"));
    assert_eq!(db.json("history r a")["changes"][0]["origin"], "revert");
    assert_eq!(db.ids("r:v2"), ["a", "c"]);
}
