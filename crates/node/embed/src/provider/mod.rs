//! A client of OpenAI's `/v1/embeddings`, which Ollama, llama.cpp and others also serve.

mod batches;
mod key;
mod pace;
mod paid;
mod refusal;
mod reply;

use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use parking_lot::Mutex;
use reqwest::header::CONTENT_TYPE;
use reqwest::redirect::Policy;
use reqwest::{Client, Response, Url};
use serde_json::json;
use tokio::sync::{OnceCell, OwnedSemaphorePermit, Semaphore, oneshot};
use tokio::time::{Instant, sleep, timeout_at};

use self::batches::{Batches, Input};
use self::key::ApiKey;
use self::pace::{Pace, RETRY_PAUSE_MAX};
pub use self::paid::key_of;
use self::paid::{Paid, TextKey, Unclaimed};
use self::refusal::{Refusal, Retry};
use crate::embedder::{Embedded, Purpose};
use crate::error::{Error, ErrorKind};
use crate::options::ProviderOptions;
use crate::pool::Call;

/// Requests to one provider that are in progress.
const DOCUMENT_REQUESTS_MAX: usize = 4;
const QUERY_REQUESTS_MAX: usize = 16;
const RETRIES_MAX: u32 = 2;
/// A longer pause for a rate limit ends the call, so that its caller stores what it has before it waits.
const PAUSE_IN_CALL_MAX: Duration = Duration::from_secs(5);
/// How long after a call's deadline the reply to a request that was sent is still read.
const LATE_REPLY_WAIT: Duration = Duration::from_secs(10);

pub struct Provider {
    /// Of the embedder.
    name: String,
    options: ProviderOptions,
    url: Url,
    client: Client,
    dimension: OnceCell<u32>,
    documents: Lane,
    /// Also for the probe. A short query may pass a limit that holds up documents.
    queries: Lane,
    unclaimed: Unclaimed,
}

/// The requests of one purpose.
struct Lane {
    places: Arc<Semaphore>,
    pace: Mutex<Pace>,
}

/// What the requests of one call share.
#[derive(Clone)]
struct Terms {
    purpose: Purpose,
    key: Option<Arc<ApiKey>>,
    deadline: Instant,
    /// Waiting for a rate limit ends here, so that the limit is reported and not the deadline.
    halfway: Instant,
}

impl Terms {
    fn waits_out(&self, pause: Duration) -> bool {
        pause <= PAUSE_IN_CALL_MAX && Instant::now() + pause < self.halfway
    }
}

impl Lane {
    fn new(places: usize) -> Self {
        Self {
            places: Arc::new(Semaphore::new(places)),
            pace: Mutex::default(),
        }
    }

    /// A place for one request, once the provider's pause is over.
    async fn enter(&self, terms: &Terms) -> Result<Option<OwnedSemaphorePermit>, Refusal> {
        let place = Arc::clone(&self.places).acquire_owned().await.ok();
        loop {
            let left = self.pace.lock().closed_for(Instant::now());
            if left.is_zero() {
                return Ok(place);
            }
            if !terms.waits_out(left) {
                return Err(Refusal::paused(left));
            }
            sleep(left).await;
        }
    }

    /// The requests that a call may have under way, and the texts of each.
    fn room(&self) -> (usize, usize) {
        let pace = self.pace.lock();
        let requests = if pace.is_limited() {
            1
        } else {
            DOCUMENT_REQUESTS_MAX
        };
        (requests, pace.texts_max(Instant::now()))
    }

    /// Prepares the texts of a refused request for another attempt, if a smaller one may pass.
    fn reduce(&self, batch: &mut [Input], refusal: &Refusal) -> bool {
        match batch {
            _ if refusal.kind != ErrorKind::Input => false,
            [alone] => {
                self.pace.lock().restore();
                matches!(refusal.retry, Retry::Shorter) && alone.shorten()
            }
            several => {
                (self.pace.lock()).lower(several.len().div_ceil(2), Instant::now());
                true
            }
        }
    }
}

impl Provider {
    /// Blocks while it reads the system's certificates.
    pub fn new(name: &str, options: ProviderOptions) -> Result<Self, Error> {
        let unusable =
            |cause| Error::unavailable(format!("embedder {name:?} is unusable: {cause}"));
        let mut url = Url::parse(&options.url).map_err(|error| {
            unusable(format!(
                "{error}; check its url in the node's configuration"
            ))
        })?;
        let base = url.path().trim_end_matches('/');
        let path = format!("{}/embeddings", base.trim_end_matches("/embeddings"));
        url.set_path(&path);
        // A redirect would take the texts, and perhaps the key, where the operator did not send them.
        let client = engram_http::client(&url, |builder| builder.redirect(Policy::none()));
        Ok(Self {
            name: name.to_owned(),
            client: client.map_err(unusable)?,
            options,
            url,
            dimension: OnceCell::new(),
            documents: Lane::new(DOCUMENT_REQUESTS_MAX),
            queries: Lane::new(QUERY_REQUESTS_MAX),
            unclaimed: Unclaimed::default(),
        })
    }

    pub fn model(&self) -> &str {
        &self.options.model
    }

    /// How long the provider's rate limit asks a refused caller to wait.
    pub fn pause(&self, purpose: Purpose) -> Duration {
        let purpose = match self.dimension.initialized() {
            true => purpose,
            false => Purpose::Query,
        };
        self.lane(purpose).pace.lock().advice(Instant::now())
    }

    pub fn has_unclaimed(&self, key: &TextKey) -> bool {
        self.unclaimed.has(key)
    }

    /// Asks the provider for one vector, until that has succeeded once.
    pub async fn dimension(&self, deadline: Instant) -> Result<u32, Error> {
        let probe = || async {
            let terms = &self.terms(Purpose::Query, deadline).await?;
            let attempt = |place| async move {
                let body = self
                    .post(request_body(&self.options, ["probe"]), 1, terms)
                    .await?;
                drop(place);
                let vectors = reply::parse(&body, 1, self.options.dimensions);
                vectors.map_err(|cause| Refusal::wrong_reply(&cause))
            };
            let vectors = self.with_retries(terms, attempt).await;
            Ok(vectors.map_err(|it| self.error(&it))?.concat().len() as u32)
        };
        self.dimension.get_or_try_init(probe).await.copied()
    }

    /// One vector per text, in order. Each text comes with whether it was truncated. After a
    /// failure, the vectors that did arrive are kept for the next call.
    pub async fn embed(
        self: &Arc<Self>,
        call: &Call,
        (keys, texts): (Vec<TextKey>, Vec<(String, bool)>),
        purpose: Purpose,
        deadline: Instant,
    ) -> Result<Vec<Embedded>, Error> {
        let dimension = self.dimension(deadline).await?;
        let (terms, lane) = (&self.terms(purpose, deadline).await?, self.lane(purpose));
        let mut paid = self.unclaimed.claim(&keys).await;
        let mut waiting = Batches(Default::default());
        for (place, (key, text)) in keys.into_iter().zip(texts).enumerate() {
            if paid[place].is_none() {
                waiting.0.push_back(Input::new(place, key, text));
            }
        }
        let (mut running, mut failure) = (FuturesUnordered::new(), None);
        loop {
            let (requests_max, texts_max) = lane.room();
            while failure.is_none()
                && running.len() < requests_max
                && let Some(batch) = waiting.take(texts_max.min(self.options.batch_texts))
            {
                running.push(self.send(call, batch, dimension, terms));
            }
            match running.next().await {
                None => break,
                Some((batch, Ok(vectors))) => {
                    for (input, vector) in batch.iter().zip(vectors) {
                        paid[input.place] = Some(vector);
                    }
                }
                Some((mut batch, Err(refusal))) => match lane.reduce(&mut batch, &refusal) {
                    true => waiting.halve(batch),
                    false => failure = failure.or(Some(refusal)),
                },
            }
        }
        match failure {
            Some(refusal) => Err(self.error(&refusal)),
            None => Ok(paid
                .into_iter()
                .flatten()
                .filter_map(Paid::deliver)
                .collect()),
        }
    }

    /// Also gives the batch back.
    async fn send(
        self: &Arc<Self>,
        call: &Call,
        batch: Vec<Input>,
        dimension: u32,
        terms: &Terms,
    ) -> (Vec<Input>, Result<Vec<Paid>, Refusal>) {
        let attempt = |place| {
            let reply = self.start(call.clone(), &batch, dimension, (terms.clone(), place));
            async move { reply.await.unwrap_or_else(|_| Err(Refusal::timeout())) }
        };
        let outcome = self.with_retries(terms, attempt).await;
        (batch, outcome)
    }

    /// Sends one request in a task of its own: the provider bills it even if the caller goes away.
    fn start(
        self: &Arc<Self>,
        call: Call,
        batch: &[Input],
        dimension: u32,
        (terms, place): (Terms, Option<OwnedSemaphorePermit>),
    ) -> oneshot::Receiver<Result<Vec<Paid>, Refusal>> {
        let body = request_body(&self.options, batch.iter().map(|it| it.text.as_str()));
        let texts = Vec::from_iter(batch.iter().map(|it| (it.key, it.truncated)));
        let under_way = self
            .unclaimed
            .expect(batch.iter().map(|it| it.key).collect());
        let (provider, late) = (Arc::clone(self), terms.deadline + LATE_REPLY_WAIT);
        let request = async move {
            let count = texts.len();
            let body = provider.post(body, count, &terms).await?;
            drop(place);
            let parsing = call.run(move |_| Ok(reply::parse(&body, count, Some(dimension))));
            let vectors = parsing.await.map_err(|error| Refusal::unread(&error))?;
            let vectors = vectors.map_err(|cause| Refusal::wrong_reply(&cause))?;
            let paid = texts
                .into_iter()
                .zip(vectors)
                .map(|((key, truncated), vector)| {
                    provider.unclaimed.paid(key, Embedded { vector, truncated })
                });
            Ok::<Vec<Paid>, Refusal>(paid.collect())
        };
        let (sender, reply) = oneshot::channel();
        tokio::spawn(async move {
            if let Ok(outcome) = timeout_at(late, request).await {
                drop(sender.send(outcome));
            }
            drop(under_way);
        });
        reply
    }

    fn lane(&self, purpose: Purpose) -> &Lane {
        match purpose {
            Purpose::Query => &self.queries,
            Purpose::Document => &self.documents,
        }
    }

    async fn terms(&self, purpose: Purpose, deadline: Instant) -> Result<Terms, Error> {
        let mut key = None;
        if let Some(source) = &self.options.key {
            let read = ApiKey::read(source).await.map_err(|cause| {
                Error::unavailable(format!("embedder {:?} has no key: {cause}", self.name))
            })?;
            key = Some(Arc::new(read));
        }
        let now = Instant::now();
        Ok(Terms {
            purpose,
            key,
            deadline,
            halfway: now + deadline.saturating_duration_since(now) / 2,
        })
    }

    /// Repeats an attempt that failed for a passing cause, if the pause fits into the call.
    async fn with_retries<T, F: Future<Output = Result<T, Refusal>>>(
        &self,
        terms: &Terms,
        attempt: impl Fn(Option<OwnedSemaphorePermit>) -> F,
    ) -> Result<T, Refusal> {
        let mut retries = 0;
        loop {
            let place = self.lane(terms.purpose).enter(terms).await?;
            let refusal = match timeout_at(terms.deadline, attempt(place)).await {
                Ok(Ok(reply)) => return Ok(reply),
                Ok(Err(refusal)) => refusal,
                Err(_) => Refusal::timeout(),
            };
            let fits = |pause: &Duration| match refusal.kind {
                ErrorKind::Busy => terms.waits_out(*pause),
                _ => *pause <= RETRY_PAUSE_MAX && Instant::now() + *pause < terms.deadline,
            };
            let pause = refusal.pause(retries).filter(fits);
            let Some(pause) = pause.filter(|_| retries < RETRIES_MAX) else {
                return Err(refusal);
            };
            metrics::counter!("engram_embed_retries_total", "embedder" => self.name.clone())
                .increment(1);
            sleep(pause).await;
            retries += 1;
        }
    }

    /// The body of a successful reply to a request of so many texts.
    async fn post(&self, body: String, texts: usize, terms: &Terms) -> Result<Vec<u8>, Refusal> {
        let (key, pace) = (terms.key.as_deref(), &self.lane(terms.purpose).pace);
        let mut request = self.client.post(self.url.clone());
        if let Some(key) = key {
            request = request.bearer_auth(key.reveal());
        }
        let request = request.header(CONTENT_TYPE, "application/json");
        let response = request.body(body).send().await;
        let mut response = response.map_err(Refusal::connection)?;
        if response.status().is_success() {
            pace.lock().accepted();
            return read_body(&mut response, reply::bytes_max(texts)).await;
        }
        let body = read_body(&mut response, reply::bytes_max(0)).await;
        let mut refusal = Refusal::of(&response, &body.unwrap_or_default(), key);
        if refusal.kind == ErrorKind::Busy {
            let asked = engram_http::retry_after(response.headers());
            refusal.retry = Retry::After(pace.lock().limited(asked, texts, Instant::now()));
        }
        Err(refusal)
    }

    fn error(&self, Refusal { kind, message, .. }: &Refusal) -> Error {
        let (name, origin) = (&self.name, engram_http::origin(&self.url));
        Error::new(*kind, format!("embedder {name:?} at {origin} {message}"))
    }
}

/// Names no `encoding_format`: floats are the default, and Voyage refuses the value `float`.
fn request_body<'a>(options: &ProviderOptions, texts: impl IntoIterator<Item = &'a str>) -> String {
    // OpenAI refuses an empty text.
    let input = texts
        .into_iter()
        .map(|it| if it.is_empty() { " " } else { it });
    let mut body = json!({"model": options.model, "input": input.collect::<Vec<&str>>()});
    if let Some(dimensions) = options.dimensions {
        body["dimensions"] = dimensions.into();
    }
    body.to_string()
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
