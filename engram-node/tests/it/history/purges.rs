//! A purge leaves nothing in tags, branches, versions or the feed.

use crate::history::Db;
use crate::history::feed::watched_until;

const SECRET: &str = "zyxqwvut";

pub fn by_id_and_by_filter(db: &Db) {
    let section = |number| {
        format!(
            "# Part {number}\n\n{}\n\n",
            "Plain words go on. ".repeat(150)
        )
    };
    let long = String::from_iter((0..3).map(section));
    db.write(
        "doc.md",
        format!("{long}It ends with the Zyxqwvut Society and {SECRET}."),
    );
    db.run(&format!(
        "space create p --keywords --partitions 3
         tag create p start
         add p doc.md
         remember p {SECRET} --id {SECRET}-id --edge r:kept
         remember p {SECRET} --id matching --label private
         remember p {SECRET} --id former --label private
         remember p harmless --id kept --edge r:{SECRET}-id
         tag create p v1
         branch create p b
         update p@b {SECRET}-id --content \"more {SECRET}\"
         remember p@b {SECRET} --id branched --label private
         tag create p@b v2
         branch create p@b deep
         forget p former"
    ));
    let chunks = db
        .ids("p")
        .iter()
        .filter(|id| id.starts_with("doc.md"))
        .count();
    assert!(chunks > 1, "the document has one chunk");
    db.write("doc.md", "Now it is short.");
    db.run("add p doc.md");

    let revisions = ["p", "p:v1", "p@b", "p@b:v2", "p@deep"];
    let everything = |round: u32| {
        let mut places = Vec::new();
        let mut look = |what: String, text: String| places.push((what, text.to_lowercase()));
        for revision in revisions {
            look(
                format!("export {revision}"),
                format!("{:?}", db.export(revision)),
            );
        }
        let reads = ["p:v1", "p@deep"].map(|it| format!("search {it} {SECRET} --mode keyword"));
        let diffs = ["diff p:start p@deep", "diff p@b:v2 p"].map(String::from);
        let ids = [&format!("{SECRET}-id"), "matching", "former", "branched"];
        let versions = ids.map(|id| format!("history p@b {id}"));
        for read in reads.into_iter().chain(diffs).chain(versions) {
            let output = db.output(&read);
            assert!(matches!(output.status.code(), Some(0 | 1)), "{output:?}");
            look(read, String::from_utf8_lossy(&output.stdout).into_owned());
        }
        // A memory in each partition ends that partition's feed.
        let ends = (0..24).map(|n| format!("{{\"id\": \"end-{round}-{n}\"}}\n"));
        db.write("ends.jsonl", String::from_iter(ends));
        db.run("import p ends.jsonl");
        let (prefix, seen) = (format!("end-{round}-"), std::cell::Cell::new(0));
        let feed = watched_until(db, "p --from start", |change, _| {
            let is_end = change["id"]
                .as_str()
                .is_some_and(|id| id.starts_with(&prefix));
            seen.set(seen.get() + u32::from(is_end));
            seen.get() == 24
        });
        assert_eq!(seen.get(), 24);
        look("watch".to_owned(), format!("{feed:?}"));
        places
    };
    for (what, text) in everything(0) {
        assert!(text.contains(SECRET), "{what} has nothing to purge: {text}");
    }
    db.run(&format!(
        "forget p {SECRET}-id --purge
         forget p doc.md --purge
         forget p --filter \"label = 'private'\" --purge --yes"
    ));
    for (what, text) in everything(1) {
        assert!(!text.contains(SECRET), "{what}: {text}");
    }
    for revision in &revisions[1..] {
        assert_eq!(db.ids(revision), ["kept"], "{revision}");
    }
    db.run("verify p --deep");
}
