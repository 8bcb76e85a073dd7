//! A BERT with random weights and a dozen words, and a hub on loopback that serves it.

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::http::StatusCode;
use axum::response::{IntoResponse as _, Response};
use parking_lot::Mutex;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::{Value, json};
use tempfile::TempDir;

use super::mock::{Mock, Request};
use crate::{AllowedModels, Embedders, Options};

pub const WIDTH: usize = 20;
pub const POSITIONS: usize = 80;
pub const COMMIT: &str = "c0ffee";
const INNER_WIDTH: usize = 36;
const WORDS: &str = "[UNK] [CLS] [SEP] tide harbour ferry budget dawn query passage : Tide";

/// The files of a model, by path.
#[derive(Clone)]
pub struct Repository(pub BTreeMap<String, Vec<u8>>);

/// The shape and the values of each tensor.
pub type Weights = BTreeMap<String, (Vec<usize>, Vec<f32>)>;

pub fn weights(seed: u64) -> Weights {
    let mut shapes = BTreeMap::new();
    for (name, rows) in [("word", 12), ("position", POSITIONS), ("token_type", 2)] {
        let name = format!("embeddings.{name}_embeddings.weight");
        shapes.insert(name, vec![rows, WIDTH]);
    }
    let mut layer = |name: &str, shape: &[usize]| {
        shapes.insert(format!("{name}.weight"), shape.to_vec());
        shapes.insert(format!("{name}.bias"), shape[..1].to_vec());
    };
    layer("embeddings.LayerNorm", &[WIDTH]);
    layer("pooler.dense", &[WIDTH, WIDTH]);
    layer("classifier", &[1, WIDTH]);
    for number in 0..2 {
        let mut part = |name, shape: &[_]| layer(&format!("encoder.layer.{number}.{name}"), shape);
        part("attention.self.query", &[WIDTH, WIDTH]);
        part("attention.self.key", &[WIDTH, WIDTH]);
        part("attention.self.value", &[WIDTH, WIDTH]);
        part("attention.output.dense", &[WIDTH, WIDTH]);
        part("attention.output.LayerNorm", &[WIDTH]);
        part("intermediate.dense", &[INNER_WIDTH, WIDTH]);
        part("output.dense", &[WIDTH, INNER_WIDTH]);
        part("output.LayerNorm", &[WIDTH]);
    }
    let mut rng = StdRng::seed_from_u64(seed);
    let fill = |(name, shape): (String, Vec<usize>)| {
        let mean = f32::from(name.ends_with("Norm.weight"));
        let cells = 0..shape.iter().product();
        let values = cells.map(|_: usize| mean + rng.random_range(-0.3..0.3));
        (name, (shape, values.collect()))
    };
    shapes.into_iter().map(fill).collect()
}

/// `encode` gives the bytes of a value in `dtype`.
pub fn safetensors(weights: &Weights, dtype: &str, encode: fn(f32) -> Vec<u8>) -> Vec<u8> {
    let (mut header, mut data) = (BTreeMap::new(), Vec::new());
    for (name, (shape, values)) in weights {
        let start = data.len();
        data.extend(values.iter().copied().flat_map(encode));
        let entry = json!({"dtype": dtype, "shape": shape, "data_offsets": [start, data.len()]});
        header.insert(name, entry);
    }
    let header = serde_json::to_vec(&header).unwrap();
    [&(header.len() as u64).to_le_bytes()[..], &header, &data].concat()
}

impl Repository {
    pub fn new() -> Self {
        let vocabulary: BTreeMap<&str, usize> = WORDS.split(' ').zip(0..).collect();
        let separator = json!({
            "id": 2, "content": "[SEP]", "special": true,
            "single_word": false, "lstrip": false, "rstrip": false, "normalized": false,
        });
        let tokenizer = json!({
            "added_tokens": [separator],
            "pre_tokenizer": {"type": "Whitespace"},
            "post_processor": {"type": "BertProcessing", "cls": ["[CLS]", 1], "sep": ["[SEP]", 2]},
            "model": {"type": "WordLevel", "vocab": vocabulary, "unk_token": "[UNK]"},
        });
        let config = json!({
            "model_type": "bert", "hidden_size": WIDTH, "intermediate_size": INNER_WIDTH,
            "num_hidden_layers": 2, "num_attention_heads": 4, "vocab_size": 12,
            "max_position_embeddings": POSITIONS,
        });
        Self(BTreeMap::new())
            .with("tokenizer.json", &tokenizer)
            .with("config.json", &config)
            .with_weights(&weights(1))
    }

    /// Adds the keys of an object to those that the file has.
    pub fn with(self, path: &str, value: &Value) -> Self {
        let old = self
            .0
            .get(path)
            .map(|it| serde_json::from_slice(it).unwrap());
        let merged = match (old, value.clone()) {
            (Some(Value::Object(old)), Value::Object(new)) => old.into_iter().chain(new).collect(),
            (_, new) => new,
        };
        self.with_bytes(path, Value::to_string(&merged).into_bytes())
    }

    pub fn with_weights(self, weights: &Weights) -> Self {
        let bytes = safetensors(weights, "F32", |it| it.to_le_bytes().to_vec());
        self.with_bytes("model.safetensors", bytes)
    }

    pub fn with_bytes(mut self, path: &str, bytes: Vec<u8>) -> Self {
        self.0.insert(path.to_owned(), bytes);
        self
    }

    /// Serves every name and revision, and ranges.
    pub fn answer(&self, request: &Request) -> Response {
        let path = request.path.splitn(6, '/').last().unwrap();
        let Some(bytes) = self.0.get(path) else {
            return StatusCode::NOT_FOUND.into_response();
        };
        let range = request.headers.get("range").map(|it| it.to_str().unwrap());
        let (status, from) = match range.map(|it| it.trim_matches(|c: char| !c.is_numeric())) {
            Some(from) => (StatusCode::PARTIAL_CONTENT, from.parse().unwrap()),
            None => (StatusCode::OK, 0),
        };
        let tag = format!("\"{}\"", blake3::hash(bytes));
        let headers = [("etag", tag.as_str()), ("x-repo-commit", COMMIT)];
        (status, headers, bytes[from..].to_vec()).into_response()
    }
}

/// A hub, and a cache that starts empty.
pub struct Site {
    pub hub: Mock,
    pub served: Arc<Mutex<Repository>>,
    pub cache: TempDir,
}

impl Site {
    pub async fn start(repository: Repository) -> Self {
        let served = Arc::new(Mutex::new(repository));
        let shared = Arc::clone(&served);
        Self {
            hub: Mock::start(move |_, request| Some(shared.lock().answer(request))).await,
            served,
            cache: tempfile::tempdir().unwrap(),
        }
    }

    pub fn options(&self) -> Options {
        let mut options = Options::from_environment();
        (options.hub, options.hub_token, options.is_offline) = (self.hub.url.clone(), None, false);
        options.cache_dir = Some(self.cache.path().to_owned());
        options
    }

    /// As in a new process.
    pub fn embedders(&self) -> Embedders {
        Embedders::new(self.options(), AllowedModels::Any)
    }
}
