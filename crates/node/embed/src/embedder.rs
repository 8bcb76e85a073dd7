//! One embedder: a model in this process, or a provider.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use crate::bert::Bert;
use crate::chunk::{self, Chunk, Format};
use crate::error::{Error, ErrorKind};
use crate::loader::Loader;
use crate::onnx;
use crate::options::{Definition, Pooling, Source};
use crate::pool::{Call, Pool, Priority, Queue};
use crate::provider::{Provider, key_of};
use crate::tokens::{Limit, Tokenizer, Tokens};

/// How long the first request to a provider may take. A local server loads its model meanwhile.
const PROBE_WAIT: Duration = Duration::from_secs(60);
/// Keeps a deadline representable.
const BUDGET_MAX: Duration = Duration::from_secs(86_400);
/// Characters of a model's name that its identity shows.
const SHOWN_NAME_CHARS: usize = 48;

/// What an embedder produces.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Model {
    /// Short printable text that changes whenever the vectors would.
    pub identity: String,
    pub dimension: u32,
}

/// Selects a text's prefix. Queries also overtake documents.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Purpose {
    Query,
    Document,
}

#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct Embedded {
    pub vector: Vec<f32>,
    /// The text exceeded the limit, and only its beginning was embedded.
    pub truncated: bool,
}

pub(crate) enum Backend {
    Local(Encoder, Model),
    Provider(Arc<Provider>, Fingerprint),
}

/// A model that runs in this process.
pub(crate) enum Encoder {
    Onnx(Arc<onnx::Encoder>),
    Bert(Arc<Bert>, Pooling),
}

impl Encoder {
    /// One vector of unit length per text, in order.
    async fn embed(&self, call: &Call, texts: Vec<Tokens>) -> Result<Vec<Vec<f32>>, Error> {
        match self {
            Self::Onnx(encoder) => {
                let ids = texts.into_iter().map(|it| it.ids).collect();
                encoder.embed(call, ids).await
            }
            Self::Bert(bert, pooling) => {
                let (pooling, width) = (*pooling, bert.width());
                let pool = move |states: &[f32]| pooling.apply(states, width);
                bert.run(call, texts, pool).await
            }
        }
    }
}

pub(crate) struct Loaded {
    pub backend: Backend,
    pub limit: Limit,
    /// Where chunks are to be smaller than `limit`.
    pub chunk_limit: Option<Limit>,
    pub query_prefix: String,
    pub document_prefix: String,
    /// The same model with the settings that releases up to 0.3 read from its files, if those differ.
    pub earlier: Option<Arc<Loaded>>,
}

/// A hash of everything that decides a configured embedder's vectors. Spaces store the identity
/// made from it, so what goes into it must never change.
pub(crate) struct Fingerprint(blake3::Hash);

impl Fingerprint {
    fn new(definition: &Definition, source: &[&str]) -> Self {
        let max_tokens = definition.max_tokens.to_string();
        let shared = [
            max_tokens.as_str(),
            &definition.query_prefix,
            &definition.document_prefix,
        ];
        Self::of(&[&shared, source].concat())
    }

    pub fn of(parts: &[&str]) -> Self {
        let mut hasher = blake3::Hasher::new();
        for part in parts {
            hasher.update(&(part.len() as u64).to_le_bytes());
            hasher.update(part.as_bytes());
        }
        Self(hasher.finalize())
    }

    pub fn model(&self, name: &str, dimension: u32) -> Model {
        let shown = name.chars().filter(char::is_ascii_graphic);
        let shown: String = shown.take(SHOWN_NAME_CHARS).collect();
        Model {
            identity: format!("{shown}/{dimension}@{}", &self.0.to_hex()[..16]),
            dimension,
        }
    }
}

/// Reads the files of a configured embedder. Blocks.
pub(crate) fn load(name: &str, definition: &Definition) -> Result<Loaded, Error> {
    let (backend, limit) = match &definition.source {
        Source::Folder { path, pooling } => {
            let (tokenizer, tokenizer_hash) = Tokenizer::read(&path.join(onnx::TOKENIZER_FILE))?;
            let limit = Limit::new(tokenizer, definition.max_tokens);
            let (encoder, hash) = onnx::Encoder::read_hashed(&onnx::model_file(path), *pooling)?;
            let dimension = encoder.dimension(limit.encode("probe")?)?;
            let (hash, tokenizer_hash) = (hash.to_hex(), tokenizer_hash.to_hex());
            let source = [hash.as_str(), tokenizer_hash.as_str(), pooling.name()];
            let model = Fingerprint::new(definition, &source).model("onnx", dimension);
            (
                Backend::Local(Encoder::Onnx(Arc::new(encoder)), model),
                limit,
            )
        }
        Source::Provider(options) => {
            let file = options.tokenizer.as_deref().map(Tokenizer::read);
            let (tokenizer, counted_by) = match file.transpose()? {
                Some((tokenizer, hash)) => (tokenizer, hash.to_string()),
                None => (Tokenizer::CL100K, "cl100k_base".to_owned()),
            };
            let source = [options.model.as_str(), &options.revision, &counted_by];
            let fingerprint = Fingerprint::new(definition, &source);
            let provider = Arc::new(Provider::new(name, options.clone())?);
            let limit = Limit::new(tokenizer, definition.max_tokens);
            (Backend::Provider(provider, fingerprint), limit)
        }
    };
    let chunk_tokens = match &definition.source {
        Source::Provider(options) if options.tokenizer.is_none() => options.chunk_tokens,
        _ => None,
    };
    Ok(Loaded {
        backend,
        chunk_limit: chunk_tokens.map(|it| Limit::new(Tokenizer::CL100K, it.min(limit.tokens))),
        limit,
        query_prefix: definition.query_prefix.clone(),
        document_prefix: definition.document_prefix.clone(),
        earlier: None,
    })
}

impl Loaded {
    fn input(&self, purpose: Purpose, text: String) -> String {
        let prefix = match purpose {
            Purpose::Query => &self.query_prefix,
            Purpose::Document => &self.document_prefix,
        };
        match prefix.is_empty() {
            true => text,
            false => format!("{prefix}{text}"),
        }
    }
}

/// The first components of a unit vector, again with unit length.
fn shortened(vector: Vec<f32>, dimension: usize) -> Result<Vec<f32>, Error> {
    match vector.len() > dimension {
        true => Pooling::Cls.apply(&vector, dimension),
        false => Ok(vector),
    }
}

/// Loaded on first use. Every method fails if that does, or if too many calls wait.
pub struct Embedder {
    loader: Arc<Loader<Loaded>>,
    queue: Queue,
    /// Runs [`Loaded::earlier`].
    is_earlier: bool,
}

impl Embedder {
    pub(crate) fn new(
        pool: &Arc<Pool>,
        load: impl Fn() -> Result<Loaded, Error> + Send + Sync + 'static,
    ) -> Self {
        Self {
            loader: Arc::new(Loader::new(load)),
            queue: Queue::new(pool),
            is_earlier: false,
        }
    }

    /// This embedder as releases up to 0.3 ran it, if its vectors were different then. It serves the
    /// spaces that have that identity, and shares the weights and the queue.
    ///
    /// # Errors
    /// When the model cannot be loaded.
    pub async fn earlier(&self) -> Result<Option<Self>, Error> {
        Ok(self.loaded().await?.earlier.is_some().then(|| Self {
            loader: Arc::clone(&self.loader),
            queue: self.queue.clone(),
            is_earlier: true,
        }))
    }

    async fn loaded(&self) -> Result<Arc<Loaded>, Error> {
        let loaded = self.loader.get().await?;
        let earlier = loaded.earlier.clone().filter(|_| self.is_earlier);
        Ok(earlier.unwrap_or(loaded))
    }

    pub(crate) fn is_loaded(&self) -> bool {
        self.loader.loaded().is_some()
    }

    /// The first call may download the model, or asks the provider for one vector.
    ///
    /// # Errors
    /// Also when the provider fails.
    pub async fn model(&self) -> Result<Model, Error> {
        match &self.loaded().await?.backend {
            Backend::Local(_, model) => Ok(model.clone()),
            Backend::Provider(provider, fingerprint) => {
                let dimension = provider.dimension(Instant::now() + PROBE_WAIT).await?;
                Ok(fingerprint.model(provider.model(), dimension))
            }
        }
    }

    /// One result per text, in order.
    ///
    /// # Errors
    /// Also when any text fails, or `budget` runs out.
    pub async fn embed(
        &self,
        texts: Vec<String>,
        purpose: Purpose,
        budget: Duration,
    ) -> Result<Vec<Embedded>, Error> {
        let call = self.queue.admit(match purpose {
            Purpose::Query => Priority::Urgent,
            Purpose::Document => Priority::Bulk,
        })?;
        let (count, deadline) = (texts.len(), Instant::now() + budget.min(BUDGET_MAX));
        let embedding = Box::pin(self.embed_admitted(&call, texts, purpose, deadline));
        let outcome = tokio::time::timeout_at(deadline, embedding).await;
        outcome.unwrap_or_else(|_| {
            let message = format!(
                "embedding {count} texts exceeded the deadline of {budget:.1?}; \
                 allow more time, or send fewer texts at once"
            );
            Err(Error::new(ErrorKind::Deadline, message))
        })
    }

    async fn embed_admitted(
        &self,
        call: &Call,
        texts: Vec<String>,
        purpose: Purpose,
        deadline: Instant,
    ) -> Result<Vec<Embedded>, Error> {
        let loaded = self.loaded().await?;
        let shared = Arc::clone(&loaded);
        match &loaded.backend {
            Backend::Local(encoder, model) => {
                let encode = move |text| shared.limit.encode(&shared.input(purpose, text));
                let tokens = call.map(texts, encode).await?;
                let truncated: Vec<bool> = tokens.iter().map(|it| it.truncated).collect();
                let embedded = encoder
                    .embed(call, tokens)
                    .await?
                    .into_iter()
                    .zip(truncated);
                let finish = |(vector, truncated)| {
                    let vector = shortened(vector, model.dimension as usize)?;
                    Ok(Embedded { vector, truncated })
                };
                embedded.map(finish).collect()
            }
            Backend::Provider(provider, _) => {
                let cut = move |text: String| {
                    let key = key_of(purpose, &text);
                    let input = shared.input(purpose, text);
                    let head = shared.limit.truncate(&input)?;
                    Ok((key, (head.to_owned(), head.len() < input.len())))
                };
                let inputs = call.map(texts, cut).await?.into_iter().unzip();
                provider.embed(call, inputs, purpose, deadline).await
            }
        }
    }

    /// How long a provider's rate limit asks callers to wait after [`ErrorKind::Busy`]; zero if
    /// there is no such limit. A pause of over two minutes is not worth waiting for.
    #[must_use]
    pub fn pause(&self, purpose: Purpose) -> Duration {
        self.provider()
            .map_or(Duration::ZERO, |it| it.pause(purpose))
    }

    /// Whether a failed call has left a vector for this document, which [`Self::embed`] then
    /// returns without asking the provider.
    #[must_use]
    pub fn has_unclaimed(&self, text: &str) -> bool {
        let has = |it: Arc<Provider>| it.has_unclaimed(&key_of(Purpose::Document, text));
        self.provider().is_some_and(has)
    }

    fn provider(&self) -> Option<Arc<Provider>> {
        match &self.loader.loaded()?.backend {
            Backend::Local(..) => None,
            Backend::Provider(provider, _) => Some(Arc::clone(provider)),
        }
    }

    /// Whether [`Self::embed`] would truncate each document.
    ///
    /// # Errors
    /// See [`Embedder`].
    pub async fn exceeds_limit(&self, texts: Vec<String>) -> Result<Vec<bool>, Error> {
        let bytes = texts.iter().map(String::len).sum();
        let call = self.queue.admit(Priority::of_bytes(bytes))?;
        let loaded = self.loaded().await?;
        let exceeds = move |text| {
            let input = loaded.input(Purpose::Document, text);
            loaded.limit.is_exceeded_by(&input)
        };
        call.map(texts, exceeds).await
    }

    /// Splits a document so that each chunk fits the model as `"{title}\n{text}"`, or alone if the
    /// title is empty or leaves almost no room.
    ///
    /// # Errors
    /// See [`Embedder`].
    pub async fn chunk(
        &self,
        title: String,
        text: String,
        format: Format,
    ) -> Result<Vec<Chunk>, Error> {
        let call = self.queue.admit(Priority::of_bytes(text.len()))?;
        let loaded = self.loaded().await?;
        call.run(move |caller| {
            // Chunks have to fit under either identity, and those of existing spaces keep their boundaries.
            let earlier = loaded.earlier.as_ref().map(|it| &it.document_prefix);
            let longer = earlier.filter(|it| it.len() > loaded.document_prefix.len());
            let prefix = longer.unwrap_or(&loaded.document_prefix);
            let limit = loaded.chunk_limit.as_ref().unwrap_or(&loaded.limit);
            chunk::split(limit, prefix, &title, &text, format, caller)
        })
        .await
    }
}
