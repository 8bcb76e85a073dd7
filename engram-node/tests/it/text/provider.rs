//! An embedding provider on loopback that can be made to fail.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use axum::http::StatusCode;
use axum::{Json, Router, routing::post};
use serde_json::{Value, json};

use crate::text::{Project, counts, list};

pub struct Provider {
    fails: Arc<AtomicBool>,
    _runtime: tokio::runtime::Runtime,
}

impl Provider {
    /// Defines the embedder `mock` for the project's database.
    pub fn start(project: &Project) -> Self {
        let runtime = tokio::runtime::Runtime::new().expect("a runtime");
        let listener = runtime.block_on(tokio::net::TcpListener::bind("127.0.0.1:0"));
        let listener = listener.expect("a port");
        let address = listener.local_addr().expect("an address");
        let config = format!("[embedders.mock]\nurl = \"http://{address}/v1\"\nmodel = \"mock\"\n");
        project.write("memory/engram.toml", config);
        let fails = Arc::new(AtomicBool::new(false));
        let failing = Arc::clone(&fails);
        let answer = move |Json(request): Json<Value>| {
            std::future::ready(match failing.load(Ordering::SeqCst) {
                true => (
                    StatusCode::UNAUTHORIZED,
                    Json(json!({"error": {"message": "key revoked"}})),
                ),
                false => (StatusCode::OK, Json(embeddings(&request))),
            })
        };
        let routes = Router::new().route("/v1/embeddings", post(answer));
        runtime.spawn(axum::serve(listener, routes).into_future());
        Self {
            fails,
            _runtime: runtime,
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

    provider.fails.store(true, Ordering::SeqCst);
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

    provider.fails.store(false, Ordering::SeqCst);
    assert_eq!(counts(&project.json(&["add", "s", "docs"])), [1, 0, 1, 0]);
}
