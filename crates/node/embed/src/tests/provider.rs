use std::time::{Duration, SystemTime};

use axum::Json;
use axum::http::StatusCode;
use axum::response::{IntoResponse as _, Response};
use serde_json::{Value, json};

use super::mock::{Mock, Request};
use super::{embed, without_hub};
use crate::ErrorKind::{Busy, Deadline, Input, Unavailable};
use crate::{
    Definition, Embedded, Embedders, Error, Key, Options, ProviderOptions, Purpose, Source,
};

const KEY: &str = "dummy-key-123";

/// The vector of a text is its length and 1. The items are in reverse order.
pub fn vectors(request: &Request) -> Response {
    let inputs = request.body["input"].as_array().unwrap().iter().enumerate();
    let item = |(index, text): (usize, &Value)| json!({"index": index, "embedding": [text.as_str().unwrap().len(), 1]});
    Json(json!({"data": inputs.rev().map(item).collect::<Vec<_>>()})).into_response()
}

pub fn refusal(status: u16, header: (&'static str, &str), body: &str) -> Response {
    let status = StatusCode::from_u16(status).unwrap();
    (status, [header], body.to_owned()).into_response()
}

pub fn configure(mock: &Mock, change: impl Fn(&mut Definition, &mut ProviderOptions)) -> Embedders {
    let mut provider = ProviderOptions::new(format!("{}/v1/", mock.url), "small".to_owned());
    let mut definition = Definition::new(Source::Provider(provider.clone()));
    change(&mut definition, &mut provider);
    definition.source = Source::Provider(provider);
    let mut options = Options::from_environment();
    options.embedders.insert("mock".to_owned(), definition);
    without_hub(options)
}

/// Embeds two texts. After the probe, the provider gives `answer` so many times and then works.
/// Also returns the number of requests after the probe.
async fn outcome(
    times: usize,
    answer: impl Fn() -> Response + Send + Sync + 'static,
) -> (Result<Vec<Embedded>, Error>, usize) {
    let mock = Mock::start(move |number, request| match (1..=times).contains(&number) {
        true => Some(answer()),
        false => Some(vectors(request)),
    });
    let (mock, file) = (mock.await, tempfile::NamedTempFile::new().unwrap());
    std::fs::write(&file, format!("\u{feff}{KEY}\r\n")).unwrap();
    let embedders = configure(&mock, |_, it| it.key = Some(Key::File(file.path().into())));
    let outcome = embed(embedders.get("mock").unwrap(), &["a", "bb"]).await;
    for request in mock.requests() {
        assert_eq!(request.headers["authorization"], format!("Bearer {KEY}"));
    }
    assert!(!format!("{outcome:?}").contains("dummy"), "{outcome:?}");
    (outcome, mock.requests().len() - 1)
}

#[tokio::test]
async fn texts_go_in_batches_and_vectors_are_placed_by_index() {
    let mock = Mock::start(|_, request| Some(vectors(request))).await;
    let embedders = configure(&mock, |_, provider| provider.batch_texts = 2);
    let texts = ["aaaaa", "aa", "", "aaaa", "aaa"];
    let embedded = embed(embedders.get("mock").unwrap(), &texts).await.unwrap();
    let lengths: Vec<f32> = embedded.iter().map(|it| it.vector[0]).collect();
    assert_eq!(lengths, [5.0, 2.0, 1.0, 4.0, 3.0]);
    let requests = mock.requests();
    assert_eq!(requests.len(), 1 + 3);
    let probe = json!({"model": "small", "input": ["probe"]});
    assert_eq!(requests[0].body, probe);
    assert_eq!(requests[0].path, "/v1/embeddings");
    assert!(!requests[0].headers.contains_key("authorization"));
}

#[tokio::test]
async fn a_request_is_bounded_in_bytes() {
    let mock = Mock::start(|_, request| Some(vectors(request))).await;
    let embedders = configure(&mock, |definition, _| definition.max_tokens = 131_072);
    let text = "tide ".repeat(20_000);
    let embedded = embed(embedders.get("mock").unwrap(), &[text.as_str(); 3]).await;
    assert_eq!(embedded.unwrap().len(), 3);
    assert_eq!(mock.requests().len(), 1 + 2);
}

#[tokio::test]
async fn prefixes_count_towards_the_limit() {
    let mock = Mock::start(|_, request| Some(vectors(request))).await;
    let embedders = configure(&mock, |definition, _| {
        definition.max_tokens = 4;
        definition.query_prefix = "query ".into();
        definition.document_prefix = "text ".into();
    });
    let embedder = embedders.get("mock").unwrap();
    let texts = ["one two three", "one two three four"];
    let embedded = embed(embedder, &texts).await.unwrap();
    assert!(!embedded[0].truncated && embedded[1].truncated);
    let exceeds = embedder.exceeds_limit(texts.map(String::from).to_vec());
    assert_eq!(exceeds.await.unwrap(), [false, true]);
    let query = embedder.embed(vec!["who".into()], Purpose::Query, Duration::MAX);
    query.await.unwrap();
    let (requests, cut) = (mock.requests(), "text one two three");
    assert_eq!(requests[1].body["input"], json!([cut, cut]));
    assert_eq!(requests[2].body["input"], json!(["query who"]));
}

#[tokio::test]
async fn the_identity_follows_what_decides_the_vectors() {
    let identity = async |change: fn(&mut Definition, &mut ProviderOptions)| {
        let mock = Mock::start(|_, request| Some(vectors(request))).await;
        let embedders = configure(&mock, change);
        let model = embedders.get("mock").unwrap().model().await;
        model.unwrap().identity
    };
    let plain = identity(|_, _| {}).await;
    assert_eq!(plain, "small/2@775fb9e19be6e8f3");
    assert_eq!(plain, identity(|_, it| it.batch_texts = 1).await);
    assert_eq!(plain, identity(|_, it| it.chunk_tokens = Some(350)).await);
    assert_ne!(plain, identity(|_, it| it.model = "large".into()).await);
    assert_ne!(plain, identity(|_, it| it.revision = "2".into()).await);
    assert_ne!(plain, identity(|it, _| it.max_tokens = 64).await);
    assert_ne!(plain, identity(|it, _| it.query_prefix = "q".into()).await);
}

#[tokio::test]
async fn passing_failures_are_retried_twice() {
    for status in [408, 409, 429, 500, 503] {
        let answer = move || refusal(status, ("retry-after-ms", "1"), r#"{"error": "overload"}"#);
        let (embedded, requests) = outcome(2, answer).await;
        assert_eq!((embedded.unwrap().len(), requests), (2, 3));
        let (failed, requests) = outcome(3, answer).await;
        let error = failed.unwrap_err();
        let kind = if status == 429 { Busy } else { Unavailable };
        assert_eq!((error.kind, requests), (kind, 3));
        assert!(error.message.contains("(overload)"), "{error}");
    }
    let (embedded, requests) = outcome(1, || StatusCode::BAD_GATEWAY.into_response()).await;
    assert_eq!((embedded.unwrap().len(), requests), (2, 2));
}

#[tokio::test]
async fn a_long_retry_after_ends_the_call() {
    let date = httpdate::fmt_http_date(SystemTime::now() + Duration::from_secs(3_600));
    for (pause, expected) in [("0".to_owned(), 2), ("121".to_owned(), 1), (date, 1)] {
        let (outcome, requests) =
            outcome(1, move || refusal(429, ("retry-after", &pause), "")).await;
        assert_eq!((outcome.is_ok(), requests), (expected == 2, expected));
    }
}

#[tokio::test]
async fn final_failures_are_not_retried_and_never_show_the_key() {
    let quota = r#"{"error": {"message": "No credit", "type": "insufficient_quota"}}"#;
    let cases = [
        (429, quota, Unavailable, "No credit"),
        (401, "wrong key dummy***123", Unavailable, "embedder's key"),
        (404, "no such model", Unavailable, "no such model"),
        (307, "", Unavailable, "final address"),
    ];
    for (status, body, kind, cause) in cases {
        let answer = move || refusal(status, ("location", "/elsewhere"), body);
        let (failed, requests) = outcome(1, answer).await;
        let error = failed.unwrap_err();
        assert_eq!((error.kind, requests), (kind, 1), "{error}");
        assert!(error.message.contains(cause), "{error}");
    }
}

#[tokio::test]
async fn a_text_that_is_refused_alone_fails_the_call() {
    let cases = [
        (500, "input is too large", "lower max_tokens"),
        (400, "bad text\nfrom dummy-key-123", "text from [key]"),
        (422, "", "batch_texts"),
    ];
    for (status, body, cause) in cases {
        let answer = move || refusal(status, ("location", "/elsewhere"), body);
        let error = outcome(usize::MAX, answer).await.0.unwrap_err();
        assert_eq!(error.kind, Input, "{error}");
        assert!(error.message.contains(cause), "{error}");
    }
}

#[tokio::test]
async fn wrong_replies_are_refused() {
    let second = |item: &str| format!(r#"{{"data": [{{"index": 0, "embedding": [1, 1]}}{item}]}}"#);
    let vector = |values: &str| second(&format!(r#", {{"index": 1, "embedding": {values}}}"#));
    let cases = [
        (second(""), "1 vectors for 2 texts"),
        (second(r#", {"index": 0, "embedding": [1, 1]}"#), "indexes"),
        (vector("[1, 1, 1]"), "3 dimensions instead of 2"),
        (vector("[1e39, 1]"), "not a list of embeddings"),
        (vector("[0, 0]"), "zero"),
        (vector("[NaN, 1]"), "not a list of embeddings"),
        (vector("[null, 1]"), "not a list of embeddings"),
        (vector("\"dummy-key-123\""), "not a list of embeddings"),
        (" ".repeat(1 << 20), "more than"),
    ];
    for (body, cause) in cases {
        let (failed, requests) = outcome(1, move || body.clone().into_response()).await;
        let error = failed.unwrap_err();
        assert_eq!((error.kind, requests), (Unavailable, 1));
        assert!(error.message.contains(cause), "{error}");
    }
}

#[tokio::test]
async fn a_provider_that_ignores_dimensions_is_refused() {
    let mock = Mock::start(|_, request| Some(vectors(request))).await;
    let embedders = configure(&mock, |_, provider| provider.dimensions = Some(8));
    let error = embedders.get("mock").unwrap().model().await.unwrap_err();
    assert!(error.message.contains("instead of 8"), "{error}");
    assert_eq!(mock.requests()[0].body["dimensions"], 8);
}

#[tokio::test]
async fn a_missing_key_sends_nothing() {
    let mock = Mock::start(|_, request| Some(vectors(request))).await;
    let key = Key::Variable("ENGRAM_TEST_UNSET_KEY".into());
    let embedders = configure(&mock, |_, provider| provider.key = Some(key.clone()));
    let error = embedders.get("mock").unwrap().model().await.unwrap_err();
    assert!(error.message.contains("api_key_env"), "{error}");
    assert!(mock.requests().is_empty());
}

#[tokio::test]
async fn a_silent_provider_ends_at_the_deadline() {
    let mock = Mock::start(|_, _| None).await;
    let embedders = configure(&mock, |_, _| {});
    let (embedder, budget) = (embedders.get("mock").unwrap(), Duration::from_millis(200));
    let failed = embedder.embed(vec!["a".into()], Purpose::Query, budget);
    assert_eq!(failed.await.unwrap_err().kind, Deadline);
}
