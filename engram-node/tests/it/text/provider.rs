//! An embedding provider on loopback that can be made to fail or to limit the rate.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use axum::http::StatusCode;
use axum::response::{IntoResponse as _, Response};
use axum::{Json, Router, routing::post};
use serde_json::{Value, json};
use tokio::time::Instant;

use crate::text::{Project, counts, list, sections};

const REFUSED_WORD: &str = "unembeddable";

pub struct Provider {
    /// The table that defines the embedder `mock`.
    pub config: String,
    state: Arc<Mutex<State>>,
    runtime: Option<tokio::runtime::Runtime>,
}

#[derive(Default)]
struct State {
    fails: bool,
    limit: Option<Limit>,
    first_refusal: Option<Instant>,
    billed: Vec<String>,
}

/// A rate limit that is reached once.
#[derive(Clone, Copy)]
pub struct Limit {
    /// That are embedded before it.
    pub texts: usize,
    pub lasts: Duration,
    pub retry_after: Option<&'static str>,
}

impl State {
    fn answer(&mut self, request: &Value) -> Response {
        if self.fails {
            let error = json!({"error": {"message": "key revoked"}});
            return (StatusCode::UNAUTHORIZED, Json(error)).into_response();
        }
        let mut texts: Vec<String> =
            serde_json::from_value(request["input"].clone()).expect("texts");
        texts.retain(|text| text != "probe");
        if texts.iter().any(|text| text.contains(REFUSED_WORD)) {
            return StatusCode::BAD_REQUEST.into_response();
        }
        if let Some(limit) = self.limit
            && !texts.is_empty()
            && self.billed.len() + texts.len() > limit.texts
            && self
                .first_refusal
                .get_or_insert_with(Instant::now)
                .elapsed()
                < limit.lasts
        {
            let header = limit.retry_after.map(|it| [("retry-after", it)]);
            return (StatusCode::TOO_MANY_REQUESTS, header, "slow down").into_response();
        }
        self.billed.append(&mut texts);
        Json(embeddings(request)).into_response()
    }
}

impl Provider {
    pub fn listen() -> Self {
        let runtime = tokio::runtime::Runtime::new().expect("a runtime");
        let listener = std::net::TcpListener::bind("127.0.0.1:0").expect("a port");
        listener.set_nonblocking(true).expect("set");
        let address = listener.local_addr().expect("an address");
        let state = Arc::new(Mutex::new(State::default()));
        let shared = Arc::clone(&state);
        let answer = move |Json(request): Json<Value>| {
            std::future::ready(shared.lock().expect("not poisoned").answer(&request))
        };
        let routes = Router::new().route("/v1/embeddings", post(answer));
        runtime.spawn(async move {
            let listener = tokio::net::TcpListener::from_std(listener).expect("a listener");
            axum::serve(listener, routes).await
        });
        Self {
            config: format!("[embedders.mock]\nurl = \"http://{address}/v1\"\nmodel = \"mock\"\n"),
            state,
            runtime: Some(runtime),
        }
    }

    /// Defines the embedder `mock` for the project's database.
    pub(super) fn start(project: &Project) -> Self {
        Self::start_with(project, "")
    }

    pub(super) fn start_with(project: &Project, settings: &str) -> Self {
        let provider = Self::listen();
        project.write("memory/engram.toml", provider.config.clone() + settings);
        provider
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("not poisoned")
    }

    pub fn limit(&self, limit: Option<Limit>) {
        self.state().limit = limit;
    }

    pub fn has_refused(&self) -> bool {
        self.state().first_refusal.is_some()
    }

    /// The texts that it has embedded, without probes. Fails if one was embedded twice.
    #[track_caller]
    pub fn billed(&self) -> Vec<String> {
        let billed = self.state().billed.clone();
        assert_eq!(BTreeSet::from_iter(&billed).len(), billed.len());
        billed
    }
}

impl Drop for Provider {
    /// A plain drop of a runtime panics inside another.
    fn drop(&mut self) {
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}

/// Counts of the bytes of each text, by their low bits.
fn embeddings(request: &Value) -> Value {
    let embedding = |(index, text): (usize, &Value)| {
        let mut vector = [1; 8];
        for byte in text.as_str().expect("a text").bytes() {
            vector[usize::from(byte % 8)] += 1;
        }
        json!({"index": index, "embedding": vector})
    };
    json!({"data": list(&request["input"]).iter().enumerate().map(embedding).collect::<Value>()})
}

#[test]
fn when_the_provider_fails_a_write_stores_and_removes_nothing() {
    let project = Project::new();
    let provider = Provider::start(&project);
    project.write("docs/old.md", "# Old Quay\n\nIt was closed.");
    project.json(&["add", "s", "docs", "--embedder", "mock"]);
    let before = project.list("");

    provider.state().fails = true;
    std::fs::remove_file(project.at("docs/old.md")).unwrap();
    project.write("docs/new.md", "# New Quay\n\nIt was opened.");
    for words in [
        &["add", "s", "docs"][..],
        &["remember", "s", "a note"],
        &["update", "s", "docs/old.md", "--content", "changed"],
        &["search", "s", "quay"],
    ] {
        let message = project.error(words, 3);
        assert!(message.contains("401 Unauthorized"), "{message}");
    }
    assert_eq!(project.list(""), before);

    provider.state().fails = false;
    assert_eq!(counts(&project.json(&["add", "s", "docs"])), [1, 0, 1, 0]);
}

#[test]
fn every_part_of_long_turns_is_embedded_over_several_requests() {
    let project = Project::new();
    let provider = Provider::start(&project);
    let turn = |number| {
        let text = String::from_iter((0..600).map(|it| format!("word {number}-{it}. ")));
        format!("{}\n", json!({"text": format!("{text}End of {number}.")}))
    };
    project.write("chat.jsonl", String::from_iter((0..14).map(turn)));
    // The pause is longer than the time after which a call answers in part.
    provider.limit(Some(Limit {
        texts: 20,
        lasts: Duration::from_secs(11),
        retry_after: Some("11"),
    }));
    let summary = project.json(&["add", "s", "--messages", "chat.jsonl", "--embedder", "mock"]);
    assert_eq!(
        (&summary["added"], &summary["unchanged"]),
        (&json!(14), &json!(0))
    );
    let ends = provider
        .billed()
        .into_iter()
        .filter(|it| it.contains("End of"));
    assert_eq!(ends.count(), 14);
}

#[test]
fn plain_http_needs_no_certificates_and_tls_names_them() {
    let project = Project::new();
    let tls = "[embedders.tls]\nurl = 'https://127.0.0.1:1/v1'\nmodel = 'm'";
    let _provider = Provider::start_with(&project, tls);
    project.write("none/empty.pem", "");
    let create = |embedder| {
        let mut command = std::process::Command::new(env!("CARGO_BIN_EXE_engram"));
        command.args(["space", "create", embedder, "--embedder", embedder]);
        command
            .env_clear()
            .env("ENGRAM_LOCAL", project.at("memory"));
        command.env("SSL_CERT_FILE", project.at("none/empty.pem"));
        command.output().expect("it runs")
    };
    let plain = create("mock");
    assert!(plain.status.success(), "{plain:?}");
    let message = String::from_utf8(create("tls").stderr).expect("UTF-8");
    assert!(message.contains("install the system's CA"), "{message}");
}

#[test]
fn default_chunks_leave_a_margin_for_another_tokenizer() {
    for (settings, words) in [("", 350), ("max_tokens = 512", 512)] {
        let project = Project::new();
        let provider = Provider::start_with(&project, settings);
        project.json_with(&["add", "s", "--embedder", "mock"], &"word ".repeat(600));
        let lengths = provider
            .billed()
            .into_iter()
            .map(|it| it.split_whitespace().count());
        assert_eq!(lengths.max(), Some(words));
    }
}

/// Each request chunks the whole document, and writes its first chunk.
#[test]
fn a_document_of_more_chunks_than_one_write_takes_is_planned_once() {
    let project = Project::new();
    let provider = Provider::start_with(&project, "max_tokens = 16");
    let text: String = (0..4_200)
        .map(|n| format!("entry {n} was checked and filed at the office.\n\n"))
        .collect();
    let added = project.json_with(&["add", "s", "--embedder", "mock", "--no-links"], &text);
    assert_eq!(provider.billed().len(), 4_200);
    assert_eq!(added["chunks_written"], 4_200, "{added}");
}

#[test]
fn a_document_with_a_refused_chunk_stays_as_it_was() {
    let project = Project::new();
    let _provider = Provider::start(&project);
    let add = ["add", "s", "long.md", "--embedder", "mock"];
    project.write("long.md", sections("tides", 3));
    project.json(&add);
    let before = project.list("");
    project.write("long.md", sections("winds", 40) + REFUSED_WORD);
    let message = project.error(&add, 4);
    assert!(message.contains("400 Bad Request"), "{message}");
    assert_eq!(project.list(""), before);
}
