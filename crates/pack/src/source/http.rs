//! A pack on a web server or in a bucket, read with one request for each range.

use std::io;
use std::net::IpAddr;
use std::ops::Range;
use std::sync::OnceLock;
use std::time::Duration;

use futures::future::BoxFuture;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use reqwest::header::{ACCEPT_ENCODING, CONTENT_RANGE, RANGE, RETRY_AFTER};
use reqwest::{Client, Response, StatusCode, Url};

use super::Source;

const REQUESTS_AT_ONCE: usize = 16;
/// How long the server of a pack may send nothing.
const PACK_SILENCE_MAX: Duration = Duration::from_secs(30);
/// Attempts of a request for a part of a pack that fails in transit, or that a busy server refuses.
const PACK_ATTEMPTS_MAX: u32 = 4;
/// The pause before the second attempt, unless the server names one. Each later one is four times as long.
const FIRST_PAUSE: Duration = Duration::from_millis(100);
/// A request is not repeated if its server asks for a longer pause.
const PACK_PAUSE_MAX: Duration = Duration::from_secs(5);
const GAP_BYTES: u64 = 16 << 10;

/// Needs a tokio runtime.
pub struct HttpSource {
    client: Client,
    url: Url,
    size: OnceLock<u64>,
}

impl HttpSource {
    pub fn new(url: &str) -> io::Result<Self> {
        let url = Url::parse(url).map_err(io::Error::other)?;
        engram_platform::tls::install_provider();
        let mut builder = Client::builder()
            .user_agent(concat!("engram/", env!("CARGO_PKG_VERSION")))
            .connect_timeout(PACK_SILENCE_MAX)
            .read_timeout(PACK_SILENCE_MAX);
        let host = url.host_str().unwrap_or_default().trim_matches(['[', ']']);
        if host == "localhost" || host.parse().is_ok_and(|it: IpAddr| it.is_loopback()) {
            builder = builder.no_proxy();
        }
        let client = builder.build().map_err(in_transit)?;
        Ok(Self {
            client,
            url,
            size: OnceLock::new(),
        })
    }

    #[allow(
        clippy::disallowed_methods,
        reason = "the simulation reads no pack from a web server"
    )]
    async fn read_range(&self, range: &Range<u64>) -> io::Result<Vec<u8>> {
        let mut attempts = 0;
        loop {
            let (outcome, asked) = match self.send(range).await {
                Ok(response) => {
                    let asked = retry_after(&response);
                    (self.bytes_of(response, range).await, asked)
                }
                Err(error) => (Err(error), None),
            };
            let pause = asked.unwrap_or(FIRST_PAUSE * 4_u32.pow(attempts));
            attempts += 1;
            let may_pass = outcome.as_ref().is_err_and(|error| {
                matches!(
                    error.kind(),
                    io::ErrorKind::ConnectionAborted | io::ErrorKind::ResourceBusy
                )
            });
            if !may_pass || attempts == PACK_ATTEMPTS_MAX || pause > PACK_PAUSE_MAX {
                return outcome;
            }
            tokio::time::sleep(pause).await;
        }
    }

    async fn send(&self, range: &Range<u64>) -> io::Result<Response> {
        let request = (self.client.get(self.url.clone()))
            .header(RANGE, format!("bytes={}-{}", range.start, range.end - 1))
            .header(ACCEPT_ENCODING, "identity");
        request.send().await.map_err(in_transit)
    }

    async fn bytes_of(&self, mut response: Response, range: &Range<u64>) -> io::Result<Vec<u8>> {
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
                let kind = match status.as_u16() {
                    429 | 500 | 502..=504 => io::ErrorKind::ResourceBusy,
                    _ => io::ErrorKind::Other,
                };
                let message = format!("the server answered {status}");
                return Err(io::Error::new(kind, message));
            }
        };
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

fn retry_after(response: &Response) -> Option<Duration> {
    let seconds = response.headers().get(RETRY_AFTER)?.to_str().ok()?;
    seconds.parse().ok().map(Duration::from_secs)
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
