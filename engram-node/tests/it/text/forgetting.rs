//! Forgetting and purging a document.

use engram_cluster::os;
use engram_core::storage::{Family, Order, RocksOptions};
use serde_json::json;

use crate::text::provider::Provider;
use crate::text::{Project, ids, sections};

/// A word and a name that only the secret document has.
const SECRET: &str = "zyxqwvut";

fn contains(bytes: &[u8], text: &str) -> bool {
    bytes
        .windows(text.len())
        .any(|part| part.eq_ignore_ascii_case(text.as_bytes()))
}

/// Records of the store that hold the secret, the log and the snapshots included.
pub(crate) fn traces(project: &Project) -> usize {
    let disk = os::seams(RocksOptions::default()).disk;
    let store = disk
        .open_store(&project.at("memory/store"))
        .expect("it opens");
    let records = Family::ALL.into_iter();
    let records =
        records.flat_map(|family| store.scan(family, &[], &[u8::MAX; 64], Order::Ascending));
    let records = records.map(|record| record.expect("readable"));
    let records = records.filter(|(key, value)| contains(key, SECRET) || contains(value, SECRET));
    records.count()
}

#[test]
fn forget_removes_every_chunk_and_the_names_that_only_they_had() {
    let project = Project::new();
    project.write("a.md", sections("the Canal Trust and the Pilot Guild", 3));
    project.write("b.md", "It belongs to the Canal Trust.");
    project.add(&["a.md", "b.md"]);
    let names = || ids(&project.list("label = 'engram:name'").into());
    assert!(names().contains(&"name:pilot guild".into()));
    project.json(&["forget", "s", "a.md"]);
    assert_eq!(
        ids(&project.list("exists(property.engram.document)").into()),
        ["b.md"]
    );
    let names = names();
    assert!(names.contains(&"name:canal trust".into()), "{names:?}");
    assert!(!names.contains(&"name:pilot guild".into()), "{names:?}");
}

#[test]
fn a_purge_leaves_no_posting_vector_name_or_record() {
    let project = Project::new();
    let _provider = Provider::start(&project);
    project.json(&[
        "space",
        "create",
        "s",
        "--embedder",
        "mock",
        "--partitions",
        "2",
    ]);
    project.write("kept.md", "the office is open");
    project.json(&["add", "s", "kept.md"]);
    let scores = || {
        crate::text::scores(&project.hits("s", &format!("office {SECRET}"), &["--mode", "keyword"]))
    };
    let before = scores();
    project.write("secret.md", sections("the Zyxqwvut Fund", 8));
    let first = project.json(&["add", "s", "secret.md"]);
    assert!(first["chunks"].as_u64() > Some(1) && traces(&project) > 0);

    project.json(&["forget", "s", "secret.md", "--purge"]);
    assert_eq!(
        project.json(&["space", "describe", "s"])["purging"],
        json!([])
    );
    assert_eq!(
        scores(),
        before,
        "the keyword statistics are as if it had never been added"
    );
    assert_eq!(ids(&project.list("").into()), ["kept.md"]);
    assert_eq!(traces(&project), 0);
    assert_eq!(project.json(&["verify", "s", "--deep"])["equal"], true);
    let again = project.json(&["add", "s", "secret.md"]);
    assert_eq!(
        [&again["embedded"], &again["cache_hits"]],
        [&first["embedded"], &json!(0)]
    );
}
