//! The architecture that a model's `config.json` describes, checked against limits.

use serde::Deserialize;

/// Most dimensions of a model's vectors, as of a space's.
const MODEL_WIDTH_MAX: usize = 4_096;
/// Most dimensions inside a feed-forward layer. Sums of so many int8 products fit 32 bits.
const MODEL_INNER_WIDTH_MAX: usize = 16_384;
/// Most layers of a model.
const MODEL_LAYERS_MAX: usize = 64;
/// Most entries of a model's vocabulary.
const MODEL_WORDS_MAX: usize = 1_048_576;
/// Most positions of a model, and so most tokens of one text.
const MODEL_POSITIONS_MAX: usize = 16_384;
/// Most token types of a model.
const MODEL_SEGMENTS_MAX: usize = 16;

#[derive(Clone, Copy, Debug)]
pub struct Config {
    pub width: usize,
    pub inner_width: usize,
    pub layers: usize,
    /// Divides `width`.
    pub heads: usize,
    pub words: usize,
    pub positions: usize,
    /// The position of a text's first token; below `positions`.
    pub first_position: usize,
    pub segments: usize,
    pub epsilon: f32,
    pub activation: Activation,
}

#[derive(Clone, Copy, Debug)]
pub enum Activation {
    Gelu,
    GeluTanh,
    Relu,
}

/// Read first, because other architectures have other keys.
#[derive(Deserialize)]
struct Kind {
    model_type: String,
}

#[derive(Deserialize)]
struct File {
    hidden_size: usize,
    intermediate_size: usize,
    num_hidden_layers: usize,
    num_attention_heads: usize,
    vocab_size: usize,
    max_position_embeddings: usize,
    type_vocab_size: Option<usize>,
    pad_token_id: Option<u16>,
    layer_norm_eps: Option<f32>,
    hidden_act: Option<String>,
    position_embedding_type: Option<String>,
}

impl Config {
    /// An error is the cause, without a next step.
    pub fn parse(json: &[u8]) -> Result<Self, String> {
        let malformed = |error| format!("config.json: {error}");
        let Kind { model_type } = serde_json::from_slice(json).map_err(malformed)?;
        let counts_from_padding = match model_type.as_str() {
            "bert" => false,
            "roberta" | "xlm-roberta" => true,
            other => return Err(unsupported("model_type", other)),
        };
        let file: File = serde_json::from_slice(json).map_err(malformed)?;
        match file.position_embedding_type.as_deref() {
            None | Some("absolute") => {}
            Some(other) => return Err(unsupported("position_embedding_type", other)),
        }
        let config = Self {
            width: file.hidden_size,
            inner_width: file.intermediate_size,
            layers: file.num_hidden_layers,
            heads: file.num_attention_heads,
            words: file.vocab_size,
            positions: file.max_position_embeddings,
            first_position: match counts_from_padding {
                true => usize::from(file.pad_token_id.unwrap_or(1)) + 1,
                false => 0,
            },
            segments: file.type_vocab_size.unwrap_or(2),
            epsilon: file.layer_norm_eps.unwrap_or(1e-12),
            activation: match file.hidden_act.as_deref() {
                None | Some("gelu") => Activation::Gelu,
                Some("gelu_new" | "gelu_fast" | "gelu_pytorch_tanh") => Activation::GeluTanh,
                Some("relu") => Activation::Relu,
                Some(other) => return Err(unsupported("hidden_act", other)),
            },
        };
        config.check().map(|()| config)
    }

    fn check(&self) -> Result<(), String> {
        let sizes = [
            ("hidden_size", self.width, MODEL_WIDTH_MAX),
            ("intermediate_size", self.inner_width, MODEL_INNER_WIDTH_MAX),
            ("num_hidden_layers", self.layers, MODEL_LAYERS_MAX),
            ("num_attention_heads", self.heads, self.width),
            ("vocab_size", self.words, MODEL_WORDS_MAX),
            (
                "max_position_embeddings",
                self.positions,
                MODEL_POSITIONS_MAX,
            ),
            ("type_vocab_size", self.segments, MODEL_SEGMENTS_MAX),
        ];
        for (key, size, most) in sizes {
            if !(1..=most).contains(&size) {
                return Err(format!("config.json: {key} is {size}, not 1 to {most}"));
            }
        }
        if !self.width.is_multiple_of(self.heads) {
            return Err("config.json: num_attention_heads does not divide hidden_size".to_owned());
        }
        if self.first_position >= self.positions {
            return Err("config.json: pad_token_id leaves no position for a token".to_owned());
        }
        Ok(())
    }

    /// Longest input, with special tokens.
    pub fn tokens(&self) -> usize {
        self.positions - self.first_position
    }

    /// What decides vectors beside the tensors. Part of identities, so it must never change.
    pub fn describe(&self) -> String {
        let activation = match self.activation {
            Activation::Gelu => "gelu",
            Activation::GeluTanh => "gelu-tanh",
            Activation::Relu => "relu",
        };
        let (layers, heads, first) = (self.layers, self.heads, self.first_position);
        let epsilon = self.epsilon.to_bits();
        format!("{layers} {heads} {first} {epsilon} {activation}")
    }
}

fn unsupported(key: &str, value: &str) -> String {
    let value: String = value.chars().take(40).collect();
    format!("config.json: {key} {value:?} is not supported")
}
