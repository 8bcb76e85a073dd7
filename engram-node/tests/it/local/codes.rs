//! The codes of a space, from the command line.

use engram_client::types as v1;
use serde_json::{Value, json};

use crate::local::{Dir, LIMIT};

fn codes(dir: &Dir, space: &str) -> Value {
    dir.json(&["space", "describe", space])["index"]["codes"].take()
}

#[test]
fn a_new_space_has_the_codes_of_its_dimension_unless_it_names_others() {
    let dir = Dir::new();
    for (name, options, expected) in [
        ("wide", "--dimension 256", json!("int4")),
        ("narrow", "--dimension 255", json!("f32")),
        (
            "chosen",
            "--dimension 255 --quantization int4",
            json!("int4"),
        ),
        ("l2", "--dimension 256 --metric l2", json!("f32")),
        ("full", "--dimension 256 --quantization none", json!("f32")),
        (
            "bytes",
            "--dimension 256 --quantization int8",
            json!("int8"),
        ),
        ("graph", "--keywords", Value::Null),
    ] {
        dir.json(&Vec::from_iter(
            ["space", "create", name]
                .into_iter()
                .chain(options.split(' ')),
        ));
        assert_eq!(codes(&dir, name), expected, "{options}");
    }
    dir.json(&[
        "space",
        "create",
        "full",
        "--dimension=256",
        "--if-not-exists",
    ]);
    assert_eq!(codes(&dir, "full"), "f32");
    assert_eq!(dir.json(&["reindex", "full"])["codes"], "int4");
    let again = "space create full --dimension=256 --quantization=none --if-not-exists";
    dir.json(&Vec::from_iter(again.split(' ')));
    assert_eq!(codes(&dir, "full"), "int4");
    let refusal = dir.run(&["reindex", "graph"]);
    assert!(
        String::from_utf8_lossy(&refusal.stderr).contains("no dimension"),
        "{refusal:?}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_switch_changes_no_score_of_a_space_its_branch_or_its_past() {
    let dir = Dir::new();
    dir.json(&["space", "create", "s", "--dimension=256", "--partitions=2"]);
    let memory = |number: u32| {
        let mut bytes = [0; 256];
        blake3::Hasher::new()
            .update(&number.to_le_bytes())
            .finalize_xof()
            .fill(&mut bytes);
        v1::Memory {
            id: format!("m{number}"),
            embedding: bytes.iter().map(|it| f32::from(*it) - 127.5).collect(),
            ..Default::default()
        }
    };
    let local = engram_node::open(&dir.path).await.expect("opened");
    let space = local.with_deadline(LIMIT).space("s");
    let mut importer = space.importer();
    importer
        .send((0..600).map(memory).collect(), Vec::new())
        .await
        .expect("sent");
    importer.finish().await.expect("imported");
    space.create_tag("v1").await.expect("tagged");
    space.create_branch("idea").await.expect("branched");
    for (name, number) in [("s", 600), ("s@idea", 601)] {
        local
            .space(name)
            .remember(memory(number))
            .await
            .expect("stored");
    }
    local.close().await;

    let hits = |space| dir.json(&["recall", space, "--like=m7", "--effort=600"])["hits"].take();
    let answers = || ["s", "s@idea", "s:v1"].map(hits);
    let expected = answers();
    assert_eq!(expected[0].as_array().map(Vec::len), Some(10));
    for (space, codes) in [("s", "f32"), ("s@idea", "int8-on-disk"), ("s", "int4")] {
        let flag = if codes == "f32" { "none" } else { codes };
        let done = json!({ "codes": codes, "partitions_switching": 0 });
        assert_eq!(dir.json(&["reindex", space, "--quantization", flag]), done);
        assert_eq!(answers(), expected, "{codes}");
    }
}
