//! Text to vector: the built-in model, OpenAI-compatible providers, and chunking.
//!
//! The server calls [`Embedders`]. Nothing is loaded, and no thread starts, before its first use.
//! What must hold: no model or tokenizer runs on a thread of the caller's runtime; work whose caller
//! has gone is dropped, except for loading a model and reading a reply that was paid for; no error holds a key.
#![allow(
    clippy::disallowed_methods,
    reason = "the simulation replaces this whole crate, so it needs no seams"
)]

mod builtin;
mod chunk;
mod download;
mod embedder;
mod error;
mod http;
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
pub use options::{Definition, Key, Options, Pooling, ProviderOptions, Source};

use pool::{Pool, Priority, Queue};
use tokens::{Limit, Tokenizer};

/// The name of the built-in model.
pub const BUILTIN: &str = "builtin";
/// Size of a chunk for which no model sets one, in estimated tokens.
const PLAIN_CHUNK_TOKENS: usize = 256;

/// The built-in model and the configured embedders, which share one pool of threads.
pub struct Embedders {
    named: BTreeMap<String, Embedder>,
    /// For the work that needs no embedder.
    queue: Queue,
}

impl Embedders {
    #[must_use]
    pub fn new(mut options: Options) -> Self {
        let pool = Arc::new(Pool::new(options.threads));
        let mut named = BTreeMap::new();
        for (name, definition) in std::mem::take(&mut options.embedders) {
            let label = name.clone();
            let load = move || embedder::load(&label, &definition);
            named.insert(name, Embedder::new(&pool, load));
        }
        let builtin = Embedder::new(&pool, move || builtin::load(&options));
        named.insert(BUILTIN.to_owned(), builtin);
        let queue = Queue::new(&pool);
        Self { named, queue }
    }

    #[must_use]
    pub fn get(&self, name: &str) -> Option<&Embedder> {
        self.named.get(name)
    }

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

    /// Tokens of each text in o200k_base. Spellings of special tokens count as plain text.
    ///
    /// # Errors
    /// When too many calls wait.
    pub async fn count_tokens(&self, texts: Vec<String>) -> Result<Vec<usize>, Error> {
        let call = self.queue.admit(Priority::Urgent)?;
        call.map(texts, |text| Tokenizer::O200K.count(&text)).await
    }

    /// The longest prefix of `text` that has at most `tokens` tokens in o200k_base, cut at a word
    /// boundary if one is near.
    ///
    /// # Errors
    /// When too many calls wait.
    pub async fn truncate(&self, text: String, tokens: usize) -> Result<String, Error> {
        let limit = Limit::new(Tokenizer::O200K, tokens);
        let call = self.queue.admit(Priority::Urgent)?;
        call.run(move |_| Ok(limit.truncate(&text)?.to_owned()))
            .await
    }
}
