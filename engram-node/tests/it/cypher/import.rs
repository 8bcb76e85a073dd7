//! The options of `engram import` that make tables into the graph that Cypher queries expect.

use serde_json::json;

use super::{rows, with_space};
use crate::shell::Shell;

const POSTS: &str = "id:ID(Post)|content:STRING|:LABEL|tags:STRING[]\n7| a b |draft|x;y\n8|||\n";

#[test]
fn ids_contents_and_labels_arrive_as_asked() {
    let shell = with_space();
    shell.write("posts.csv", POSTS);
    shell.write("replies.csv", ":START_ID(Post)|:END_ID(Post)\n8|7\n");
    let options = "--keep-as-property id,content --keep-spaces --relabel Post=Post,Message \
                   --relabel draft=Draft";
    shell.json(
        0,
        &format!("engram import s Post=posts.csv REPLY_OF=replies.csv {options}"),
    );
    let read = "MATCH (a:Message {id: 8})-[:REPLY_OF]->(b:Post:Message:Draft) \
                RETURN properties(a), properties(b), b._content, size(labels(b))";
    let post = json!({"id": 7, "content": " a b ", "tags": ["x", "y"]});
    assert_eq!(rows(&shell, read), json!([[{"id": 8}, post, " a b ", 3]]));
}

#[test]
fn a_kept_id_is_an_integer_only_if_that_loses_nothing() {
    let shell = Shell::offline();
    for (table, options, expected) in [
        ("id,n\n7,1\n", "", json!(7)),
        ("id,n\n7,1\n007,1\n", "", json!("7")),
        ("id,n\n1.10,1\n", "", json!("1.10")),
        ("id,n\n7,1\n", "--column id=string", json!("7")),
    ] {
        shell.write("f.csv", table);
        let line = format!("engram import s --dry-run f.csv --keep-as-property id {options}");
        let summary = shell.json(0, &line);
        let properties = &summary["files"][0]["first_record"]["properties"];
        assert_eq!(properties["id"], expected, "{table}");
        assert_eq!(summary["warnings"], json!([]));
    }
}
