//! Models by their name on the hub: embedders, the reranker and tokenizers.
//!
//! What must hold: nothing is downloaded or read for a name that is not allowed, and only a checked
//! [`ModelName`] becomes part of a path or a URL.

mod files;
mod reranker;
mod sentence;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use parking_lot::Mutex;

use crate::bert::Precision;
use crate::embedder::Embedder;
use crate::error::{Error, ErrorKind};
use crate::loader::Loader;
use crate::options::Options;
use crate::pool::{Pool, Priority, Queue};
use crate::tokens::Tokenizer;
use files::Files;
use reranker::Reranker;

/// The cross-encoder of [`crate::Embedders::rerank`].
pub const RERANKER: &str = "cross-encoder/ms-marco-MiniLM-L6-v2";
/// Ends the name of an embedder whose linear layers compute in int8.
const INT8_SUFFIX: &str = ":int8";
/// Longest owner, and longest name of a model below it, as on the hub.
const MODEL_NAME_PART_BYTES_MAX: usize = 96;
/// Most embedders by name that a process holds, and most tokenizers.
const NAMED_MODELS_MAX: usize = 64;
/// Most passages that one call reranks.
const RERANK_PASSAGES_MAX: usize = 1_024;

/// The models of the hub that a process may download and run.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum AllowedModels {
    Any,
    /// Names of the form `OWNER/MODEL`.
    Only(BTreeSet<String>),
}

/// `OWNER/MODEL`, where each part is a plain name of a directory.
#[derive(Clone)]
struct ModelName(String);

impl ModelName {
    fn parse(name: &str) -> Option<Self> {
        let is_plain = |part: &str| {
            part.len() <= MODEL_NAME_PART_BYTES_MAX
                && part.starts_with(|it: char| it.is_ascii_alphanumeric())
                && !part.ends_with('.')
                && (part.bytes()).all(|it| it.is_ascii_alphanumeric() || b"-_.".contains(&it))
        };
        let (owner, model) = name.split_once('/')?;
        (is_plain(owner) && is_plain(model)).then(|| Self(name.to_owned()))
    }
}

pub struct Hub {
    options: Arc<Options>,
    allowed: AllowedModels,
    pool: Arc<Pool>,
    embedders: Registry<Embedder>,
    tokenizers: Registry<Loader<Tokenizer>>,
    reranker: Loader<Reranker>,
    /// For the reranker and the tokenizers, whose callers may wait for a download.
    pub queue: Queue,
}

impl Hub {
    pub fn new(options: Arc<Options>, allowed: AllowedModels, pool: &Arc<Pool>) -> Self {
        let (shared, name) = (Arc::clone(&options), ModelName(RERANKER.to_owned()));
        Self {
            options,
            allowed,
            pool: Arc::clone(pool),
            embedders: Registry::new(Embedder::is_loaded),
            tokenizers: Registry::new(|loader| loader.loaded().is_some()),
            reranker: Loader::new(move || Files::load(&shared, &name, Reranker::read)),
            queue: Queue::new(pool),
        }
    }

    pub fn check(&self, name: &str) -> Result<(), Error> {
        self.allow(name).map(drop)
    }

    fn allow(&self, name: &str) -> Result<ModelName, Error> {
        let refuse = |message| Err(Error::new(ErrorKind::Input, message));
        let Some(model) = ModelName::parse(name) else {
            let shown: String = name.chars().take(2 * MODEL_NAME_PART_BYTES_MAX).collect();
            return refuse(format!(
                "{shown:?} is not the name of a model; \
                 write OWNER/MODEL as on the Hugging Face hub, such as intfloat/e5-small-v2"
            ));
        };
        match &self.allowed {
            AllowedModels::Only(names) if !names.contains(name) => refuse(format!(
                "this node does not allow the model {name}; \
                 add it to allowed_models in the configuration file of every node"
            )),
            _ => Ok(model),
        }
    }

    pub fn embedder(&self, name: &str) -> Result<Arc<Embedder>, Error> {
        let (model, precision) = match name.strip_suffix(INT8_SUFFIX) {
            Some(model) => (model, Precision::Int8),
            None => (name, Precision::Float),
        };
        let model = self.allow(model)?;
        self.embedders.get(name, || {
            let options = Arc::clone(&self.options);
            let load = move || Files::load(&options, &model, |it| sentence::read(it, precision));
            Embedder::new(&self.pool, load)
        })
    }

    pub async fn tokenizer(&self, name: &str) -> Result<Tokenizer, Error> {
        let model = self.allow(name)?;
        let loader = self.tokenizers.get(name, || {
            let options = Arc::clone(&self.options);
            let read = |files: &mut Files| Ok(files.tokenizer()?.0.for_plain_text());
            Loader::new(move || Files::load(&options, &model, read))
        })?;
        Ok(Tokenizer::clone(&*loader.get().await?))
    }

    pub async fn rerank(&self, query: String, passages: Vec<String>) -> Result<Vec<f32>, Error> {
        self.check(RERANKER)?;
        if passages.len() > RERANK_PASSAGES_MAX {
            let message = format!(
                "{} passages are too many to rerank; ask for at most {RERANK_PASSAGES_MAX}",
                passages.len()
            );
            return Err(Error::new(ErrorKind::Input, message));
        }
        if passages.is_empty() {
            return Ok(Vec::new());
        }
        // As much work as embedding the passages, so queries must be able to overtake it.
        let call = self.queue.admit(Priority::Bulk)?;
        let reranker = self.reranker.get().await?;
        reranker.score(&call, query, passages).await
    }
}

/// Entries that are made on first use. Names that failed to load do not use up the room.
struct Registry<T> {
    entries: Mutex<BTreeMap<String, Arc<T>>>,
    is_loaded: fn(&T) -> bool,
}

impl<T> Registry<T> {
    fn new(is_loaded: fn(&T) -> bool) -> Self {
        let entries = Mutex::default();
        Self { entries, is_loaded }
    }

    fn get(&self, name: &str, make: impl FnOnce() -> T) -> Result<Arc<T>, Error> {
        let mut entries = self.entries.lock();
        if let Some(entry) = entries.get(name) {
            return Ok(Arc::clone(entry));
        }
        if entries.len() >= NAMED_MODELS_MAX {
            entries.retain(|_, entry| Arc::strong_count(entry) > 1 || (self.is_loaded)(entry));
        }
        if entries.len() >= NAMED_MODELS_MAX {
            return Err(Error::unavailable(format!(
                "this process already holds {NAMED_MODELS_MAX} models; restart it to use {name}"
            )));
        }
        let entry = entries.entry(name.to_owned()).or_insert(Arc::new(make()));
        Ok(Arc::clone(entry))
    }
}
