//! What the embedders of a process are made from.

use std::collections::BTreeMap;
use std::num::NonZeroUsize;
use std::path::PathBuf;

use crate::hub_token::{HubToken, is_true};

const HUB_DEFAULT: &str = "https://huggingface.co";

#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Options {
    /// A folder with the built-in model, and with models by name in `OWNER/MODEL`. With it, nothing is downloaded.
    pub model_dir: Option<PathBuf>,
    /// Where models are downloaded to.
    pub cache_dir: Option<PathBuf>,
    /// URL of the model hub.
    pub hub: String,
    pub(crate) hub_token: Option<HubToken>,
    /// Nothing is downloaded.
    pub(crate) is_offline: bool,
    /// Threads that embed documents.
    pub threads: NonZeroUsize,
    pub embedders: BTreeMap<String, Definition>,
}

impl Options {
    /// The user's cache directory, the hub of `HF_ENDPOINT` and `HF_HUB_OFFLINE`, the token of `HF_TOKEN`
    /// or of the hub's login, and a thread for each core.
    #[must_use]
    pub fn from_environment() -> Self {
        let variable = |name: &str| std::env::var_os(name).filter(|value| !value.is_empty());
        let cache = variable("XDG_CACHE_HOME").map(PathBuf::from);
        let cache = cache.or_else(|| Some(std::env::home_dir()?.join(".cache")));
        let text = |name: &str| variable(name).map(|it| it.to_string_lossy().trim().to_owned());
        Self {
            model_dir: None,
            cache_dir: cache.as_ref().map(|cache| cache.join("engram/models")),
            hub: text("HF_ENDPOINT").unwrap_or_else(|| HUB_DEFAULT.to_owned()),
            hub_token: HubToken::find(text, cache),
            is_offline: is_true(text("HF_HUB_OFFLINE").as_deref()),
            threads: std::thread::available_parallelism().unwrap_or(NonZeroUsize::MIN),
            embedders: BTreeMap::new(),
        }
    }
}

/// A configured embedder.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Definition {
    pub source: Source,
    /// Longest input, with the prefix and the model's special tokens.
    pub max_tokens: usize,
    pub query_prefix: String,
    pub document_prefix: String,
}

impl Definition {
    #[must_use]
    pub fn new(source: Source) -> Self {
        let max_tokens = match source {
            Source::Folder { .. } => 256,
            Source::Provider(_) => 512,
        };
        Self {
            source,
            max_tokens,
            query_prefix: String::new(),
            document_prefix: String::new(),
        }
    }
}

#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum Source {
    /// A BERT-type model: `tokenizer.json`, and `model.onnx` or `onnx/model.onnx`.
    Folder {
        path: PathBuf,
        pooling: Pooling,
    },
    Provider(ProviderOptions),
}

/// How the vectors of a text's tokens become one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Pooling {
    Mean,
    /// The vector of the first token.
    Cls,
}

/// An endpoint that speaks OpenAI's `/v1/embeddings`.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct ProviderOptions {
    /// With or without the final `/embeddings`.
    pub url: String,
    pub model: String,
    /// Part of the identity, for a provider that serves other weights under the same name.
    pub revision: String,
    pub key: Option<Key>,
    /// Sent as `dimensions`.
    pub dimensions: Option<u32>,
    /// The model's `tokenizer.json`. Without it, tokens are counted in cl100k_base.
    pub tokenizer: Option<PathBuf>,
    /// Texts in one request, unless the provider refuses so many.
    pub batch_texts: usize,
    /// Without `tokenizer`: a smaller size of chunks than `max_tokens`, as a margin for a model that
    /// counts more tokens. Not part of the identity.
    pub chunk_tokens: Option<usize>,
}

impl ProviderOptions {
    #[must_use]
    pub fn new(url: String, model: String) -> Self {
        Self {
            url,
            model,
            revision: String::new(),
            key: None,
            dimensions: None,
            tokenizer: None,
            batch_texts: 64,
            chunk_tokens: None,
        }
    }
}

/// Where a provider's key is. It is read for each call, so that it can be rotated.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum Key {
    Variable(String),
    File(PathBuf),
}
