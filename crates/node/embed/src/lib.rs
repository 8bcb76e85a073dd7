//! Text to vector: the built-in model, models by name, OpenAI-compatible providers, and chunking.
//!
//! The server calls [`Embedders`]. Nothing is loaded, and no thread starts, before its first use.
//! What must hold: no model or tokenizer runs on a thread of the caller's runtime; work whose caller
//! has gone is dropped, except for loading a model and reading a reply that was paid for; no error holds a key.
#![allow(
    clippy::disallowed_methods,
    reason = "the simulation replaces this whole crate, so it needs no seams"
)]

mod bert;
mod builtin;
mod chunk;
mod download;
mod embedder;
mod error;
mod hub;
mod hub_token;
mod loader;
mod onnx;
mod options;
mod pool;
mod provider;
#[cfg(test)]
mod tests;
mod tokens;

use std::collections::BTreeMap;
use std::sync::Arc;

pub use chunk::{Chunk, Format};
pub use embedder::{Embedded, Embedder, Model, Purpose};
pub use error::{Error, ErrorKind};
pub use hub::{AllowedModels, RERANKER};
pub use options::{Definition, Key, Options, Pooling, ProviderOptions, Source};

use bert::Precision;
use hub::Hub;
use pool::{Pool, Priority, Queue};
use tokens::{Limit, Tokenizer};

/// The name of the built-in model.
pub const BUILTIN: &str = "builtin";
/// The name of the built-in model with int8 weights, which is faster and gives slightly other vectors.
pub(crate) const BUILTIN_INT8: &str = "builtin:int8";
/// Size of a chunk for which no model sets one, in estimated tokens.
const PLAIN_CHUNK_TOKENS: usize = 256;

/// The built-in model, the configured embedders and models by name, which share one pool of threads.
pub struct Embedders {
    named: BTreeMap<String, Arc<Embedder>>,
    builtin_int8: Arc<Embedder>,
    hub: Hub,
    /// For the work that needs no embedder.
    queue: Queue,
}

impl Embedders {
    #[must_use]
    pub fn new(mut options: Options, allowed: AllowedModels) -> Self {
        let pool = Arc::new(Pool::new(options.threads));
        let mut named = BTreeMap::new();
        for (name, definition) in std::mem::take(&mut options.embedders) {
            let label = name.clone();
            let load = move || embedder::load(&label, &definition);
            named.insert(name, Arc::new(Embedder::new(&pool, load)));
        }
        let options = Arc::new(options);
        let builtin = |precision| {
            let options = Arc::clone(&options);
            let load = move || builtin::load(&options, precision);
            Arc::new(Embedder::new(&pool, load))
        };
        named.insert(BUILTIN.to_owned(), builtin(Precision::Float));
        Self {
            named,
            builtin_int8: builtin(Precision::Int8),
            hub: Hub::new(options, allowed, &pool),
            queue: Queue::new(&pool),
        }
    }

    /// [`BUILTIN`] or a configured embedder. [`Self::embedder`] also finds the others.
    #[must_use]
    pub fn get(&self, name: &str) -> Option<&Embedder> {
        self.named.get(name).map(Arc::as_ref)
    }

    /// As [`Self::get`], and also [`BUILTIN_INT8`], and a model of the hub as `OWNER/MODEL` or
    /// `OWNER/MODEL:int8`. Loads nothing.
    ///
    /// # Errors
    /// [`ErrorKind::Input`] when the name is neither known nor that of an allowed model.
    pub fn embedder(&self, name: &str) -> Result<Arc<Embedder>, Error> {
        match self.named.get(name) {
            Some(embedder) => Ok(Arc::clone(embedder)),
            None if name == BUILTIN_INT8 => Ok(Arc::clone(&self.builtin_int8)),
            None => self.hub.embedder(name),
        }
    }

    /// # Errors
    /// [`ErrorKind::Input`] unless `name` is `OWNER/MODEL` and allowed.
    pub fn check_allowed(&self, name: &str) -> Result<(), Error> {
        self.hub.check(name)
    }

    /// The names that [`Self::get`] knows.
    pub fn names(&self) -> impl Iterator<Item = &str> {
        self.named.keys().map(String::as_str)
    }

    /// Splits a document that no model will embed into chunks of at most 1 KiB.
    ///
    /// # Errors
    /// When too many calls wait.
    pub async fn chunk(&self, text: String, format: Format) -> Result<Vec<Chunk>, Error> {
        let limit = Limit::new(Tokenizer::Estimate, PLAIN_CHUNK_TOKENS);
        let call = self.queue.admit(Priority::of_bytes(text.len()))?;
        call.run(move |caller| chunk::split(&limit, "", "", &text, format, caller))
            .await
    }

    /// Tokens of each text by the tokenizer of the model `OWNER/MODEL`, or in o200k_base if that name is empty.
    /// Special tokens are not added, and their spellings count as plain text.
    ///
    /// # Errors
    /// When too many calls wait, the model is not allowed, or its tokenizer cannot be loaded.
    pub async fn count_tokens_of(
        &self,
        tokenizer: &str,
        texts: Vec<String>,
    ) -> Result<Vec<usize>, Error> {
        if tokenizer.is_empty() {
            let call = self.queue.admit(Priority::Urgent)?;
            return call.map(texts, |text| Tokenizer::O200K.count(&text)).await;
        }
        let call = self.hub.queue.admit(Priority::Urgent)?;
        let tokenizer = self.hub.tokenizer(tokenizer).await?;
        call.map(texts, move |text| tokenizer.count(&text)).await
    }

    /// For each passage, in order, the probability by [`RERANKER`] that it answers `query`. Where a
    /// pair exceeds the model's limit, the longer text loses its end.
    ///
    /// # Errors
    /// When that model is not allowed or cannot be loaded, or there are too many passages or calls.
    pub async fn rerank(&self, query: String, passages: Vec<String>) -> Result<Vec<f32>, Error> {
        self.hub.rerank(query, passages).await
    }
}
