//! Every read as of a tag returns what it returned when the tag was made.

use serde_json::{Value, json};

use crate::history::Db;

/// Without the cursor of a list, which holds the time of the call.
fn answers(db: &Db, reads: &[&str], options: &str) -> Vec<Value> {
    let answer = |read: &&str| {
        let output = db.output(&format!("{read} {options}"));
        let mut answer: Value = serde_json::from_slice(&output.stdout)
            .unwrap_or_else(|_| panic!("{read} {options}: {output:?}"));
        answer.as_object_mut().expect("an object").remove("cursor");
        answer
    };
    reads.iter().map(answer).collect()
}

/// Tags the space, runs the changes, and compares.
fn check(db: &Db, space: &str, reads: &[&str], changes: impl FnOnce()) {
    let (before, exported) = (answers(db, reads, ""), db.export(space));
    db.run(&format!("tag create {space} v1"));
    changes();
    let (now, past) = (answers(db, reads, ""), answers(db, reads, "--as-of v1"));
    for (number, read) in reads.iter().enumerate() {
        assert_ne!(now[number], before[number], "{read} is not affected");
        assert_eq!(past[number], before[number], "{read}");
    }
    assert_ne!(db.export(space), exported);
    assert_eq!(db.export(&format!("{space} --as-of v1")), exported);
}

pub fn vectors_and_walks_answer_as_they_did(db: &Db) {
    let import = |numbers: std::ops::Range<u32>, turn: f64| {
        let memory = |n: u32| {
            let angle = f64::from(n) * 0.1 + turn;
            let (id, content) = (format!("m{n}"), format!("note {n} at {turn}"));
            json!({"id": id, "content": content, "labels": [format!("l{}", n % 2)], "embedding": [angle.cos(), angle.sin()]})
        };
        let edge = |n: u32| json!({"from": format!("m{n}"), "to": format!("m{}", n + 1), "relation": "next", "weight": 0.9 - turn});
        let lines = |line: &dyn Fn(u32) -> Value| {
            String::from_iter(numbers.clone().map(|n| line(n).to_string() + "\n"))
        };
        db.write("memories.jsonl", lines(&memory));
        db.write("edges.jsonl", lines(&edge));
        db.run("import past memories.jsonl edges.jsonl");
    };
    db.run("space create past --dimension 2 --partitions 3");
    import(0..24, 0.0);
    db.write("query.json", "[1, 0.33]");
    let reads = [
        "get past m1 m3 m30 --with-embedding",
        "get past m4",
        "list past --all",
        "list past --limit 20 --filter \"label = 'l1'\"",
        "count past --filter \"label = 'l1'\"",
        "neighbors past m4 --direction both",
        "neighbors past m0 --hops 4",
        "component past m0",
        "path past m0 m6",
        "recall past --vector-file query.json --limit 5",
        "recall past --like m4 --filter \"label = 'l0'\" --explain",
        "recall past --like m2 --spread",
        "spread past --seed m1 --hops 4 --explain",
    ];
    let cursor = db.json("list past")["cursor"].take();
    let ids = db.ids("past");
    // Not the time of the tag, which is the wall clock's: the times of changes do not follow a jump of that clock.
    let listed = db.json("list past --all")["memories"].take();
    let memories = listed.as_array().expect("a list").iter();
    let written = memories
        .filter_map(|it| it["updated_millis"].as_u64())
        .max();
    check(db, "past", &reads, || {
        import(4..32, 0.25);
        db.run(
            "forget past m3
             update past m1 --content changed
             dissociate past m5 m6 --relation next",
        );
    });
    let cursor = cursor.as_str().expect("a cursor");
    assert_eq!(db.ids(&format!("past --as-of {cursor}")), ids);
    // The same instant on a clock that is one hour ahead.
    let ahead = std::time::Duration::from_millis(written.expect("a time") + 3_600_000);
    let time = humantime::format_rfc3339_millis(std::time::UNIX_EPOCH + ahead).to_string();
    let time = time.replace('Z', "+01:00");
    assert_eq!(db.ids(&format!("past --as-of {time}")), ids);

    let versions = db.json("history past m1");
    let kinds = crate::history::column(&versions["changes"], "kind");
    assert_eq!(kinds, ["memory_updated", "memory_created"]);
    assert_eq!(versions["changes"][0]["memory"]["content"], "changed");
    assert_eq!(db.json("history past m1 --limit 1")["truncated"], true);
    let described = db.text("space describe past", 0);
    assert!(described.contains("by tag v1"), "{described}");
}

pub fn text_answers_as_it_did(db: &Db) {
    db.write("a.md", "The Canal Trust owns the harbour crane.");
    db.write("b.md", "The Canal Trust was founded by river pilots.");
    db.write("c.md", "A crane is also a bird of the marsh.");
    db.run(
        "space create words --keywords --partitions 3
         add words a.md b.md c.md",
    );
    let reads = [
        "search words \"harbour crane\" --mode keyword --explain",
        "search words \"who owns the crane\" --explain",
        "context words \"harbour crane\"",
    ];
    check(db, "words", &reads, || {
        db.write("a.md", "The Pilot Guild bought the harbour.");
        db.write("d.md", "Every harbour needs a crane, and a second crane.");
        db.run(
            "add words a.md d.md
             forget words c.md",
        );
    });
}
