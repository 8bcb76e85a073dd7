//! A client of OpenAI's `/v1/embeddings`, which Ollama, llama.cpp and others also serve.

mod key;
mod refusal;
mod reply;

use std::time::Duration;

use futures::{StreamExt as _, TryStreamExt as _, stream};
use reqwest::header::CONTENT_TYPE;
use reqwest::redirect::Policy;
use reqwest::{Client, Response, Url};
use serde_json::json;
use tokio::sync::{OnceCell, Semaphore};
use tokio::time::Instant;

use self::key::ApiKey;
use self::refusal::Refusal;
use crate::embedder::Purpose;
use crate::error::{Error, ErrorKind};
use crate::http;
use crate::options::ProviderOptions;
use crate::pool::Call;

/// Text in one request. A token has at least a byte, and OpenAI takes 300,000 tokens.
const REQUEST_BYTES_MAX: usize = 256 << 10;
/// Requests to one provider that are in progress.
const DOCUMENT_REQUESTS_MAX: usize = 4;
const QUERY_REQUESTS_MAX: usize = 16;
const RETRIES_MAX: u32 = 2;
/// A provider that asks for a longer pause is not tried again.
const RETRY_PAUSE_MAX: Duration = Duration::from_secs(120);

pub struct Provider {
    /// Of the embedder.
    name: String,
    options: ProviderOptions,
    url: Url,
    client: Client,
    dimension: OnceCell<u32>,
    documents: Semaphore,
    queries: Semaphore,
}

impl Provider {
    /// Blocks while it reads the system's certificates.
    pub fn new(name: &str, options: ProviderOptions) -> Result<Self, Error> {
        let unusable = |cause: String| {
            Error::unavailable(format!(
                "embedder {name:?} is unusable: {cause}; check its url in the node's configuration"
            ))
        };
        let mut url = Url::parse(&options.url).map_err(|error| unusable(error.to_string()))?;
        let base = url.path().trim_end_matches('/');
        let path = format!("{}/embeddings", base.trim_end_matches("/embeddings"));
        url.set_path(&path);
        // A redirect would take the texts, and perhaps the key, where the operator did not send them.
        let client = http::client_for(&url).redirect(Policy::none()).build();
        Ok(Self {
            name: name.to_owned(),
            client: client.map_err(|error| unusable(http::describe(error)))?,
            options,
            url,
            dimension: OnceCell::new(),
            documents: Semaphore::new(DOCUMENT_REQUESTS_MAX),
            queries: Semaphore::new(QUERY_REQUESTS_MAX),
        })
    }

    pub fn model(&self) -> &str {
        &self.options.model
    }

    /// Asks the provider for one vector, until that has succeeded once.
    pub async fn dimension(&self, deadline: Instant) -> Result<u32, Error> {
        let probe = || async {
            let key = self.key().await?;
            let texts = ["probe".to_owned()];
            let body = self.post(&texts, key.as_ref(), deadline).await?;
            let vectors = reply::parse(&body, 1, self.options.dimensions);
            let vectors = vectors.map_err(|cause| self.wrong_reply(&cause))?;
            Ok(vectors.concat().len() as u32)
        };
        self.dimension.get_or_try_init(probe).await.copied()
    }

    /// One vector per text, in order.
    pub async fn embed(
        &self,
        call: &Call,
        texts: &[String],
        purpose: Purpose,
        deadline: Instant,
    ) -> Result<Vec<Vec<f32>>, Error> {
        let dimension = self.dimension(deadline).await?;
        let key = self.key().await?;
        let places = match purpose {
            Purpose::Query => &self.queries,
            Purpose::Document => &self.documents,
        };
        let mut requests = Vec::new();
        for batch in batches(texts, self.options.batch_texts) {
            let (key, count) = (key.as_ref(), batch.len());
            requests.push(async move {
                let place = places.acquire().await;
                let body = self.post(batch, key, deadline).await?;
                drop(place);
                let parsing = call.run(move |_| Ok(reply::parse(&body, count, Some(dimension))));
                parsing.await?.map_err(|cause| self.wrong_reply(&cause))
            });
        }
        let replies = stream::iter(requests).buffered(DOCUMENT_REQUESTS_MAX);
        replies.try_concat().await
    }

    async fn key(&self) -> Result<Option<ApiKey>, Error> {
        let Some(source) = &self.options.key else {
            return Ok(None);
        };
        let key = ApiKey::read(source).await.map_err(|cause| {
            Error::unavailable(format!("embedder {:?} has no key: {cause}", self.name))
        })?;
        Ok(Some(key))
    }

    /// The body of a successful reply, after retries if they fit before the deadline.
    async fn post(
        &self,
        texts: &[String],
        key: Option<&ApiKey>,
        deadline: Instant,
    ) -> Result<Vec<u8>, Error> {
        let mut retries = 0;
        loop {
            let attempt = tokio::time::timeout_at(deadline, self.post_once(texts, key));
            let refusal = match attempt.await {
                Ok(Ok(body)) => return Ok(body),
                Ok(Err(refusal)) => refusal,
                Err(_) => Refusal::timeout(),
            };
            let pause = refusal.pause(retries).filter(|pause| {
                let is_soon = *pause <= RETRY_PAUSE_MAX && Instant::now() + *pause < deadline;
                retries < RETRIES_MAX && is_soon
            });
            let Some(pause) = pause else {
                return Err(self.error(refusal.kind, &refusal.message));
            };
            metrics::counter!("engram_embed_retries_total", "embedder" => self.name.clone())
                .increment(1);
            tokio::time::sleep(pause).await;
            retries += 1;
        }
    }

    async fn post_once(&self, texts: &[String], key: Option<&ApiKey>) -> Result<Vec<u8>, Refusal> {
        let mut request = self.client.post(self.url.clone());
        if let Some(key) = key {
            request = request.bearer_auth(key.reveal());
        }
        let request = request.header(CONTENT_TYPE, "application/json");
        let response = request.body(self.request_body(texts)).send().await;
        let mut response = response.map_err(Refusal::connection)?;
        if !response.status().is_success() {
            let body = read_body(&mut response, reply::bytes_max(0)).await;
            return Err(Refusal::of(&response, &body.unwrap_or_default(), key));
        }
        read_body(&mut response, reply::bytes_max(texts.len())).await
    }

    fn request_body(&self, texts: &[String]) -> String {
        // OpenAI refuses an empty text.
        let input = texts.iter().map(|it| if it.is_empty() { " " } else { it });
        let mut body = json!({
            "model": self.options.model,
            "input": input.collect::<Vec<&str>>(),
            "encoding_format": "float",
        });
        if let Some(dimensions) = self.options.dimensions {
            body["dimensions"] = dimensions.into();
        }
        body.to_string()
    }

    fn wrong_reply(&self, cause: &str) -> Error {
        let message = format!("sent {cause}; check the embedder's url, model and dimensions");
        self.error(ErrorKind::Unavailable, &message)
    }

    fn error(&self, kind: ErrorKind, message: &str) -> Error {
        let (name, origin) = (&self.name, http::origin(&self.url));
        Error::new(kind, format!("embedder {name:?} at {origin} {message}"))
    }
}

async fn read_body(response: &mut Response, bytes_max: usize) -> Result<Vec<u8>, Refusal> {
    let mut body = Vec::new();
    while let Some(piece) = response.chunk().await.map_err(Refusal::connection)? {
        if body.len() + piece.len() > bytes_max {
            return Err(Refusal::oversized(bytes_max));
        }
        body.extend_from_slice(&piece);
    }
    Ok(body)
}

fn batches(mut texts: &[String], texts_max: usize) -> Vec<&[String]> {
    let mut batches = Vec::new();
    while !texts.is_empty() {
        let mut bytes = 0;
        let fitting = texts.iter().take(texts_max).take_while(|text| {
            bytes += text.len();
            bytes <= REQUEST_BYTES_MAX
        });
        let batch;
        (batch, texts) = texts.split_at(fitting.count().max(1));
        batches.push(batch);
    }
    batches
}
