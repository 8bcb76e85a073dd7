//! Traces and the slow-query log (ADR 0034).
//!
//! A port begins an [`Observation`] for each call. The code that serves the call finds it in a task-local, adds
//! its steps and passes the trace on to other nodes; a spawned task belongs to the call only through [`carry`].
//!
//! What must hold: only names from this program, names of existing spaces and numbers are recorded; nothing here
//! waits; without a collector nothing is drawn at random, so the simulation stays deterministic.

mod layer;
mod observation;
#[cfg(feature = "otlp")]
mod otlp;
mod slow_log;
mod span;
mod trace_parent;

use std::sync::Arc;

use engram_core::types::NodeId;

pub use self::layer::Observed;
pub(crate) use self::observation::is_sampled;
pub(crate) use self::observation::note_peer_call;
pub use self::observation::{
    Observation, Step, carry, note_caller, note_failure, note_space, note_statement, step,
};
use self::slow_log::SlowLog;
use self::span::Tracer;
pub(crate) use self::trace_parent::TRACE_PARENT_HEADER;
use crate::config::TelemetryConfig;
use crate::seams::{Clock, Seams};

/// The telemetry of one node. Cheap to clone.
#[derive(Clone)]
pub struct Telemetry(Arc<Inner>);

struct Inner {
    clock: Arc<dyn Clock>,
    slow_log: Option<SlowLog>,
    tracer: Option<Box<dyn Tracer>>,
}

impl Telemetry {
    /// A collector that cannot be used is reported in the log; the node runs without traces then.
    #[must_use]
    pub fn new(config: &TelemetryConfig, seams: &Seams, node: NodeId) -> Self {
        Self(Arc::new(Inner {
            clock: Arc::clone(&seams.clock),
            slow_log: config.slow_query.map(SlowLog::new),
            tracer: tracer(config, seams, node),
        }))
    }

    /// Sends the remaining spans, if the collector takes them at once. Later spans are dropped.
    pub async fn stop(self, seams: Seams) {
        if self.0.tracer.is_some() {
            let stop = move || self.0.tracer.iter().for_each(|tracer| tracer.stop());
            seams.blocking(stop).await;
        }
    }
}

#[cfg(feature = "otlp")]
fn tracer(config: &TelemetryConfig, seams: &Seams, node: NodeId) -> Option<Box<dyn Tracer>> {
    let url = config.traces_url.as_ref()?;
    match otlp::Otlp::new(url, config.trace_one_in, seams.version, node) {
        Ok(tracer) => Some(Box::new(tracer)),
        Err(error) => {
            tracing::error!("traces are off: cannot set up their export: {error:#}");
            None
        }
    }
}

#[cfg(not(feature = "otlp"))]
fn tracer(_: &TelemetryConfig, _: &Seams, _: NodeId) -> Option<Box<dyn Tracer>> {
    None
}
