//! A loopback server with the part of S3 that backups use, and faults on demand.

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::extract::State;
use axum::http::{HeaderMap, Method, StatusCode, Uri};
use axum::response::{IntoResponse as _, Response};
use bytes::Bytes;
use parking_lot::Mutex;

pub enum Fault {
    Status(StatusCode),
    /// The request is never answered.
    Stall,
}

type Faults = Box<dyn FnMut(&Method, &str) -> Option<Fault> + Send>;

#[derive(Default)]
pub struct Contents {
    pub objects: BTreeMap<String, Bytes>,
    /// Requests that are signed for another region are redirected.
    pub region: Option<&'static str>,
    pub stalled: usize,
    faults: Option<Faults>,
}

#[derive(Clone)]
pub struct Store {
    pub address: String,
    pub contents: Arc<Mutex<Contents>>,
}

impl Store {
    /// Serves the bucket `b`.
    pub async fn start() -> Self {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let store = Self {
            address: listener.local_addr().unwrap().to_string(),
            contents: Arc::default(),
        };
        let router = axum::Router::new()
            .fallback(serve)
            .with_state(store.clone());
        tokio::spawn(axum::serve(listener, router).into_future());
        store
    }

    /// `faults` sees the method and key of each request from now on.
    pub fn fail(&self, faults: impl FnMut(&Method, &str) -> Option<Fault> + Send + 'static) {
        self.contents.lock().faults = Some(Box::new(faults));
    }

    pub fn recover(&self) {
        self.contents.lock().faults = None;
    }

    pub fn locks(&self) -> usize {
        let contents = self.contents.lock();
        contents
            .objects
            .keys()
            .filter(|key| key.contains("locks/"))
            .count()
    }
}

async fn serve(
    State(store): State<Store>,
    method: Method,
    uri: Uri,
    headers: HeaderMap,
    body: Bytes,
) -> Response {
    let response = store.contents.lock().answer(&method, &uri, &headers, body);
    match response {
        Some(response) => response,
        None => std::future::pending().await,
    }
}

impl Contents {
    fn answer(
        &mut self,
        method: &Method,
        uri: &Uri,
        headers: &HeaderMap,
        body: Bytes,
    ) -> Option<Response> {
        let key = uri.path().strip_prefix("/b/").unwrap_or_default();
        match self.faults.as_mut().and_then(|faults| faults(method, key)) {
            Some(Fault::Status(status)) => return Some(status.into_response()),
            Some(Fault::Stall) => {
                self.stalled += 1;
                return None;
            }
            None => {}
        }
        let signature = headers["authorization"].to_str().unwrap();
        if let Some(region) = self.region.filter(|region| !signature.contains(*region)) {
            let redirect = (
                StatusCode::MOVED_PERMANENTLY,
                [("x-amz-bucket-region", region)],
            );
            return Some(redirect.into_response());
        }
        let metadata = [
            ("etag", "\"1\""),
            ("last-modified", "Thu, 01 Jan 2026 00:00:00 GMT"),
        ];
        Some(match (method.as_str(), self.objects.get(key).cloned()) {
            ("GET", _) if key.is_empty() => {
                self.list(uri.query().unwrap_or_default()).into_response()
            }
            ("GET" | "HEAD", Some(object)) => (metadata, object).into_response(),
            ("PUT", Some(_)) if headers.contains_key("if-none-match") => {
                StatusCode::PRECONDITION_FAILED.into_response()
            }
            ("PUT", _) => {
                self.objects.insert(key.to_owned(), body);
                (metadata, "").into_response()
            }
            ("DELETE", _) => {
                self.objects.remove(key);
                StatusCode::NO_CONTENT.into_response()
            }
            _ => StatusCode::NOT_FOUND.into_response(),
        })
    }

    fn list(&self, query: &str) -> String {
        let prefix = query
            .split('&')
            .find_map(|pair| pair.strip_prefix("prefix="));
        let prefix = prefix.unwrap_or_default().replace("%2F", "/");
        let objects = self
            .objects
            .iter()
            .filter(|(key, _)| key.starts_with(&prefix));
        let entries: Vec<String> = objects
            .map(|(key, object)| {
                format!(
                    "<Contents><Key>{key}</Key><Size>{}</Size>\
                     <LastModified>2026-01-01T00:00:00Z</LastModified></Contents>",
                    object.len()
                )
            })
            .collect();
        format!("<ListBucketResult>{}</ListBucketResult>", entries.concat())
    }
}
