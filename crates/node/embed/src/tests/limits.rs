//! Providers that limit the rate, the texts of a request, or the length of a text.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::Notify;

use super::embed;
use super::mock::{Mock, Request};
use super::provider::{configure, refusal, vectors};
use crate::{ErrorKind, Format, Purpose};

const PLAIN: (&str, &str) = ("content-type", "text/plain");

fn texts_of(request: &Request) -> Vec<String> {
    serde_json::from_value(request.body["input"].clone()).unwrap()
}

#[tokio::test]
async fn a_failed_call_leaves_its_vectors_to_the_next() {
    let (is_limited, billed) = (
        Arc::new(AtomicBool::new(true)),
        Arc::new(Mutex::new(Vec::new())),
    );
    let (limits, bill) = (Arc::clone(&is_limited), Arc::clone(&billed));
    let mock = Mock::start(move |_, request| {
        if limits.load(Ordering::SeqCst) && texts_of(request) == ["bb"] {
            return Some(refusal(429, ("retry-after", "3600"), ""));
        }
        bill.lock().extend(texts_of(request));
        Some(vectors(request))
    });
    let embedders = configure(&mock.await, |_, it| it.batch_texts = 1);
    let (embedder, texts) = (embedders.get("mock").unwrap(), ["a", "bb", "ccc"]);
    let error = embed(embedder, &texts).await.unwrap_err();
    assert!(error.message.contains("rate limit"), "{error}");
    assert_eq!(
        texts.map(|it| embedder.has_unclaimed(it)),
        [true, false, true]
    );

    is_limited.store(false, Ordering::SeqCst);
    let embedded = embed(embedder, &texts).await.unwrap();
    assert_eq!(
        Vec::from_iter(embedded.iter().map(|it| it.vector[0])),
        [1.0, 2.0, 3.0]
    );
    assert_eq!(texts.map(|it| embedder.has_unclaimed(it)), [false; 3]);
    billed.lock().sort();
    assert_eq!(*billed.lock(), ["a", "bb", "ccc", "probe"]);
}

#[tokio::test]
async fn a_request_whose_call_was_cancelled_is_not_sent_again() {
    let arrived = Arc::new(Notify::new());
    let arrival = Arc::clone(&arrived);
    let mock = Mock::start(move |number, request| {
        if number == 1 {
            arrival.notify_one();
        }
        Some(vectors(request))
    });
    let mock = mock.await;
    let embedders = configure(&mock, |_, _| {});
    let embedder = embedders.get("mock").unwrap();
    tokio::select! {
        biased;
        () = arrived.notified() => {}
        _ = embed(embedder, &["a"]) => panic!("the reply overtook its request"),
    }
    assert_eq!(embed(embedder, &["a"]).await.unwrap().len(), 1);
    assert_eq!(mock.requests().len(), 1 + 1);
}

#[tokio::test]
async fn a_pause_holds_back_the_documents_of_later_calls() {
    let mock = Mock::start(|number, request| match number {
        1 => Some(refusal(429, ("retry-after", "100"), "")),
        _ => Some(vectors(request)),
    });
    let mock = mock.await;
    let embedders = configure(&mock, |_, _| {});
    let embedder = embedders.get("mock").unwrap();
    for text in ["a", "b"] {
        let error = embed(embedder, &[text]).await.unwrap_err();
        assert_eq!(error.kind, ErrorKind::Busy);
        assert!(error.message.contains("rate limit"), "{error}");
    }
    assert_eq!(mock.requests().len(), 1 + 1);
    assert!(!embedder.pause(Purpose::Document).is_zero());
    let query = embedder.embed(vec!["who".into()], Purpose::Query, Duration::MAX);
    assert_eq!(query.await.unwrap().len(), 1);
}

#[tokio::test]
async fn a_refused_batch_is_halved_and_the_size_is_remembered() {
    for (status, body) in [
        (422, "batch size 64 > maximum allowed batch size 10"),
        (
            400,
            "batch size is invalid, it should not be larger than 10",
        ),
        (413, ""),
        (429, "Request too large for small on tokens per min"),
    ] {
        let mock = Mock::start(move |_, request| match texts_of(request).len() > 10 {
            true => Some(refusal(status, PLAIN, body)),
            false => Some(vectors(request)),
        });
        let mock = mock.await;
        let embedders = configure(&mock, |_, _| {});
        let texts = Vec::from_iter((1..=64).map(|length| "a".repeat(length)));
        let texts = Vec::from_iter(texts.iter().map(String::as_str));
        let embedded = embed(embedders.get("mock").unwrap(), &texts).await.unwrap();
        let lengths = embedded.iter().map(|it| it.vector[0] as usize);
        assert!(lengths.eq(1..=64) && embedded.iter().all(|it| !it.truncated));
        let before = mock.requests().len();
        embed(embedders.get("mock").unwrap(), &texts).await.unwrap();
        assert_eq!(mock.requests().len() - before, 64 / 8);
    }
}

#[tokio::test]
async fn only_the_text_that_is_too_long_is_shortened() {
    let mock = Mock::start(
        |_, request| match texts_of(request).iter().any(|it| it.len() > 200) {
            true => Some(refusal(
                400,
                PLAIN,
                "the input length exceeds the context length",
            )),
            false => Some(vectors(request)),
        },
    );
    let mock = mock.await;
    let embedders = configure(&mock, |_, _| {});
    let (embedder, long) = (embedders.get("mock").unwrap(), "é".repeat(160));
    let embedded = embed(embedder, &["a", "bb", &long, "ccc"]).await.unwrap();
    let found = Vec::from_iter(embedded.iter().map(|it| (it.vector[0], it.truncated)));
    assert_eq!(
        found,
        [(1.0, false), (2.0, false), (180.0, true), (3.0, false)]
    );
    let before = mock.requests().len();
    embed(embedder, &["a", "b", "c", "d"]).await.unwrap();
    assert_eq!(mock.requests().len() - before, 1);
}

#[tokio::test]
async fn chunks_keep_a_margin_below_the_limit() {
    let mock = Mock::start(|_, request| Some(vectors(request))).await;
    let embedders = configure(&mock, |_, it| it.chunk_tokens = Some(350));
    let embedder = embedders.get("mock").unwrap();
    let chunks = embedder.chunk(String::new(), "word ".repeat(500), Format::Text);
    let words = |it: &crate::Chunk| it.text.split_whitespace().count();
    assert_eq!(
        Vec::from_iter(chunks.await.unwrap().iter().map(words)),
        [350, 150]
    );
}
