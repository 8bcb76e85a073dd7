//! Text to vector, as the operations see it: the [`Embedders`] of a node.
//!
//! `engram-server` has the implementations. What must hold: an embedder that fails is never replaced by another.

use std::time::Duration;

use async_trait::async_trait;

/// The models and providers of a node, and the tokenizers that go with them.
#[async_trait]
pub trait Embedders: Send + Sync + 'static {
    /// Loads or probes the embedder on first use. `name` is that of the built-in model, a name from the node's
    /// configuration, or an allowed model as `OWNER/MODEL`. The first and the last may end in `:int8`.
    async fn model(&self, name: &str) -> Result<Model, EmbedError>;

    /// What the embedder produced in releases up to 0.3, if that differs. [`Self::embed`] accepts this identity too.
    async fn earlier_model(&self, _name: &str) -> Result<Option<Model>, EmbedError> {
        Ok(None)
    }

    /// One result per text, in order. Fails if the embedder's identity on this node is not `identity`.
    async fn embed(
        &self,
        name: &str,
        identity: &str,
        texts: Vec<String>,
        purpose: Purpose,
        budget: Duration,
    ) -> Result<Vec<Embedded>, EmbedError>;

    /// Whether each text exceeds the limit of the model with this identity, without running the model.
    async fn exceeds_limit(
        &self,
        name: &str,
        identity: &str,
        texts: Vec<String>,
    ) -> Result<Vec<bool>, EmbedError>;

    /// Splits a document so that each chunk fits the model as `"{title}\n{text}"`, or alone if the
    /// title is empty. `name` is `None` for a space without embedder.
    async fn chunk(
        &self,
        name: Option<&str>,
        title: String,
        text: String,
        format: Format,
    ) -> Result<Vec<Chunk>, EmbedError>;

    /// Tokens of each text, with the tokenizer of the model `OWNER/MODEL`. An empty `tokenizer` means o200k_base.
    /// Spellings of special tokens count as plain text.
    async fn count_tokens(
        &self,
        tokenizer: &str,
        texts: Vec<String>,
    ) -> Result<Vec<usize>, EmbedError>;

    /// For each passage, in order, the probability that it answers `query`. The first call may wait
    /// for a download, so the caller sets a deadline.
    async fn rerank(&self, query: String, passages: Vec<String>) -> Result<Vec<f32>, EmbedError>;

    /// How long a provider's rate limit asks callers to wait after [`EmbedErrorKind::Busy`]; zero if
    /// there is no such limit.
    fn pause(&self, _name: &str, _purpose: Purpose) -> Duration {
        Duration::ZERO
    }

    /// Whether a failed call has left a vector for this document, which [`Self::embed`] then
    /// returns without asking the provider.
    fn has_unclaimed(&self, _name: &str, _text: &str) -> bool {
        false
    }

    /// The embedders that the API key of this name may not use.
    fn forbidden_to(&self, _key: &str) -> Vec<&str> {
        Vec::new()
    }
}

/// What an embedder produces.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Model {
    /// Short printable text that changes whenever the vectors would.
    pub identity: String,
    pub dimension: u32,
}

/// What a text is embedded for. Queries overtake queued documents.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Purpose {
    Query,
    Document,
}

/// The vector of one text.
#[derive(Clone, Debug, PartialEq)]
pub struct Embedded {
    pub vector: Vec<f32>,
    /// The text exceeded the model's limit, and only its beginning was embedded.
    pub truncated: bool,
}

/// How a document marks its structure.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    Text,
    Markdown,
}

/// A part of a document.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Chunk {
    pub text: String,
    /// The Markdown headings above the chunk, as "A > B", or empty.
    pub heading: String,
    /// The chunk's first line in the document, from 1.
    pub line: u32,
}

/// Why an embedder failed. The message names the cause and the next step, and never holds a key.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct EmbedError {
    pub kind: EmbedErrorKind,
    pub message: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EmbedErrorKind {
    /// This node has no embedder of that name, or does not allow that model.
    Unknown,
    /// The embedder of that name is another model than the one asked for.
    Mismatch,
    /// The embedder refuses a text; a retry fails again.
    Input,
    /// The queue is full, or the provider limits the rate.
    Busy,
    /// The model cannot be loaded, or the provider fails.
    Unavailable,
    Deadline,
}

impl EmbedError {
    pub fn unknown(name: &str, known: &str) -> Self {
        Self {
            kind: EmbedErrorKind::Unknown,
            message: format!(
                "this node has no embedder {name:?} (it has {known}); \
                 define it under [embedders] in the configuration file of every node"
            ),
        }
    }

    pub fn unsupported(what: &str) -> Self {
        Self {
            kind: EmbedErrorKind::Unknown,
            message: format!("this node's embedders cannot run {what}; repeat the call without it"),
        }
    }
}

impl Model {
    /// Vectors of two models must never meet in one space.
    pub fn check_identity(&self, name: &str, expected: &str) -> Result<(), EmbedError> {
        if self.identity == expected {
            return Ok(());
        }
        Err(EmbedError {
            kind: EmbedErrorKind::Mismatch,
            message: format!(
                "embedder {name:?} is {} on this node, but the space was embedded with {expected}; \
                 restore the node's configuration, or run engram space reembed",
                self.identity
            ),
        })
    }
}
