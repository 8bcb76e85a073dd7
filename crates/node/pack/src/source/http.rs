//! A pack on a web server or in a bucket, read with one request for each range.

use std::io;
use std::ops::Range;
use std::sync::OnceLock;
use std::time::Duration;

use engram_core::backoff::Backoff;
use futures::future::BoxFuture;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use parking_lot::Mutex;
use reqwest::header::{ACCEPT_ENCODING, CONTENT_ENCODING, CONTENT_RANGE, RANGE};
use reqwest::{Client, Response, StatusCode, Url};

use super::Source;

const REQUESTS_AT_ONCE: usize = 16;
/// How long the server of a pack may send nothing.
const PACK_SILENCE_MAX: Duration = Duration::from_secs(30);
/// Attempts of a request for a part of a pack that fails in transit, or that a busy server refuses.
const PACK_ATTEMPTS_MAX: u32 = 4;
/// Applies if the server names no pause.
const BACKOFF: Backoff = Backoff::growing(Duration::from_millis(100), 4.0);
/// A request is not repeated if its server asks for a longer pause.
const PACK_PAUSE_MAX: Duration = Duration::from_secs(5);
const GAP_BYTES: u64 = 16 << 10;

/// Needs a tokio runtime.
pub struct HttpSource {
    client: Client,
    url: Url,
    /// Where the last redirect led. Requests go there until one fails, as when a signed URL expires.
    target: Mutex<Option<Url>>,
    size: OnceLock<u64>,
}

impl HttpSource {
    pub fn new(url: &str) -> io::Result<Self> {
        let url = Url::parse(url).map_err(io::Error::other)?;
        let client = engram_http::client(&url, |builder| {
            builder
                .connect_timeout(PACK_SILENCE_MAX)
                .read_timeout(PACK_SILENCE_MAX)
        });
        Ok(Self {
            client: client.map_err(io::Error::other)?,
            url,
            target: Mutex::default(),
            size: OnceLock::new(),
        })
    }

    #[allow(
        clippy::disallowed_methods,
        reason = "the simulation reads no pack from a web server"
    )]
    async fn read_range(&self, range: &Range<u64>) -> io::Result<Vec<u8>> {
        let (mut attempts, mut target) = (0, self.target.lock().clone());
        loop {
            let url = target.take().unwrap_or_else(|| self.url.clone());
            let is_redirected = url != self.url;
            let (outcome, asked) = match self.send(url, range).await {
                Ok(response) => {
                    let asked = engram_http::retry_after(response.headers());
                    (self.bytes_of(response, range).await, asked)
                }
                Err(error) => (Err(error), None),
            };
            let may_pass = outcome.as_ref().is_err_and(|error| {
                matches!(
                    error.kind(),
                    io::ErrorKind::ConnectionAborted | io::ErrorKind::ResourceBusy
                )
            });
            if is_redirected && outcome.is_err() {
                *self.target.lock() = None;
                if !may_pass {
                    continue;
                }
            }
            let pause = asked.unwrap_or(BACKOFF.pause(attempts));
            attempts += 1;
            if !may_pass || attempts == PACK_ATTEMPTS_MAX || pause > PACK_PAUSE_MAX {
                return outcome;
            }
            tokio::time::sleep(pause).await;
        }
    }

    async fn send(&self, url: Url, range: &Range<u64>) -> io::Result<Response> {
        let request = (self.client.get(url))
            .header(RANGE, format!("bytes={}-{}", range.start, range.end - 1))
            .header(ACCEPT_ENCODING, "identity");
        request.send().await.map_err(in_transit)
    }

    fn keep_target(&self, mut target: Url) {
        // The URL of a response lacks the credentials, which a redirect keeps within one origin.
        if target.origin() == self.url.origin()
            && (target.set_username(self.url.username()))
                .and_then(|()| target.set_password(self.url.password()))
                .is_err()
        {
            return;
        }
        *self.target.lock() = Some(target);
    }

    async fn bytes_of(&self, mut response: Response, range: &Range<u64>) -> io::Result<Vec<u8>> {
        let encoding = response.headers().get(CONTENT_ENCODING);
        let encoding = encoding.and_then(|it| it.to_str().ok());
        if let Some(encoding) = encoding.filter(|it| is_compressed(it))
            && response.status().is_success()
        {
            return Err(io::Error::other(format!(
                "the server compresses the pack (Content-Encoding: {encoding:.40}); \
                 switch compression off for it, or download the file"
            )));
        }
        let size = match response.status() {
            StatusCode::PARTIAL_CONTENT => (response.headers().get(CONTENT_RANGE))
                .and_then(|it| it.to_str().ok()?.rsplit_once('/')?.1.parse().ok()),
            StatusCode::RANGE_NOT_SATISFIABLE => return Ok(Vec::new()),
            StatusCode::OK if range.start == 0 => response.content_length(),
            StatusCode::OK => {
                return Err(io::Error::other(
                    "the server ignores range requests; use one that supports them, or download the file",
                ));
            }
            status => {
                let kind = match engram_http::is_transient(status) {
                    true => io::ErrorKind::ResourceBusy,
                    false => io::ErrorKind::Other,
                };
                let message = format!("the server answered {status}");
                return Err(io::Error::new(kind, message));
            }
        };
        self.keep_target(response.url().clone());
        if let Some(size) = size {
            self.size.get_or_init(|| size);
        }
        let (mut bytes, length) = (Vec::new(), (range.end - range.start) as usize);
        while let Some(chunk) = response.chunk().await.map_err(in_transit)? {
            bytes.extend_from_slice(&chunk);
            if bytes.len() > length {
                break;
            }
        }
        bytes.truncate(length);
        Ok(bytes)
    }
}

/// Object stores repeat whatever an upload has named, such as `aws-chunked` or `utf-8`, for bytes that are unchanged.
fn is_compressed(encodings: &str) -> bool {
    let known = ["gzip", "x-gzip", "deflate", "br", "zstd", "compress"];
    (encodings.split(',')).any(|name| known.iter().any(|it| it.eq_ignore_ascii_case(name.trim())))
}

/// Without the URL, which may hold a signature.
fn in_transit(error: reqwest::Error) -> io::Error {
    let kind = if error.is_timeout() {
        io::ErrorKind::TimedOut
    } else {
        io::ErrorKind::ConnectionAborted
    };
    let error: &dyn std::error::Error = &error.without_url();
    let cause = std::iter::successors(Some(error), |it| it.source()).last();
    io::Error::new(kind, cause.unwrap_or(error).to_string())
}

impl Source for HttpSource {
    fn read<'a>(&'a self, ranges: &'a [Range<u64>]) -> BoxFuture<'a, io::Result<Vec<Vec<u8>>>> {
        let reads = Vec::from_iter(ranges.iter().map(|it| self.read_range(it)));
        Box::pin(stream::iter(reads).buffered(REQUESTS_AT_ONCE).try_collect())
    }

    fn size(&self) -> Option<u64> {
        self.size.get().copied()
    }

    fn gap_bytes(&self) -> u64 {
        GAP_BYTES
    }
}
