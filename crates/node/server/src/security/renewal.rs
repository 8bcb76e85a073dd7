//! The TLS material that a running node uses: reloaded when its files change, and watched for expiry.
//!
//! New material applies to new connections. Files that are unusable, as they are in the middle of being
//! replaced, never displace the material in use.

use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use engram_api::jobs::Job;
use engram_cluster::seams::Seams;
use tokio_util::sync::CancellationToken;

use super::expiry::{WARNING_MILLIS, timestamp};
use super::tls::{CERTIFICATE, CLIENT_CA, Loaded, TlsFiles};
use super::{SecurityError, unusable};

/// How often the files are read.
pub(super) const RELOAD_PERIOD: Duration = Duration::from_secs(2);
/// How often a warning about expiry is repeated.
const WARNING_PERIOD: Duration = Duration::from_secs(6 * 60 * 60);
const RENEW: &str =
    "issue a new one with 'engram cert create-node' and replace node.crt and node.key";

/// Cheap to clone; clones share the material.
#[derive(Clone)]
pub(crate) struct LiveTls {
    pub(super) seams: Seams,
    files: Arc<TlsFiles>,
    current: Arc<ArcSwap<Loaded>>,
}

impl LiveTls {
    /// Fails if the node's certificate is not valid now.
    pub(super) fn new(
        files: TlsFiles,
        loaded: Arc<Loaded>,
        seams: &Seams,
    ) -> Result<Self, SecurityError> {
        let live = Self {
            seams: seams.clone(),
            files: Arc::new(files),
            current: Arc::new(ArcSwap::new(loaded)),
        };
        live.check_validity(&live.current()).map(|()| live)
    }

    pub(super) fn current(&self) -> Arc<Loaded> {
        self.current.load_full()
    }

    /// Why new connections fail, if they do.
    pub fn ready(&self) -> Result<(), String> {
        let checked = self.current().period.check(self.seams.clock.wall_millis());
        checked.map_err(|reason| format!("the node's TLS certificate is not valid: {reason}"))
    }

    fn check_validity(&self, loaded: &Loaded) -> Result<(), SecurityError> {
        let checked = loaded.period.check(self.seams.clock.wall_millis());
        checked.map_err(|reason| {
            unusable(
                CERTIFICATE,
                &self.files.certificate,
                format!("{reason}; {RENEW}"),
            )
        })
    }

    /// Reloads and warns until `stop`. `report` gets the earliest expiry, in Unix milliseconds.
    pub fn watch(self, report: Box<dyn Fn(u64) + Send>, stop: &CancellationToken) {
        let job = Job::new("certificates", &self.seams).until(stop);
        let watcher = Watcher {
            tls: self,
            report,
            last_error: None,
            last_warning: None,
        };
        job.whenever(
            watcher,
            |watcher, job| {
                watcher.report_expiry();
                Box::pin(job.seams.until_next_look(RELOAD_PERIOD))
            },
            |watcher, job| Box::pin(watcher.reload(job)),
        );
    }

    fn warn(&self, current: &Loaded) {
        let now = self.seams.clock.wall_millis();
        for (certificate, millis) in current.expiries() {
            let at = timestamp(millis);
            if millis < now {
                tracing::error!(certificate, "a TLS certificate expired at {at}; renew it");
            } else if millis - now < WARNING_MILLIS {
                tracing::warn!(certificate, "a TLS certificate expires at {at}; renew it");
            }
        }
    }

    fn reload(&self) -> Result<(), SecurityError> {
        let (disk, current) = (self.seams.disk.as_ref(), self.current());
        let contents = self.files.read(disk)?;
        if contents.digest() == current.digest {
            return Ok(());
        }
        let loaded = self.files.parse(&contents)?;
        self.check_validity(&loaded)?;
        if current.client_ca_expiry.is_some() && loaded.client_ca_expiry.is_none() {
            let reason = "it is missing; to stop requiring client certificates, restart the node";
            return Err(unusable(CLIENT_CA, &self.files.client_ca, reason));
        }
        if current.is_signed_by_ca && !loaded.is_signed_by_ca {
            let reason = format!("it is not signed by a CA in {}", self.files.ca.display());
            return Err(unusable(CERTIFICATE, &self.files.certificate, reason));
        }
        tracing::info!(
            expires = timestamp(loaded.period.not_after),
            "reloaded the TLS files"
        );
        self.current.store(Arc::new(loaded));
        Ok(())
    }
}

struct Watcher {
    tls: LiveTls,
    report: Box<dyn Fn(u64) + Send>,
    last_error: Option<String>,
    last_warning: Option<((bool, blake3::Hash), Duration)>,
}

impl Watcher {
    fn report_expiry(&mut self) {
        let tls = &self.tls;
        let current = tls.current();
        let state = (tls.ready().is_ok(), current.digest);
        let now = tls.seams.clock.monotonic();
        let is_due = self
            .last_warning
            .is_none_or(|(before, at)| before != state || now.saturating_sub(at) >= WARNING_PERIOD);
        if is_due {
            self.last_warning = Some((state, now));
            tls.warn(&current);
        }
        for (certificate, millis) in current.expiries() {
            metrics::gauge!("engram_tls_certificate_expiry_timestamp_seconds", "certificate" => certificate)
                .set((millis / 1_000) as f64);
        }
        (self.report)(
            current
                .expiries()
                .map(|(_, millis)| millis)
                .min()
                .unwrap_or(0),
        );
    }

    async fn reload(&mut self, job: &Job) {
        let live = self.tls.clone();
        let error = job.seams.blocking(move || live.reload()).await.err();
        let error = error.map(|error| error.to_string());
        if let Some(error) = error.as_ref().filter(|_| error != self.last_error) {
            tracing::warn!(%error, "TLS files were not reloaded; the previous ones stay in use");
        }
        if error.is_some() {
            job.record_failure();
        }
        self.last_error = error;
    }
}
