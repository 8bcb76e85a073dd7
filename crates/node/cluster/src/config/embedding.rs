//! Options of the built-in model, and the embedders and models that the configuration file names.

use std::collections::BTreeMap;
use std::num::{NonZeroU16, NonZeroU32};
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};

use clap::{Args, FromArgMatches as _};
use engram_core::limits::DIMENSION_MAX;
use serde::Deserialize;

use super::{ConfigError, file, invalid};

/// The configuration file of local mode, inside the database's directory.
pub const LOCAL_CONFIG_FILE: &str = "engram.toml";
/// The name of the built-in model.
pub const BUILTIN_EMBEDDER: &str = "builtin";

const EMBED_THREADS_MAX: u16 = 256;
const NAME_BYTES_MAX: usize = 64;
/// Longest owner, and longest model, in an entry of `allowed_models`.
const ALLOWED_MODEL_PART_BYTES_MAX: usize = 96;
const MAX_TOKENS: RangeInclusive<usize> = 16..=131_072;
/// OpenAI takes no more.
const BATCH_TEXTS: RangeInclusive<usize> = 1..=2_048;

/// Options of embedding.
#[derive(Args, Clone, Debug, Default, PartialEq, Eq)]
pub struct EmbeddingArgs {
    /// Folder that holds the built-in embedding model, and models by name in OWNER/MODEL; with it,
    /// nothing is downloaded.
    #[arg(long, env = "ENGRAM_MODEL_DIR", value_name = "DIR")]
    pub model_dir: Option<PathBuf>,
    /// Directory that models are downloaded to.
    /// [default: ~/.cache/engram/models]
    #[arg(long, env = "ENGRAM_MODEL_CACHE_DIR", value_name = "DIR")]
    pub model_cache_dir: Option<PathBuf>,
    /// Threads that embed documents. [default: one per core]
    #[arg(long, env = "ENGRAM_EMBED_THREADS", value_name = "N")]
    pub embed_threads: Option<NonZeroU16>,
}

/// The embedders of a node, decided.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct EmbeddingConfig {
    pub options: EmbeddingArgs,
    /// Also the entries of `allowed_models`; see [`EmbedderConfig::is_hub_model`].
    pub embedders: BTreeMap<String, EmbedderConfig>,
}

/// A table `[embedders.NAME]`: a provider if it has `url`, a model on disk if it has `folder`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct EmbedderConfig {
    pub url: Option<String>,
    pub model: Option<String>,
    pub revision: Option<String>,
    pub api_key_env: Option<String>,
    pub api_key_file: Option<PathBuf>,
    pub dimensions: Option<NonZeroU32>,
    pub tokenizer: Option<PathBuf>,
    pub batch_texts: Option<usize>,
    pub folder: Option<PathBuf>,
    pub pooling: Option<Pooling>,
    pub max_tokens: Option<usize>,
    pub query_prefix: String,
    pub document_prefix: String,
    /// `None`: every key may use it.
    pub allowed_keys: Option<super::AllowedKeys>,
}

/// How the vectors of a text's tokens become one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Pooling {
    Mean,
    Cls,
}

/// The keys of a configuration file that concern embedding. Local mode accepts no others.
#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(super) struct EmbeddingFile {
    pub model_dir: Option<PathBuf>,
    pub model_cache_dir: Option<PathBuf>,
    pub embed_threads: Option<NonZeroU16>,
    /// Only a server has this key: local mode allows every model.
    #[serde(skip)]
    pub allowed_models: Vec<String>,
    pub embedders: BTreeMap<String, EmbedderConfig>,
}

impl EmbeddingConfig {
    /// For local mode: from the environment, and from [`LOCAL_CONFIG_FILE`] if `directory` has one.
    ///
    /// # Errors
    /// When the file is unreadable, or a value is wrong.
    pub fn of_directory(directory: &Path) -> Result<Self, ConfigError> {
        let path = directory.join(LOCAL_CONFIG_FILE);
        let file = match path.exists() {
            true => file::read(&path)?,
            false => EmbeddingFile::default(),
        };
        EmbeddingArgs::from_environment()?.over(file, &path)
    }
}

impl EmbeddingArgs {
    fn from_environment() -> Result<Self, ConfigError> {
        let command = Self::augment_args(clap::Command::new("engram"));
        let matches = command.try_get_matches_from(["engram"]);
        let args = matches.and_then(|matches| Self::from_arg_matches(&matches));
        args.map_err(|error| {
            let message = error.to_string();
            let cause = message.lines().next().unwrap_or_default();
            let variables = "ENGRAM_MODEL_DIR, ENGRAM_MODEL_CACHE_DIR, ENGRAM_EMBED_THREADS";
            invalid("one of", variables, cause.trim_start_matches("error: "))
        })
    }

    /// Relative paths in `file` start at the directory of its `path`.
    pub(super) fn over(
        self,
        mut file: EmbeddingFile,
        path: &Path,
    ) -> Result<EmbeddingConfig, ConfigError> {
        let mut paths = vec![&mut file.model_dir, &mut file.model_cache_dir];
        for (name, embedder) in &mut file.embedders {
            embedder.check(name).map_err(|reason| ConfigError::File {
                path: path.display().to_string(),
                reason: format!("embedder {name:?}: {reason}"),
            })?;
            paths.push(&mut embedder.api_key_file);
            paths.extend([&mut embedder.tokenizer, &mut embedder.folder]);
        }
        for named in paths.into_iter().flatten() {
            *named = path.parent().unwrap_or(path).join(&*named);
        }
        let options = Self {
            model_dir: self.model_dir.or(file.model_dir),
            model_cache_dir: self.model_cache_dir.or(file.model_cache_dir),
            embed_threads: self.embed_threads.or(file.embed_threads),
        };
        if let Some(threads) = options.embed_threads
            && threads.get() > EMBED_THREADS_MAX
        {
            let reason = format!("must be at most {EMBED_THREADS_MAX}");
            return Err(invalid("--embed-threads", threads.to_string(), &reason));
        }
        let mut embedders = file.embedders;
        for name in file.allowed_models {
            allow_model(&mut embedders, &name).map_err(|reason| ConfigError::File {
                path: path.display().to_string(),
                reason: format!("allowed_models: {name:?} {reason}"),
            })?;
        }
        Ok(EmbeddingConfig { options, embedders })
    }
}

fn is_plain(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || b"-_.".contains(&byte)
}

/// Reports a wrong name at the start. `engram-embed` checks it again before it becomes a path.
fn allow_model(
    embedders: &mut BTreeMap<String, EmbedderConfig>,
    name: &str,
) -> Result<(), &'static str> {
    let is_part = |part: &str| {
        part.len() <= ALLOWED_MODEL_PART_BYTES_MAX
            && part.starts_with(|it: char| it.is_ascii_alphanumeric())
            && !part.ends_with('.')
            && part.bytes().all(is_plain)
    };
    let (owner, model) = name.split_once('/').unwrap_or_default();
    if !is_part(owner) || !is_part(model) {
        return Err("must look like OWNER/MODEL, such as intfloat/e5-small-v2");
    }
    match embedders.entry(name.to_owned()).or_default().is_hub_model() {
        true => Ok(()),
        false => Err("is also the name of a table under [embedders]; rename that"),
    }
}

impl EmbedderConfig {
    /// Whether this stands for an entry of `allowed_models`: the model of its name on the hub. A table
    /// never does, because it has either `url` or `folder`.
    #[must_use]
    pub fn is_hub_model(&self) -> bool {
        self.url.is_none() && self.folder.is_none()
    }

    fn check(&self, name: &str) -> Result<(), String> {
        let is_allowed = |it: u8| is_plain(it) || it == b'/';
        if !(1..=NAME_BYTES_MAX).contains(&name.len()) || !name.bytes().all(is_allowed) {
            return Err(format!(
                "a name has 1 to {NAME_BYTES_MAX} letters, digits, dashes, underscores, dots and slashes"
            ));
        }
        if name == BUILTIN_EMBEDDER {
            return Err("this is the name of the built-in model; choose another".to_owned());
        }
        check_range("max_tokens", self.max_tokens, &MAX_TOKENS)?;
        match (&self.url, &self.folder) {
            (Some(url), None) => self.check_provider(url),
            (None, Some(_)) => self.check_folder(),
            _ => Err("set either url, for a provider, or folder, for an ONNX model".to_owned()),
        }
    }

    fn check_provider(&self, url: &str) -> Result<(), String> {
        let url = url.parse::<http::Uri>().ok();
        let url = url.filter(|url| matches!(url.scheme_str(), Some("http" | "https")));
        let reason = match url.as_ref().and_then(http::Uri::authority) {
            None => "url must look like https://HOST/v1",
            Some(host) if host.as_str().contains('@') => {
                "url must not hold a password; use api_key_env or api_key_file"
            }
            _ if self.model.as_ref().is_none_or(String::is_empty) => {
                "set model to the provider's name for it"
            }
            _ if self.api_key_env.is_some() && self.api_key_file.is_some() => {
                "set only one of api_key_env and api_key_file"
            }
            _ if self.pooling.is_some() => "pooling applies only to a folder; remove it",
            _ => {
                let dimensions = self.dimensions.map(|it| it.get() as usize);
                check_range("dimensions", dimensions, &(1..=DIMENSION_MAX as usize))?;
                return check_range("batch_texts", self.batch_texts, &BATCH_TEXTS);
            }
        };
        Err(reason.to_owned())
    }

    fn check_folder(&self) -> Result<(), String> {
        let of_providers = [
            ("model", self.model.is_some()),
            ("revision", self.revision.is_some()),
            ("api_key_env", self.api_key_env.is_some()),
            ("api_key_file", self.api_key_file.is_some()),
            ("dimensions", self.dimensions.is_some()),
            ("tokenizer", self.tokenizer.is_some()),
            ("batch_texts", self.batch_texts.is_some()),
        ];
        match of_providers.iter().find(|(_, is_set)| *is_set) {
            Some((key, _)) => Err(format!("{key} applies only to a provider; remove it")),
            None => Ok(()),
        }
    }
}

fn check_range(
    key: &str,
    value: Option<usize>,
    range: &RangeInclusive<usize>,
) -> Result<(), String> {
    match value.is_none_or(|value| range.contains(&value)) {
        true => Ok(()),
        false => Err(format!(
            "{key} must be {} to {}",
            range.start(),
            range.end()
        )),
    }
}
