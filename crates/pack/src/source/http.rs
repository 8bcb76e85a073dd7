//! A pack on a web server or in a bucket, read with one request for each range.

use std::io;
use std::net::IpAddr;
use std::ops::Range;
use std::sync::OnceLock;
use std::time::Duration;

use futures::future::BoxFuture;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use reqwest::header::{ACCEPT_ENCODING, CONTENT_RANGE, RANGE};
use reqwest::{Client, StatusCode, Url};

use super::Source;

const REQUESTS_AT_ONCE: usize = 16;
/// How long the server of a pack may send nothing.
const PACK_SILENCE_MAX: Duration = Duration::from_secs(30);
/// Attempts of a request for a part of a pack that fails in transit.
const PACK_ATTEMPTS_MAX: usize = 3;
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

    async fn read_range(&self, range: &Range<u64>) -> io::Result<Vec<u8>> {
        for _ in 1..PACK_ATTEMPTS_MAX {
            match self.request(range).await {
                Err(error) if error.kind() == io::ErrorKind::ConnectionAborted => {}
                ended => return ended,
            }
        }
        self.request(range).await
    }

    async fn request(&self, range: &Range<u64>) -> io::Result<Vec<u8>> {
        let request = (self.client.get(self.url.clone()))
            .header(RANGE, format!("bytes={}-{}", range.start, range.end - 1))
            .header(ACCEPT_ENCODING, "identity");
        let mut response = request.send().await.map_err(in_transit)?;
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
            status => return Err(io::Error::other(format!("the server answered {status}"))),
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
