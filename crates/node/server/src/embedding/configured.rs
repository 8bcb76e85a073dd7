//! The embedders of a real node: `engram-embed` behind the port, with metrics.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use engram_api::embedding::{
    Chunk, EmbedError, EmbedErrorKind, Embedded, Embedders, Format, Model, Purpose,
};
use engram_cluster::config::{AllowedKeys, EmbedderConfig, EmbeddingConfig, Pooling};
use engram_cluster::seams::Seams;
use engram_cluster::telemetry::{self, Step};
use engram_embed::{
    AllowedModels, Definition, Embedder, ErrorKind, Key, Options, ProviderOptions, RERANKER, Source,
};

/// Size of a provider's chunks if neither its limit nor its tokenizer is given. Many models read 512
/// tokens in BERT's vocabulary, which counts up to a third more than cl100k_base.
const ESTIMATED_CHUNK_TOKENS: usize = 350;
/// Begins the names of OpenAI's models, which read far more than the default limit.
const ROOMY_MODELS: &str = "text-embedding-";

/// The built-in model, and the embedders and models that a node's configuration names.
pub struct Configured {
    embedders: engram_embed::Embedders,
    /// The embedders that not every key may use.
    restricted: Vec<(String, AllowedKeys)>,
    seams: Seams,
}

impl Configured {
    /// Loads nothing: each embedder is loaded on first use.
    #[must_use]
    pub fn new(config: &EmbeddingConfig, seams: Seams) -> Self {
        let models = config.embedders.iter().filter(|(_, it)| it.is_hub_model());
        let allowed = AllowedModels::Only(models.map(|(name, _)| name.clone()).collect());
        Self::with_models(config, allowed, seams)
    }

    /// As [`Self::new`], for local mode, whose user is the operator.
    #[must_use]
    pub(crate) fn with_any_model(config: &EmbeddingConfig, seams: Seams) -> Self {
        Self::with_models(config, AllowedModels::Any, seams)
    }

    fn with_models(config: &EmbeddingConfig, allowed: AllowedModels, seams: Seams) -> Self {
        let (given, mut options) = (config.options.clone(), Options::from_environment());
        options.model_dir = given.model_dir;
        options.cache_dir = given.model_cache_dir.or(options.cache_dir);
        options.threads = given.embed_threads.map_or(options.threads, Into::into);
        for (name, embedder) in config.embedders.clone() {
            if !embedder.is_hub_model() {
                options.embedders.insert(name, definition(embedder));
            }
        }
        let embedders = engram_embed::Embedders::new(options, allowed);
        Self {
            embedders,
            restricted: (config.embedders.iter())
                .filter_map(|(name, it)| Some((name.clone(), it.allowed_keys.clone()?)))
                .collect(),
            seams,
        }
    }

    fn get(&self, name: &str) -> Result<Arc<Embedder>, EmbedError> {
        self.embedders.embedder(name).map_err(|error| {
            if name.contains('/') {
                return not_allowed(error);
            }
            let known: Vec<&str> = self.embedders.names().collect();
            EmbedError::unknown(name, &known.join(", "))
        })
    }

    fn check_tokenizer(&self, name: &str) -> Result<(), EmbedError> {
        match name.is_empty() {
            true => Ok(()),
            false => self.embedders.check_allowed(name).map_err(not_allowed),
        }
    }

    /// The earlier form of the embedder if it has this identity, and otherwise the current one.
    async fn resolve(
        &self,
        name: &str,
        identity: &str,
    ) -> Result<(Arc<Embedder>, Model), EmbedError> {
        if let Some((embedder, model)) = self.earlier(name).await?
            && model.identity == identity
        {
            return Ok((Arc::new(embedder), model));
        }
        Ok((self.get(name)?, self.model(name).await?))
    }

    async fn earlier(&self, name: &str) -> Result<Option<(Embedder, Model)>, EmbedError> {
        let earlier = self.get(name)?.earlier().await;
        let Some(embedder) = earlier.map_err(|error| count_failure(name, error_of(error)))? else {
            return Ok(None);
        };
        let model = model_of(name, &embedder).await?;
        Ok(Some((embedder, model)))
    }

    async fn resolve_within(
        &self,
        name: &str,
        identity: &str,
        budget: Duration,
    ) -> Result<(Arc<Embedder>, Model), EmbedError> {
        let resolving = self.resolve(name, identity);
        let loaded = self.seams.timeout(budget, resolving).await;
        loaded.unwrap_or_else(|_| {
            let error = EmbedError {
                kind: EmbedErrorKind::Deadline,
                message: format!(
                    "embedder {name:?} was not ready within {budget:.1?}: its model is still \
                     downloading or loading, or its provider is slow; retry, or allow more time"
                ),
            };
            Err(count_failure(name, error))
        })
    }
}

#[async_trait]
impl Embedders for Configured {
    async fn model(&self, name: &str) -> Result<Model, EmbedError> {
        let embedder = self.get(name)?;
        model_of(name, &embedder).await
    }

    async fn earlier_model(&self, name: &str) -> Result<Option<Model>, EmbedError> {
        Ok(self.earlier(name).await?.map(|(_, model)| model))
    }

    async fn embed(
        &self,
        name: &str,
        identity: &str,
        texts: Vec<String>,
        purpose: Purpose,
        budget: Duration,
    ) -> Result<Vec<Embedded>, EmbedError> {
        let _step = telemetry::step(Step::Embed { texts: texts.len() });
        let begun = self.seams.clock.monotonic();
        let elapsed = || self.seams.clock.monotonic().saturating_sub(begun);
        let (embedder, model) = self.resolve_within(name, identity, budget).await?;
        let checked = model.check_identity(name, identity);
        checked.map_err(|error| count_failure(name, error))?;
        let label = match purpose {
            Purpose::Query => "query",
            Purpose::Document => "document",
        };
        let embedding =
            embedder.embed(texts, purpose_of(purpose), budget.saturating_sub(elapsed()));
        let embedded = embedding.await;
        let embedded = embedded.map_err(|error| count_failure(name, error_of(error)))?;
        metrics::counter!("engram_embed_texts_total", "embedder" => name.to_owned(), "purpose" => label)
            .increment(embedded.len() as u64);
        metrics::histogram!("engram_embed_seconds", "embedder" => name.to_owned(), "purpose" => label)
            .record(elapsed());
        let convert = |it: engram_embed::Embedded| Embedded {
            vector: it.vector,
            truncated: it.truncated,
        };
        Ok(embedded.into_iter().map(convert).collect())
    }

    async fn exceeds_limit(
        &self,
        name: &str,
        identity: &str,
        texts: Vec<String>,
    ) -> Result<Vec<bool>, EmbedError> {
        let exceeds = match self.earlier(name).await? {
            Some((embedder, model)) if model.identity == identity => {
                embedder.exceeds_limit(texts).await
            }
            _ => self.get(name)?.exceeds_limit(texts).await,
        };
        exceeds.map_err(|error| count_failure(name, error_of(error)))
    }

    async fn chunk(
        &self,
        name: Option<&str>,
        title: String,
        text: String,
        format: Format,
    ) -> Result<Vec<Chunk>, EmbedError> {
        let format = match format {
            Format::Text => engram_embed::Format::Text,
            Format::Markdown => engram_embed::Format::Markdown,
        };
        let chunks = match name {
            Some(name) => {
                let chunks = self.get(name)?.chunk(title, text, format).await;
                chunks.map_err(|error| count_failure(name, error_of(error)))?
            }
            None => self.embedders.chunk(text, format).await.map_err(error_of)?,
        };
        let convert = |it: engram_embed::Chunk| Chunk {
            text: it.text,
            heading: it.heading,
            line: it.line,
        };
        Ok(chunks.into_iter().map(convert).collect())
    }

    async fn count_tokens(
        &self,
        tokenizer: &str,
        texts: Vec<String>,
    ) -> Result<Vec<usize>, EmbedError> {
        self.check_tokenizer(tokenizer)?;
        let counted = self.embedders.count_tokens_of(tokenizer, texts).await;
        counted.map_err(error_of)
    }

    async fn rerank(&self, query: String, passages: Vec<String>) -> Result<Vec<f32>, EmbedError> {
        let allowed = self.embedders.check_allowed(RERANKER);
        allowed.map_err(not_allowed)?;
        let scores = self.embedders.rerank(query, passages).await;
        scores.map_err(|error| count_failure(RERANKER, error_of(error)))
    }

    fn pause(&self, name: &str, purpose: Purpose) -> Duration {
        let embedder = self.embedders.get(name);
        embedder.map_or(Duration::ZERO, |it| it.pause(purpose_of(purpose)))
    }

    fn has_unclaimed(&self, name: &str, text: &str) -> bool {
        let embedder = self.embedders.get(name);
        embedder.is_some_and(|it| it.has_unclaimed(text))
    }

    fn forbidden_to(&self, key: &str) -> Vec<&str> {
        let forbidden = self.restricted.iter().filter(|(_, it)| !it.allows(key));
        forbidden.map(|(name, _)| name.as_str()).collect()
    }
}

async fn model_of(name: &str, embedder: &Embedder) -> Result<Model, EmbedError> {
    let model = embedder.model().await;
    let model = model.map_err(|error| count_failure(name, error_of(error)))?;
    Ok(Model {
        identity: model.identity,
        dimension: model.dimension,
    })
}

fn purpose_of(purpose: Purpose) -> engram_embed::Purpose {
    match purpose {
        Purpose::Query => engram_embed::Purpose::Query,
        Purpose::Document => engram_embed::Purpose::Document,
    }
}

fn error_of(error: engram_embed::Error) -> EmbedError {
    let kind = match error.kind {
        ErrorKind::Input => EmbedErrorKind::Input,
        ErrorKind::Busy => EmbedErrorKind::Busy,
        ErrorKind::Unavailable => EmbedErrorKind::Unavailable,
        ErrorKind::Deadline => EmbedErrorKind::Deadline,
    };
    let message = error.message;
    EmbedError { kind, message }
}

/// For the errors of looking up a model, where the input is its name and not a text.
fn not_allowed(error: engram_embed::Error) -> EmbedError {
    let mut error = error_of(error);
    if error.kind == EmbedErrorKind::Input {
        error.kind = EmbedErrorKind::Unknown;
    }
    error
}

/// Only for names that this node has or allows, so that requests cannot add series.
fn count_failure(name: &str, error: EmbedError) -> EmbedError {
    let kind = format!("{:?}", error.kind).to_lowercase();
    metrics::counter!("engram_embed_failures_total", "embedder" => name.to_owned(), "kind" => kind)
        .increment(1);
    error
}

fn definition(config: EmbedderConfig) -> Definition {
    let source = if let Some(path) = config.folder {
        let pooling = match config.pooling {
            Some(Pooling::Cls) => engram_embed::Pooling::Cls,
            Some(Pooling::Mean) | None => engram_embed::Pooling::Mean,
        };
        Source::Folder { path, pooling }
    } else {
        let (url, model) = config.url.zip(config.model).unwrap_or_default();
        let mut provider = ProviderOptions::new(url, model);
        provider.revision = config.revision.unwrap_or_default();
        let variable = config.api_key_env.map(Key::Variable);
        provider.key = variable.or(config.api_key_file.map(Key::File));
        provider.dimensions = config.dimensions.map(Into::into);
        provider.tokenizer = config.tokenizer;
        provider.batch_texts = config.batch_texts.unwrap_or(provider.batch_texts);
        if config.max_tokens.is_none() && !provider.model.starts_with(ROOMY_MODELS) {
            provider.chunk_tokens = Some(ESTIMATED_CHUNK_TOKENS);
        }
        Source::Provider(provider)
    };
    let mut definition = Definition::new(source);
    definition.max_tokens = config.max_tokens.unwrap_or(definition.max_tokens);
    definition.query_prefix = config.query_prefix;
    definition.document_prefix = config.document_prefix;
    definition
}

#[cfg(test)]
mod tests {
    use axum::routing::post;
    use axum::{Json, Router};
    use engram_core::storage::RocksOptions;
    use serde_json::{Value, json};

    use super::*;
    use engram_cluster::config::LOCAL_CONFIG_FILE;

    /// The vector of a text is its length, and the `dimensions` of the request.
    async fn provider(Json(request): Json<Value>) -> Json<Value> {
        let text = request["input"][0].as_str().unwrap();
        Json(json!({"data": [{"index": 0, "embedding": [text.len(), request["dimensions"]]}]}))
    }

    #[tokio::test]
    async fn a_provider_of_the_file_embeds_under_its_own_identity_only() {
        let seams = engram_cluster::os::seams(RocksOptions::default());
        let listener = tokio::net::TcpSocket::new_v4().unwrap();
        listener.bind(([127, 0, 0, 1], 0).into()).unwrap();
        let address = listener.local_addr().unwrap();
        let routes = Router::new().route("/v1/embeddings", post(provider));
        let serving = axum::serve(listener.listen(8).unwrap(), routes);
        seams.spawn("provider", async { serving.await.unwrap() });
        let directory = tempfile::tempdir().unwrap();
        let file = format!(
            "[embedders.mock]\nurl = 'http://{address}/v1'\nmodel = 'm'\n\
             dimensions = 2\nquery_prefix = 'q: '"
        );
        std::fs::write(directory.path().join(LOCAL_CONFIG_FILE), file).unwrap();
        let config = EmbeddingConfig::of_directory(directory.path()).unwrap();
        let embedders = Configured::new(&config, seams);

        let identity = embedders.model("mock").await.unwrap().identity;
        let embed = |name, identity| {
            let (texts, budget) = (vec!["four".to_owned()], Duration::from_secs(60));
            embedders.embed(name, identity, texts, Purpose::Query, budget)
        };
        let embedded = embed("mock", &identity).await.unwrap();
        assert_eq!(embedded[0].vector, [7.0, 2.0]);
        let other = embed("mock", "another").await.unwrap_err();
        assert_eq!(other.kind, EmbedErrorKind::Mismatch);
        let unknown = embed("hashed-2", "hashed-2").await.unwrap_err();
        assert_eq!(unknown.kind, EmbedErrorKind::Unknown);
        assert!(unknown.message.contains("builtin, mock"), "{unknown}");
    }

    #[tokio::test]
    async fn a_model_that_is_not_listed_is_unknown() {
        let seams = engram_cluster::os::seams(RocksOptions::default());
        let mut config = EmbeddingConfig::default();
        let listed = EmbedderConfig::default();
        config.embedders.insert("owner/listed".to_owned(), listed);
        let local = Configured::with_any_model(&config, seams.clone());
        assert!(local.get("owner/other").is_ok());
        let embedders = Configured::new(&config, seams);
        assert!(embedders.get("owner/listed:int8").is_ok());
        for error in [
            embedders.model("owner/other").await.err(),
            embedders.count_tokens("a/b", Vec::new()).await.err(),
            embedders.rerank(String::new(), Vec::new()).await.err(),
        ] {
            let error = error.unwrap();
            assert_eq!(error.kind, EmbedErrorKind::Unknown);
            assert!(error.message.contains("allowed_models"), "{error}");
        }
    }
}
