//! An embedder from the files that sentence-transformers saves: pooling, token limit, prefixes and dimension.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::Deserialize;
use serde_json::Value;

use super::files::Files;
use crate::bert::{Bert, Precision};
use crate::embedder::{Backend, Encoder, Fingerprint, Loaded};
use crate::error::Error;
use crate::options::Pooling;
use crate::tokens::Limit;

/// Longest prefix that a model's settings may give to its texts.
const MODEL_PREFIX_BYTES_MAX: usize = 1_024;
const TOKENS_LEAST: usize = 16;
const POOLING_FOLDER: &str = "1_Pooling";
const POOLING_FILE: &str = "1_Pooling/config.json";

/// Models that state their prefixes only in prose. Prefixes are part of identities, so a row must not
/// change, and a new row must not match a model that ran without it.
const FAMILIES: [Family; 3] = [
    Family {
        owner: "intfloat",
        word: "e5",
        prefixes: ["query: ", "passage: "],
    },
    Family {
        owner: "baai",
        word: "en",
        prefixes: [
            "Represent this sentence for searching relevant passages: ",
            "",
        ],
    },
    Family {
        owner: "baai",
        word: "zh",
        prefixes: ["为这个句子生成表示以用于检索相关文章：", ""],
    },
];

struct Family {
    owner: &'static str,
    /// Between the dashes of the model's name.
    word: &'static str,
    /// Of queries and of documents.
    prefixes: [&'static str; 2],
}

/// An entry of `modules.json`.
#[derive(Deserialize)]
struct Module {
    path: String,
    #[serde(rename = "type")]
    class: String,
}

/// `sentence_bert_config.json`.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Input {
    max_seq_length: Option<usize>,
    do_lower_case: bool,
}

/// `tokenizer_config.json`.
#[derive(Deserialize)]
struct TokenizerSettings {
    /// 1e30 stands for no limit.
    model_max_length: Option<f64>,
}

/// `config_sentence_transformers.json`.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Usage {
    prompts: BTreeMap<String, Option<String>>,
    default_prompt_name: Option<String>,
    truncate_dim: Value,
}

/// Reads the small files first, so that a model that cannot run is refused before its weights are fetched.
pub fn read(files: &mut Files, precision: Precision) -> Result<Loaded, Error> {
    let config = files.config()?;
    let modules: Option<Vec<Module>> = files.settings("modules.json")?;
    let modules = modules.unwrap_or_default();
    check_modules(&modules).map_err(|cause| files.unusable(cause))?;
    let usage: Option<Usage> = files.settings("config_sentence_transformers.json")?;
    let usage = usage.unwrap_or_default();
    // As in `encode_query` and `encode_document`, the default prompt does not apply.
    let prefixes = usage.prefixes(files.name(), None);
    let prefixes = prefixes.map_err(|cause| files.unusable(cause))?;
    let earlier_prefixes = usage.prefixes(files.name(), usage.default_prompt_name.as_deref());
    let mut earlier_prefixes = earlier_prefixes.ok();
    let pooling = match files.settings(POOLING_FILE)? {
        Some(settings) => {
            earlier_prefixes.take_if(|it| pooling(&settings, it.as_slice()).is_err());
            pooling(&settings, &prefixes).map_err(|cause| files.unusable(cause))?
        }
        // Easily left out of a copy, and the mean of a model with CLS pooling is a wrong vector.
        None if modules.iter().any(|it| it.path == POOLING_FOLDER) => {
            return Err(files.missing(POOLING_FILE));
        }
        None => Pooling::Mean,
    };
    let input: Option<Input> = files.settings("sentence_bert_config.json")?;
    let input = input.unwrap_or_default();
    let max_tokens = input.max_tokens(files)?.min(config.tokens());
    if max_tokens < TOKENS_LEAST {
        return Err(files.unusable(format!("it reads fewer than {TOKENS_LEAST} tokens")));
    }
    let (mut tokenizer, tokenizer_hash) = files.tokenizer()?;
    if input.do_lower_case {
        tokenizer = tokenizer.lowercasing()?;
    }
    let limit = Limit::new(tokenizer, max_tokens);
    if limit.tokens == 0 {
        return Err(files.unusable("its special tokens leave no room for a text"));
    }
    let (mut tensors, weights_hash) = files.weights()?;
    let bert = Bert::read(config, &mut tensors, precision).map_err(|it| files.unusable(it))?;

    let bert = Arc::new(bert);
    let shown = files.name().rsplit('/').next().unwrap_or_default();
    let loaded = |[query_prefix, document_prefix]: [String; 2], dimension: usize| {
        let fingerprint = Fingerprint::of(&[
            &max_tokens.to_string(),
            &query_prefix,
            &document_prefix,
            &weights_hash.to_hex(),
            &tokenizer_hash.to_hex(),
            &config.describe(),
            &input.do_lower_case.to_string(),
            pooling.name(),
            precision.name(),
        ]);
        let model = fingerprint.model(shown, dimension as u32);
        Loaded {
            backend: Backend::Local(Encoder::Bert(Arc::clone(&bert), pooling), model),
            limit: limit.clone(),
            chunk_limit: None,
            query_prefix,
            document_prefix,
            earlier: None,
        }
    };
    let dimension = usage.dimension(config.width);
    let earlier = earlier_prefixes.filter(|it| *it != prefixes || dimension != config.width);
    Ok(Loaded {
        earlier: earlier.map(|it| Arc::new(loaded(it, config.width))),
        ..loaded(prefixes, dimension)
    })
}

/// Leaving out a module, such as a dense layer after the pooling, would give wrong vectors.
fn check_modules(modules: &[Module]) -> Result<(), String> {
    for Module { path, class } in modules {
        match (class.rsplit('.').next(), path.as_str()) {
            (Some("Transformer"), "") | (Some("Pooling"), POOLING_FOLDER) => {}
            (Some("Normalize"), _) => {}
            _ => {
                let module = format!("{class:?} in {path:?}");
                return Err(format!("modules.json: {module:.120} is not supported"));
            }
        }
    }
    Ok(())
}

fn pooling(settings: &BTreeMap<String, Value>, prefixes: &[String]) -> Result<Pooling, String> {
    let has_prefix = prefixes.iter().any(|prefix| !prefix.is_empty());
    if has_prefix && settings.get("include_prompt") == Some(&Value::Bool(false)) {
        return Err("pooling that leaves out the prompt is not supported".to_owned());
    }
    let modes = settings.iter().filter_map(|(key, value)| match value {
        Value::Bool(true) => key.strip_prefix("pooling_mode_"),
        Value::String(mode) if key == "pooling_mode" => Some(mode.as_str()),
        _ => None,
    });
    match modes.collect::<Vec<_>>()[..] {
        // Vectors get unit length, so the divisor of the sum does not matter.
        ["mean" | "mean_tokens" | "mean_sqrt_len_tokens"] => Ok(Pooling::Mean),
        ["cls" | "cls_token"] => Ok(Pooling::Cls),
        ref modes => {
            let modes = format!("{modes:?}");
            Err(format!("the pooling {modes:.120} is not supported"))
        }
    }
}

impl Input {
    fn max_tokens(&self, files: &mut Files) -> Result<usize, Error> {
        if let Some(tokens) = self.max_seq_length {
            return Ok(tokens);
        }
        let settings: Option<TokenizerSettings> = files.settings("tokenizer_config.json")?;
        let tokens = settings.and_then(|it| it.model_max_length);
        Ok(tokens.map_or(usize::MAX, |tokens| tokens as usize))
    }
}

impl Usage {
    fn dimension(&self, width: usize) -> usize {
        let stated = self.truncate_dim.as_u64().filter(|it| *it > 0);
        stated.map_or(width, |it| it.min(width as u64) as usize)
    }

    /// Of queries and of documents. The prompt named `fallback` replaces one that is absent or empty.
    fn prefixes(&self, model: &str, fallback: Option<&str>) -> Result<[String; 2], String> {
        let first = |names: &[&str]| {
            let names = names.iter().copied().chain(fallback);
            let mut prompts = names.filter_map(|name| self.prompts.get(name)?.as_deref());
            prompts.find(|it| !it.is_empty()).unwrap_or_default()
        };
        let prefixes = match [first(&["query"]), first(&["document", "passage", "corpus"])] {
            ["", ""] => family_prefixes(model),
            stated => stated,
        };
        match prefixes.iter().all(|it| it.len() <= MODEL_PREFIX_BYTES_MAX) {
            true => Ok(prefixes.map(str::to_owned)),
            false => Err(format!(
                "a prompt is longer than {MODEL_PREFIX_BYTES_MAX} bytes"
            )),
        }
    }
}

fn family_prefixes(name: &str) -> [&'static str; 2] {
    let name = name.to_ascii_lowercase();
    let (owner, model) = name.split_once('/').unwrap_or_default();
    let has = |word| model.split('-').any(|it| it == word);
    // An instruction-tuned model wants a description of the task instead.
    let matches = |it: &&Family| it.owner == owner && has(it.word) && !has("instruct");
    let family = FAMILIES.iter().find(matches);
    family.map_or(["", ""], |it| it.prefixes)
}
