//! A model's prompts and `truncate_dim` hold for new spaces, and spaces of 0.3 keep their identity.

use serde_json::{Value, json};

use super::{Project, list};

const WIDTH: usize = 8;
const MODEL: &str = "owner/tiny";
/// What release 0.3 gives to the model of this file.
const EARLIER_IDENTITY: &str = "tiny/8@58afc5837b881da8";

/// A BERT of one layer, as a safetensors file.
fn weights() -> Vec<u8> {
    let mut shapes = Vec::new();
    for name in ["word", "position", "token_type"] {
        let rows = if name == "token_type" { 2 } else { 32 };
        let name = format!("embeddings.{name}_embeddings.weight");
        shapes.push((name, vec![rows, WIDTH]));
    }
    let layer = [
        "attention.self.query",
        "attention.self.key",
        "attention.self.value",
        "attention.output.dense",
        "attention.output.LayerNorm",
        "intermediate.dense",
        "output.dense",
        "output.LayerNorm",
    ];
    let layer = layer.map(|it| format!("encoder.layer.0.{it}"));
    for name in layer
        .iter()
        .map(String::as_str)
        .chain(["embeddings.LayerNorm"])
    {
        let rank = if name.ends_with("Norm") { 1 } else { 2 };
        shapes.push((format!("{name}.weight"), vec![WIDTH; rank]));
        shapes.push((format!("{name}.bias"), vec![WIDTH]));
    }
    let (mut entries, mut data) = (Vec::new(), Vec::new());
    for (name, shape) in shapes {
        let start = data.len();
        for _ in 0..shape.iter().product::<usize>() {
            let value = (data.len() * 7 % 23) as f32 / 16.0 - 0.6875;
            data.extend(value.to_le_bytes());
        }
        let offsets = [start, data.len()];
        entries.push(format!(
            r#""{name}":{{"dtype":"F32","shape":{shape:?},"data_offsets":{offsets:?}}}"#
        ));
    }
    let header = format!("{{{}}}", entries.join(","));
    let length = (header.len() as u64).to_le_bytes();
    [&length[..], header.as_bytes(), &data[..]].concat()
}

fn with_model() -> Project {
    let project = Project::new();
    let tokenizer = r#"{"pre_tokenizer": {"type": "Whitespace"}, "model": {"type": "WordLevel",
        "vocab": {"[UNK]": 0, "tide": 1, "ferry": 2, "ask": 3}, "unk_token": "[UNK]"}}"#;
    let config = json!({
        "model_type": "bert", "hidden_size": WIDTH, "intermediate_size": WIDTH, "vocab_size": 32,
        "num_hidden_layers": 1, "num_attention_heads": 2, "max_position_embeddings": 32,
    });
    let usage = json!({
        "prompts": {"query": "ask ", "document": ""}, "default_prompt_name": "query", "truncate_dim": 4,
    });
    let write = |name: &str, bytes: &[u8]| project.write(&format!("models/{MODEL}/{name}"), bytes);
    write("tokenizer.json", tokenizer.as_bytes());
    write("config.json", config.to_string().as_bytes());
    let usage = usage.to_string();
    write("config_sentence_transformers.json", usage.as_bytes());
    write("model.safetensors", &weights());
    project.write("memory/engram.toml", "model_dir = '../models'");
    project
}

#[test]
fn new_spaces_follow_the_settings_and_spaces_of_0_3_carry_on() {
    let project = with_model();
    let create = |words: &[&str]| {
        project.json(&[&["space", "create", "--embedder", MODEL][..], words].concat())
    };
    // The query has the prompt, so it has the vector of a document only if that has the prompt too.
    let has_prompt = |space: &str| {
        project.json(&["remember", space, "--id", "a", "tide ferry"]);
        let found = project.json(&["search", space, "tide ferry", "--mode", "vector"]);
        let hit: &Value = &list(&found["hits"])[0];
        hit["score"].as_f64().expect("a score") > 0.999_99
    };
    assert_eq!(create(&["new"])["dimension"], 4);
    assert!(!has_prompt("new"));

    // As a restored backup of 0.3 does.
    let old = create(&["old", "--embedding-model", EARLIER_IDENTITY]);
    assert_eq!(old["dimension"], WIDTH);
    assert!(has_prompt("old"));
    assert_eq!(create(&["old", "--if-not-exists"])["dimension"], WIDTH);

    project.json(&["space", "reembed", "old", "--embedder", MODEL]);
    assert!(!has_prompt("old"));
}
