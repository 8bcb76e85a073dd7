//! One attempt of an HTTP request: its timeout, its trusted roots, and whether its failure is retried.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpResponse, HttpService,
    ReqwestConnector,
};
use object_store::{Certificate, ClientConfigKey, ClientOptions};
use parking_lot::Mutex;

use engram_seams::Seams;

/// An attempt fails when the server is silent for this long, unless `AWS_READ_TIMEOUT` is set.
const SILENCE_MAX: Duration = Duration::from_secs(30);
/// Uploads get extra time for this rate, unless `AWS_TIMEOUT` is set. An attempt to upload the largest
/// chunk thus ends within the retry window.
const UPLOAD_BYTES_PER_SECOND_MIN: u64 = 32 << 10;
/// A server that has never answered is more likely misconfigured than down, and is retried only this long.
const FIRST_CONTACT_TIME_MAX: Duration = Duration::from_secs(15);
/// Least time between two warnings.
const WARNING_PERIOD: Duration = Duration::from_secs(10);

/// The bucket's region, if an error response has named it.
pub type RegionHint = Arc<Mutex<Option<String>>>;

/// Builds the HTTP clients for the store and for the credential providers.
pub struct Connector {
    pub seams: Seams,
    /// Trusted instead of the system's certificates.
    pub roots: Option<Vec<Certificate>>,
    pub hint: RegionHint,
}

struct Transport {
    seams: Seams,
    /// For requests without a body. Its read timeout would also end an upload that makes progress.
    downloads: HttpClient,
    uploads: HttpClient,
    has_own_timeout: bool,
    lacks_roots: bool,
    hint: RegionHint,
    history: Mutex<History>,
}

#[derive(Default)]
struct History {
    has_answered: bool,
    first_failure: Option<Duration>,
    last_warning: Option<Duration>,
}

impl HttpConnector for Connector {
    fn connect(&self, options: &ClientOptions) -> object_store::Result<HttpClient> {
        let mut options = options.clone();
        if let Some(roots) = &self.roots {
            let only = options.with_no_system_certificates(true);
            options = roots
                .iter()
                .cloned()
                .fold(only, ClientOptions::with_root_certificate);
        }
        let has_own_timeout = std::env::var_os("AWS_TIMEOUT").is_some_and(|it| !it.is_empty());
        if !has_own_timeout {
            options = options.with_timeout_disabled();
        }
        let reqwest = ReqwestConnector::default();
        // The client cannot be built on a system without CA certificates, which plain HTTP does not need.
        let (uploads, lacks_roots) = match reqwest.connect(&options) {
            Ok(client) => (client, false),
            Err(_) => {
                options = options.with_no_system_certificates(true);
                (reqwest.connect(&options)?, true)
            }
        };
        if options
            .get_config_value(&ClientConfigKey::ReadTimeout)
            .is_none()
        {
            options = options.with_read_timeout(SILENCE_MAX);
        }
        Ok(HttpClient::new(Transport {
            seams: self.seams.clone(),
            downloads: reqwest.connect(&options)?,
            uploads,
            has_own_timeout,
            lacks_roots,
            hint: self.hint.clone(),
            history: Mutex::default(),
        }))
    }
}

#[async_trait]
impl HttpService for Transport {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        if self.lacks_roots && request.uri().scheme_str() == Some("https") {
            let reason = "this system has no CA certificates: install the ca-certificates package, \
                          or set AWS_CA_BUNDLE to a PEM file";
            return Err(HttpError::new_boxed(HttpErrorKind::Unknown, reason.into()));
        }
        let host = request.uri().host().unwrap_or_default().to_owned();
        match self.attempt(request).await {
            Ok(response) => {
                self.answered(&host, &response);
                Ok(response)
            }
            Err(error) => Err(self.failed(&host, &error)),
        }
    }
}

impl Transport {
    async fn attempt(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let bytes = request.body().content_length() as u64;
        if bytes == 0 {
            return self.downloads.execute(request).await;
        }
        let upload = self.uploads.execute(request);
        if self.has_own_timeout {
            return upload.await;
        }
        let limit = SILENCE_MAX + Duration::from_secs(bytes / UPLOAD_BYTES_PER_SECOND_MIN);
        let outcome = self.seams.timeout(limit, upload).await;
        outcome.map_err(|late| HttpError::new(HttpErrorKind::Timeout, late))?
    }

    fn answered(&self, host: &str, response: &HttpResponse) {
        self.history.lock().has_answered = true;
        let status = response.status();
        if status.is_server_error() || status == http::StatusCode::TOO_MANY_REQUESTS {
            self.warn(host, &status);
        }
        let region = response.headers().get("x-amz-bucket-region");
        // The region becomes part of a host name.
        let is_name = |text: &&str| {
            text.bytes()
                .all(|it| it.is_ascii_alphanumeric() || it == b'-')
        };
        let region = region.and_then(|value| value.to_str().ok()).filter(is_name);
        if let Some(region) = region.filter(|_| !status.is_success()) {
            *self.hint.lock() = Some(region.to_owned());
        }
    }

    /// The kind of the returned error tells `object_store` whether to retry. Every request of a backup
    /// may be repeated, also the `DELETE` and the conditional `PUT` that it would give up after a timeout.
    fn failed(&self, host: &str, error: &HttpError) -> HttpError {
        let mut cause: &dyn std::error::Error = error;
        while let Some(source) = cause.source() {
            cause = source;
        }
        let cause = cause.to_string();
        let now = self.seams.clock.monotonic();
        let is_temporary = {
            let mut history = self.history.lock();
            let failing_for = now.saturating_sub(*history.first_failure.get_or_insert(now));
            let is_worth_waiting = history.has_answered || failing_for < FIRST_CONTACT_TIME_MAX;
            is_worth_waiting && !cause.starts_with("invalid peer certificate")
        };
        if !is_temporary {
            return HttpError::new_boxed(HttpErrorKind::Unknown, cause.into());
        }
        self.warn(host, &cause);
        HttpError::new_boxed(HttpErrorKind::Request, cause.into())
    }

    fn warn(&self, host: &str, cause: &dyn fmt::Display) {
        let now = self.seams.clock.monotonic();
        let last = &mut self.history.lock().last_warning;
        if last.is_none_or(|last| now.saturating_sub(last) >= WARNING_PERIOD) {
            *last = Some(now);
            tracing::warn!("a request to {host} failed ({cause}); retrying");
        }
    }
}

impl fmt::Debug for Connector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Connector").finish_non_exhaustive()
    }
}

impl fmt::Debug for Transport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Transport").finish_non_exhaustive()
    }
}
