//! Spans through the OpenTelemetry SDK, sent as OTLP over HTTP. No other file names those crates.
//!
//! The SDK queues finished spans for a thread of its own and drops them when the queue is full, so a call never
//! waits for the collector.

use std::io::Read as _;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use async_trait::async_trait;
use bytes::Bytes;
use engram_core::types::NodeId;
use opentelemetry::trace::{
    Span as _, SpanBuilder, SpanContext, SpanKind, Status, TraceContextExt as _, TraceState,
    TracerProvider as _,
};
use opentelemetry::{Context, KeyValue, SpanId, TraceFlags, TraceId};
use opentelemetry_http::{HttpClient, HttpError};
use opentelemetry_otlp::{Protocol, SpanExporter, WithExportConfig as _, WithHttpConfig as _};
use opentelemetry_sdk::Resource;
use opentelemetry_sdk::trace::{Sampler, SdkTracer, SdkTracerProvider};

use super::span::{Kind, Span, Tracer};
use super::trace_parent::TraceParent;

/// Applies when neither `--trace-one-in` nor `OTEL_TRACES_SAMPLER` is set.
const TRACE_ONE_IN_DEFAULT: u32 = 100;
/// Applies unless `OTEL_EXPORTER_OTLP_TIMEOUT` is set.
const EXPORT_WAIT: Duration = Duration::from_secs(10);
/// A file of certificates, or a key.
const PEM_BYTES_MAX: u64 = 4 << 20;
/// How long a stopping node waits for its last export, while it closes its store.
const STOP_WAIT: Duration = Duration::from_millis(200);

pub struct Otlp {
    provider: SdkTracerProvider,
    tracer: SdkTracer,
}

impl Otlp {
    pub fn new(
        url: &http::Uri,
        one_in: Option<u32>,
        version: &'static str,
        node: NodeId,
    ) -> anyhow::Result<Self> {
        let exporter = SpanExporter::builder()
            .with_http()
            .with_protocol(Protocol::HttpBinary)
            .with_endpoint(url.to_string())
            .with_http_client(Collector::new(url)?)
            .build()?;
        let mut builder = SdkTracerProvider::builder()
            .with_resource(resource(version, node))
            .with_batch_exporter(exporter);
        if one_in.is_some() || std::env::var_os("OTEL_TRACES_SAMPLER").is_none() {
            let roots = match one_in.unwrap_or(TRACE_ONE_IN_DEFAULT) {
                0 => Sampler::AlwaysOff,
                one_in => Sampler::TraceIdRatioBased(1.0 / f64::from(one_in)),
            };
            builder = builder.with_sampler(Sampler::ParentBased(Box::new(roots)));
        }
        let provider = builder.build();
        tracing::info!(
            collector = url.authority().map(|it| it.as_str()),
            "sending traces"
        );
        Ok(Self {
            tracer: provider.tracer("engram"),
            provider,
        })
    }
}

/// `OTEL_SERVICE_NAME` and `OTEL_RESOURCE_ATTRIBUTES` override the defaults.
fn resource(version: &'static str, node: NodeId) -> Resource {
    let detected = Resource::builder().build();
    let given = detected
        .iter()
        .filter(|(_, value)| !value.as_str().starts_with("unknown_service"))
        .map(|(key, value)| KeyValue::new(key.clone(), value.clone()));
    let defaults = [
        KeyValue::new("service.name", "engram"),
        KeyValue::new("service.version", version),
        KeyValue::new("service.instance.id", node.0.to_string()),
        KeyValue::new("engram.node", node.0 as i64),
    ];
    Resource::builder_empty()
        .with_attributes(defaults)
        .with_attributes(given)
        .build()
}

impl Tracer for Otlp {
    fn start(&self, name: &str, kind: Kind, parent: Option<TraceParent>) -> Option<Box<dyn Span>> {
        let context = parent.map_or_else(Context::new, |parent| {
            Context::new().with_remote_span_context(SpanContext::new(
                TraceId::from(parent.trace),
                SpanId::from(parent.span),
                TraceFlags::default().with_sampled(parent.is_sampled),
                kind == Kind::Server,
                TraceState::default(),
            ))
        });
        let kind = match kind {
            Kind::Server => SpanKind::Server,
            Kind::Client => SpanKind::Client,
            Kind::Internal => SpanKind::Internal,
        };
        let builder = SpanBuilder::from_name(name.to_owned()).with_kind(kind);
        let span = builder.start_with_context(&self.tracer, &context);
        if !span.is_recording() {
            return None;
        }
        Some(Box::new(Recording(span)))
    }

    fn stop(&self) {
        if let Err(error) = self.provider.shutdown_with_timeout(STOP_WAIT) {
            tracing::debug!(%error, "the last spans were not sent");
        }
    }
}

impl Drop for Otlp {
    /// The provider's own `drop` would wait five seconds for the collector.
    fn drop(&mut self) {
        drop(self.provider.shutdown_with_timeout(Duration::ZERO));
    }
}

struct Recording(opentelemetry_sdk::trace::Span);

impl Span for Recording {
    fn as_parent(&self) -> TraceParent {
        let context = self.0.span_context();
        TraceParent {
            trace: u128::from_be_bytes(context.trace_id().to_bytes()),
            span: u64::from_be_bytes(context.span_id().to_bytes()),
            is_sampled: context.is_sampled(),
        }
    }

    fn set_text(&mut self, key: &'static str, value: &str) {
        self.0.set_attribute(KeyValue::new(key, value.to_owned()));
    }

    fn set_number(&mut self, key: &'static str, value: u64) {
        self.0.set_attribute(KeyValue::new(key, value as i64));
    }

    fn fail(&mut self, code: &str) {
        self.set_text("error.type", code);
        self.0.set_status(Status::error(code.to_owned()));
    }
}

/// The name and the value of an exporter's variable. Its form for traces precedes the general one.
fn variable(general: &str) -> Option<(String, String)> {
    let of_traces = general.replace("_OTLP_", "_OTLP_TRACES_");
    [of_traces, general.to_owned()]
        .into_iter()
        .find_map(|name| {
            let value = std::env::var(&name).ok().filter(|it| !it.is_empty())?;
            Some((name, value))
        })
}

/// The content of the file that a variable names, and the variable as an error quotes it.
fn pem_file(general: &str) -> anyhow::Result<Option<(Vec<u8>, String)>> {
    let Some((name, path)) = variable(general) else {
        return Ok(None);
    };
    let (mut pem, origin) = (Vec::new(), format!("{name}={path}"));
    std::fs::File::open(path)
        .and_then(|file| file.take(PEM_BYTES_MAX + 1).read_to_end(&mut pem))
        .with_context(|| format!("cannot read {origin}"))?;
    ensure!(
        pem.len() as u64 <= PEM_BYTES_MAX,
        "{origin} is larger than {PEM_BYTES_MAX} bytes; name a PEM file"
    );
    Ok(Some((pem, origin)))
}

/// The CA certificates that replace the system's. The SDK leaves the standard variables for TLS to the HTTP client.
fn roots() -> anyhow::Result<Option<Vec<reqwest::Certificate>>> {
    let Some((pem, origin)) = pem_file("OTEL_EXPORTER_OTLP_CERTIFICATE")? else {
        return Ok(None);
    };
    let roots = reqwest::Certificate::from_pem_bundle(&pem).unwrap_or_default();
    ensure!(!roots.is_empty(), "{origin} holds no certificate in PEM");
    Ok(Some(roots))
}

fn identity() -> anyhow::Result<Option<reqwest::Identity>> {
    let certificate = pem_file("OTEL_EXPORTER_OTLP_CLIENT_CERTIFICATE")?;
    match (certificate, pem_file("OTEL_EXPORTER_OTLP_CLIENT_KEY")?) {
        (None, None) => Ok(None),
        (Some((certificate, first)), Some((key, second))) => {
            let identity = reqwest::Identity::from_pem(&[certificate, key].join(&b'\n'));
            let identity = identity.with_context(|| {
                format!(
                    "{first} and {second} must hold a certificate and its unencrypted key in PEM"
                )
            })?;
            Ok(Some(identity))
        }
        (Some((_, origin)), None) => bail!("{origin} needs OTEL_EXPORTER_OTLP_CLIENT_KEY"),
        (None, Some((_, origin))) => bail!("{origin} needs OTEL_EXPORTER_OTLP_CLIENT_CERTIFICATE"),
    }
}

/// Contacts only the configured address: it uses no proxy and follows no redirect.
#[derive(Debug)]
struct Collector {
    client: reqwest::Client,
    is_failing: AtomicBool,
}

impl Collector {
    fn new(url: &http::Uri) -> anyhow::Result<Self> {
        let millis = variable("OTEL_EXPORTER_OTLP_TIMEOUT").and_then(|(_, it)| it.parse().ok());
        let wait = millis.filter(|it| *it > 0).map(Duration::from_millis);
        let wait = wait.unwrap_or(EXPORT_WAIT);
        let (roots, identity) = match url.scheme_str() {
            Some("http") => (None, None),
            _ => (roots()?, identity()?),
        };
        let client = engram_http::client(&url.to_string().parse()?, |mut builder| {
            if let Some(roots) = &roots {
                builder = builder.tls_certs_only(roots.clone());
            }
            if let Some(identity) = &identity {
                builder = builder.identity(identity.clone());
            }
            builder
                .no_proxy()
                .redirect(reqwest::redirect::Policy::none())
                .connect_timeout(wait)
                .timeout(wait)
                // A connection would not outlive the runtime of its export.
                .pool_max_idle_per_host(0)
        });
        Ok(Self {
            client: client.map_err(anyhow::Error::msg)?,
            is_failing: AtomicBool::new(false),
        })
    }

    /// Blocks the SDK's thread. With a runtime of its own, an export takes no thread of the node, and a name
    /// lookup that hangs cannot delay the process's exit.
    fn post(&self, request: http::Request<Bytes>) -> anyhow::Result<http::Response<Bytes>> {
        let request = reqwest::Request::try_from(request).map_err(reqwest::Error::without_url)?;
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()?;
        let reply = runtime.block_on(async {
            let reply = self.client.execute(request).await?;
            let mut head = http::Response::new(Bytes::new());
            *head.status_mut() = reply.status();
            *head.headers_mut() = reply.headers().clone();
            Ok::<_, reqwest::Error>(head)
        });
        runtime.shutdown_background();
        Ok(reply.map_err(reqwest::Error::without_url)?)
    }

    /// Logs only when exports begin to fail, and when they succeed again.
    fn report(&self, failure: Option<&str>) {
        metrics::counter!("engram_trace_exports_total").increment(1);
        metrics::counter!("engram_trace_export_failures_total")
            .increment(u64::from(failure.is_some()));
        match (
            failure,
            self.is_failing.swap(failure.is_some(), Ordering::Relaxed),
        ) {
            (Some(error), false) => tracing::warn!(
                error,
                "cannot send traces; check that the collector accepts OTLP over HTTP at this address"
            ),
            (None, true) => tracing::info!("the collector accepts traces again"),
            (Some(_), true) | (None, false) => {}
        }
    }
}

#[async_trait]
impl HttpClient for Collector {
    async fn send_bytes(
        &self,
        request: http::Request<Bytes>,
    ) -> Result<http::Response<Bytes>, HttpError> {
        let reply = self.post(request);
        let failure = match &reply {
            Ok(reply) if reply.status().is_success() => None,
            Ok(reply) => Some(format!("the collector answered {}", reply.status())),
            Err(error) => Some(format!("{error:#}")),
        };
        self.report(failure.as_deref());
        reply.map_err(Into::into)
    }
}
