//! `diff`, and `import` of its file.

use serde_json::Value;

use crate::history::Db;

pub fn a_diff_applies_repeatably(db: &Db) {
    db.write("x.json", "[0.1, 0.7]");
    db.run(
        "space create d --dimension 2 --metric l2 --partitions 3
         remember d one --id a --edge r:b --edge r:c
         remember d two --id b --edge r:a
         remember d three --id c
         branch create d idea
         branch create d copy
         update d@idea a --content \"uno\u{1b}\" --property none=null --vector-file x.json
         forget d@idea b
         remember d@idea four --id d --confidence 0.9
         dissociate d@idea a c --relation r
         associate d@idea a b --relation r --confidence 0.5 --property why=twice
         associate d@idea d a --relation s --weight 0.3",
    );
    let text = db.text("diff d d@idea", 0);
    for part in [
        "~ a  content: one -> uno\\u{1b}",
        "- b  two",
        "+ d -s-> a  weight 0.3000",
        "memories: 1 added, 1 changed, 1 removed",
        "associations: 1 added, 1 changed, 2 removed",
    ] {
        assert!(text.contains(part), "{part} is not in {text}");
    }
    db.run("diff d d@idea --output-file change");
    let file = std::fs::read_to_string(db.at("change")).expect("written");
    let (header, operations) = file.split_once('\n').expect("a header");
    let header: Value = serde_json::from_str(header).expect("JSON");
    assert_eq!([&header["base"], &header["target"]], ["d", "d@idea"]);
    assert!(db.stdout("diff d d@idea", 0).ends_with(operations));

    db.write("damaged", format!("{file}{{\"op\": \"delete_node\"}}\n"));
    let error = db.error("import d@copy damaged", 2).to_string();
    assert!(error.contains("line 9: missing field `id`"), "{error}");
    db.error("import d@copy change damaged", 2);
    assert_eq!(db.json("import d@copy change --dry-run")["edges"], 2);
    assert_eq!(db.state("d@copy"), db.state("d"));

    // As Windows PowerShell saves the output of a command.
    let saved = format!("\u{feff}{}", file.replace('\n', "\r\n"));
    db.write(
        "saved",
        Vec::from_iter(saved.encode_utf16().flat_map(u16::to_le_bytes)),
    );
    let wanted = db.state("d@idea");
    for file in ["change", "saved"] {
        db.run(&format!("import d@copy {file}"));
        assert_eq!(db.state("d@copy"), wanted, "{file}");
    }
    let embedding = |space| db.memory(space, "a --with-embedding")["embedding"].take();
    assert_eq!(embedding("d@copy"), embedding("d@idea"));
}
