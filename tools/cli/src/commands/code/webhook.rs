//! The HTTP client for the notices of a hooks file.

use std::time::Duration;

use engram_code::team::{Post, Refusal};
use engram_http::{describe, retry_after};
use futures::future::BoxFuture;
use reqwest::header::CONTENT_TYPE;
use reqwest::redirect::Policy;
use reqwest::{StatusCode, Url};

/// After a 429 that names no pause.
const DEFAULT_PAUSE: Duration = Duration::from_secs(1);

pub(super) struct Webhooks;

impl Post for Webhooks {
    fn post<'a>(&'a self, url: &'a str, json: String) -> BoxFuture<'a, Result<(), String>> {
        Box::pin(async move { self.attempt(url, json).await.map_err(|it| it.message) })
    }

    fn attempt<'a>(&'a self, url: &'a str, json: String) -> BoxFuture<'a, Result<(), Refusal>> {
        Box::pin(async move {
            let url = Url::parse(url).map_err(|error| format!("its URL is invalid: {error}"))?;
            let client = engram_http::client(&url, |builder| builder.redirect(Policy::none()))?;
            let request = client.post(url);
            let request = request.header(CONTENT_TYPE, "application/json").body(json);
            let response = request.send().await.map_err(describe)?;
            let (status, pause) = (response.status(), retry_after(response.headers()));
            if status.is_success() {
                return Ok(());
            }
            let mut refusal = Refusal::from(format!("it answered {status}"));
            // After another error, the webhook may have posted the notice.
            refusal.retry_after = match status {
                StatusCode::TOO_MANY_REQUESTS => pause.or(Some(DEFAULT_PAUSE)),
                StatusCode::SERVICE_UNAVAILABLE => pause,
                _ => None,
            };
            Err(refusal)
        })
    }
}
