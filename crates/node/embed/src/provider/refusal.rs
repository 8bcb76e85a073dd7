//! A failed request: what it means, and whether to try again. The rules are those of OpenAI's own
//! client, except that an exhausted quota and an input that is too large are not sent again.

use std::time::Duration;

use engram_types::backoff::Backoff;
use rand::RngExt as _;
use reqwest::Response;
use serde_json::Value;

use super::key::ApiKey;
use crate::error::{Error, ErrorKind};

const BACKOFF: Backoff = Backoff::doubling(Duration::from_millis(500));
/// Characters of a provider's message that are passed on.
const QUOTED_CHARS: usize = 400;
/// Providers have no common code for an input that is too long, but their messages have one of these.
const WORDS_OF_LENGTH: [&str; 4] = ["too large", "too long", "length", "token"];
const RATE_ADVICE: &str = "that is the provider's rate limit: retry later, or have it raised";

pub struct Refusal {
    pub kind: ErrorKind,
    /// Continues a sentence whose subject is the embedder.
    pub message: String,
    pub retry: Retry,
}

#[derive(Clone, Copy)]
pub enum Retry {
    Never,
    /// Only with less text.
    Shorter,
    Backoff,
    After(Duration),
}

impl Refusal {
    pub fn connection(error: reqwest::Error) -> Self {
        let cause = engram_http::describe(error);
        Self {
            kind: ErrorKind::Unavailable,
            message: format!("cannot be reached: {cause}; check its url and that it is running"),
            retry: Retry::Backoff,
        }
    }

    pub fn timeout() -> Self {
        Self {
            kind: ErrorKind::Deadline,
            message: "did not answer before the deadline; allow more time, or send fewer texts"
                .to_owned(),
            retry: Retry::Never,
        }
    }

    /// For a request that is held back, because an earlier one was refused.
    pub fn paused(left: Duration) -> Self {
        Self {
            kind: ErrorKind::Busy,
            message: format!(
                "answered 429 Too Many Requests, and gets no texts for another {left:.1?}; {RATE_ADVICE}"
            ),
            retry: Retry::Never,
        }
    }

    /// For a successful reply that cannot be used.
    pub(crate) fn wrong_reply(cause: &str) -> Self {
        Self {
            kind: ErrorKind::Unavailable,
            message: format!("sent {cause}; check the embedder's url, model and dimensions"),
            retry: Retry::Never,
        }
    }

    /// For a failure on this side.
    pub fn unread(error: &Error) -> Self {
        Self {
            kind: ErrorKind::Unavailable,
            message: format!("sent a reply that was not read: {error}"),
            retry: Retry::Never,
        }
    }

    pub(crate) fn oversized(bytes_max: usize) -> Self {
        Self {
            kind: ErrorKind::Unavailable,
            message: format!("sent a reply of more than {bytes_max} bytes; check its url"),
            retry: Retry::Never,
        }
    }

    pub fn of(response: &Response, body: &[u8], key: Option<&ApiKey>) -> Self {
        use ErrorKind::{Busy, Input, Unavailable};
        let (status, body) = (response.status(), String::from_utf8_lossy(body));
        let again =
            engram_http::retry_after(response.headers()).map_or(Retry::Backoff, Retry::After);
        let lowercase = body.to_lowercase();
        let is_too_long = WORDS_OF_LENGTH.iter().any(|it| lowercase.contains(it));
        let other_text = if is_too_long {
            Retry::Shorter
        } else {
            Retry::Never
        };
        let (kind, retry, next) = match status.as_u16() {
            300..=399 => (Unavailable, Retry::Never, "set url to the final address"),
            401 | 403 => (Unavailable, Retry::Never, "check the embedder's key"),
            429 if body.contains("insufficient_quota") => {
                (Unavailable, Retry::Never, "check the account's quota")
            }
            code if code == 413 || body.contains("too large") => {
                (Input, Retry::Shorter, "lower max_tokens or batch_texts")
            }
            400 | 422 => (
                Input,
                other_text,
                "check model, max_tokens, batch_texts and the text",
            ),
            429 => (Busy, again, RATE_ADVICE),
            408 | 409 | 500.. => (Unavailable, again, "retry later"),
            _ => (Unavailable, Retry::Never, "check url and model"),
        };
        // OpenAI's message about a wrong key repeats a part of it.
        let quoted = match status.as_u16() {
            401 => String::new(),
            _ => quote(&body, key),
        };
        Self {
            kind,
            message: format!("answered {status}{quoted}; {next}"),
            retry,
        }
    }

    /// How long to wait after so many retries. `None` if another one is pointless.
    pub fn pause(&self, retries: u32) -> Option<Duration> {
        match self.retry {
            Retry::Never | Retry::Shorter => None,
            Retry::After(pause) => Some(pause),
            Retry::Backoff => {
                let jitter = rand::rng().random_range(0.75..=1.0);
                Some(BACKOFF.pause(retries).mul_f64(jitter))
            }
        }
    }
}

/// The provider's message in parentheses: short, on one line, and without the key.
fn quote(body: &str, key: Option<&ApiKey>) -> String {
    let json: Value = serde_json::from_str(body).unwrap_or_default();
    let places = ["/error/message", "/error", "/message", "/detail"];
    let message = places.iter().find_map(|it| json.pointer(it)?.as_str());
    let mut message = message.unwrap_or(body).trim().to_owned();
    if let Some(key) = key {
        message = message.replace(key.reveal(), "[key]");
    }
    let printable = |c: char| if c.is_control() { ' ' } else { c };
    let shown: String = message.chars().take(QUOTED_CHARS).map(printable).collect();
    match shown.is_empty() {
        true => shown,
        false => format!(" ({shown})"),
    }
}
