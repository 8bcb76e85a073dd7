//! The S3 client: which identity, region and endpoint it uses, and how it survives an outage.
//!
//! [`settings`] decides from the environment and the AWS profile files, without I/O. [`transport`]
//! adds timeouts, retry warnings and CA certificates below `object_store`, which signs and retries.

mod profiles;
mod settings;
mod transport;

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey};
use object_store::{BackoffConfig, Certificate, ObjectStore, RetryConfig};

pub use settings::Settings;
pub use transport::RegionHint;

use engram_seams::Seams;

/// A failing request is retried for this long.
const RETRY_TIME_MAX: Duration = Duration::from_secs(300);
const BACKOFF: BackoffConfig = BackoffConfig {
    init_backoff: Duration::from_millis(200),
    max_backoff: Duration::from_secs(10),
    base: 2.0,
};
/// Largest profile file or CA bundle, in bytes.
const FILE_BYTES_MAX: u64 = 16 << 20;

/// Why the AWS settings cannot be used. No message contains a secret.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct SettingsError(String);

/// Reads the settings of this process.
pub fn settings() -> Result<Settings, SettingsError> {
    let text = |(name, value): (std::ffi::OsString, std::ffi::OsString)| {
        Some((name.into_string().ok()?, value.into_string().ok()?))
    };
    let environment = std::env::vars_os().filter_map(text).collect();
    // As in the AWS CLI, a file in a directory that cannot be entered counts as absent.
    Settings::choose(environment, &|path| match path.is_file() {
        true => read(path).map(Some),
        false => Ok(None),
    })
}

fn read(path: &Path) -> Result<String, SettingsError> {
    use std::io::Read as _;
    let failed =
        |reason: String| SettingsError(format!("cannot read {}: {reason}", path.display()));
    let mut bytes = Vec::new();
    std::fs::File::open(path)
        .and_then(|file| file.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes))
        .map_err(|error| failed(error.to_string()))?;
    if bytes.len() as u64 > FILE_BYTES_MAX {
        return Err(failed(format!("it is larger than {FILE_BYTES_MAX} bytes")));
    }
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

fn ca_bundle(path: &Path) -> Result<Vec<Certificate>, SettingsError> {
    match Certificate::from_pem_bundle(read(path)?.as_bytes()) {
        Ok(certificates) if !certificates.is_empty() => Ok(certificates),
        _ => Err(SettingsError(format!(
            "the CA bundle {} contains no valid PEM certificate",
            path.display()
        ))),
    }
}

/// A client for `bucket`; it has sent nothing yet. It stores the region that the bucket reports in `hint`.
pub fn connect(
    bucket: &str,
    settings: &Settings,
    hint: &RegionHint,
    seams: &Seams,
) -> Result<Arc<dyn ObjectStore>, SettingsError> {
    engram_platform::tls::install_provider();
    let connector = transport::Connector {
        seams: seams.clone(),
        roots: settings.ca_bundle.as_deref().map(ca_bundle).transpose()?,
        hint: hint.clone(),
    };
    let mut builder = AmazonS3Builder::new();
    for (key, value) in &settings.options {
        builder = builder.with_config(*key, value);
    }
    let store = builder
        .with_bucket_name(bucket)
        // Objects are deleted one at a time, and not every store supports the bulk request.
        .with_config(AmazonS3ConfigKey::DisableBulkDelete, "true")
        .with_retry(RetryConfig {
            backoff: BACKOFF,
            max_retries: settings
                .attempts_max
                .map_or(usize::MAX, |max| max.get() - 1),
            retry_timeout: RETRY_TIME_MAX,
        })
        .with_http_connector(connector)
        .build();
    match store {
        Ok(store) => Ok(Arc::new(store)),
        Err(error) => Err(SettingsError(error.to_string())),
    }
}
