//! One observed call: what the code that serves it notes, and what is reported at its end.

use std::borrow::Cow;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use engram_core::types::{NodeId, PartitionId};
use parking_lot::Mutex;
use tokio::task::futures::TaskLocalFuture;
use tonic::Code;

use super::Telemetry;
use super::span::{Kind, Span};
use super::trace_parent::TraceParent;

/// Streams that last as long as their data or their client does, so that their duration says nothing.
const OPEN_ENDED: [&str; 6] = [
    "/Watch",
    "/Import",
    "/Export",
    "/BackUp",
    "/Diff",
    "/Consolidate",
];

tokio::task_local! {
    static SCOPE: Option<Scope>;
}

/// The call that a future works for.
#[derive(Clone)]
pub struct Scope {
    call: Arc<Call>,
    /// The current span, if the call is sampled.
    parent: Option<TraceParent>,
}

pub type Scoped<F> = TaskLocalFuture<Option<Scope>, F>;

pub struct Call {
    telemetry: Telemetry,
    space: OnceLock<String>,
    caller: OnceLock<String>,
    /// Without its values.
    statement: OnceLock<Arc<str>>,
    /// The error code of the latest failure.
    failure: Mutex<Option<&'static str>>,
    pub request_bytes: Count,
    pub reply_bytes: Count,
    local_reads: Count,
    local_writes: Count,
    peer_calls: Count,
    embedded_texts: Count,
}

#[derive(Default)]
pub struct Count(AtomicU64);

impl Count {
    pub fn add(&self, amount: usize) {
        self.0.fetch_add(amount as u64, Ordering::Relaxed);
    }

    fn get(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

/// Reports its call when it is dropped.
pub struct Observation {
    pub call: Arc<Call>,
    /// `Cancelled` until the call has a status.
    pub status: Code,
    method: Cow<'static, str>,
    span: Option<Box<dyn Span>>,
    /// The caller's trace, which is logged even if this node does not record it.
    caller: Option<TraceParent>,
    /// Set if the slow-query log applies.
    began: Option<Duration>,
}

impl Telemetry {
    /// Begins a client's call. `None` if neither a trace nor the slow-query log would report it.
    pub fn observe_client(
        &self,
        method: impl Into<Cow<'static, str>>,
        caller: Option<TraceParent>,
    ) -> Option<Observation> {
        if self.0.tracer.is_none() && self.0.slow_log.is_none() {
            return None;
        }
        let mut observation = self.observe(method.into(), caller);
        observation.began = (self.0.slow_log.as_ref()).map(|_| self.0.clock.monotonic());
        Some(observation)
    }

    /// Begins another node's call, which never starts a trace.
    pub(super) fn observe_peer(&self, method: &str, caller: TraceParent) -> Option<Observation> {
        (self.0.tracer.is_some()).then(|| self.observe(method.to_owned().into(), Some(caller)))
    }

    fn observe(&self, method: Cow<'static, str>, caller: Option<TraceParent>) -> Observation {
        let tracer = self.0.tracer.as_ref();
        Observation {
            call: Arc::new(Call {
                telemetry: self.clone(),
                space: OnceLock::new(),
                caller: OnceLock::new(),
                statement: OnceLock::new(),
                failure: Mutex::new(None),
                request_bytes: Count::default(),
                reply_bytes: Count::default(),
                local_reads: Count::default(),
                local_writes: Count::default(),
                peer_calls: Count::default(),
                embedded_texts: Count::default(),
            }),
            status: Code::Cancelled,
            span: tracer.and_then(|tracer| tracer.start(&method, Kind::Server, caller)),
            method,
            caller,
            began: None,
        }
    }
}

impl Observation {
    /// Makes `future` work for the observed call, if there is one.
    pub fn scope<F: Future>(observation: Option<&Self>, future: F) -> Scoped<F> {
        let scope = observation.map(|observation| Scope {
            call: Arc::clone(&observation.call),
            parent: observation.span.as_ref().map(|span| span.as_parent()),
        });
        SCOPE.scope(scope, future)
    }

    /// `OK`, the error code, or the gRPC status of a failure that has no error code.
    fn outcome(&self) -> String {
        match (self.status, *self.call.failure.lock()) {
            (Code::Ok | Code::Cancelled, _) | (_, None) => status_name(self.status),
            (_, Some(code)) => code.to_owned(),
        }
    }

    fn log_if_slow(&self) {
        let (call, telemetry) = (&*self.call, &*self.call.telemetry.0);
        let (Some(began), Some(log)) = (self.began, &telemetry.slow_log) else {
            return;
        };
        let now = telemetry.clock.monotonic();
        let took = now.saturating_sub(began);
        if took < log.threshold || OPEN_ENDED.iter().any(|name| self.method.ends_with(name)) {
            return;
        }
        metrics::counter!("engram_slow_queries_total").increment(1);
        let Some(skipped) = log.admit(now) else {
            return;
        };
        let parent = self.span.as_ref().map(|span| span.as_parent());
        let trace = parent
            .or(self.caller)
            .map(|it| format!("{:032x}", it.trace));
        tracing::warn!(
            target: "engram::slow_query",
            method = &*self.method,
            space = call.space.get().map(String::as_str),
            caller = call.caller.get().map(String::as_str),
            statement = call.statement.get().map(|it| &**it),
            duration_millis = took.as_millis() as u64,
            outcome = self.outcome().as_str(),
            trace_id = trace.as_deref(),
            request_bytes = call.request_bytes.get(),
            reply_bytes = call.reply_bytes.get(),
            local_reads = call.local_reads.get(),
            local_writes = call.local_writes.get(),
            peer_calls = call.peer_calls.get(),
            embedded_texts = call.embedded_texts.get(),
            skipped,
            "slow query"
        );
    }
}

impl Drop for Observation {
    fn drop(&mut self) {
        self.log_if_slow();
        let Some(mut span) = self.span.take() else {
            return;
        };
        span.set_text("rpc.system.name", "grpc");
        span.set_text("rpc.method", &self.method);
        span.set_text("rpc.response.status_code", &status_name(self.status));
        if let Some(space) = self.call.space.get() {
            span.set_text("engram.space", space);
        }
        span.set_number("engram.request_bytes", self.call.request_bytes.get());
        span.set_number("engram.reply_bytes", self.call.reply_bytes.get());
        if self.status != Code::Ok {
            span.fail(&self.outcome());
        }
    }
}

/// As gRPC's specification spells it: `DEADLINE_EXCEEDED`.
fn status_name(code: Code) -> String {
    let mut name = String::new();
    for letter in format!("{code:?}").chars() {
        if letter.is_ascii_uppercase() && !name.is_empty() {
            name.push('_');
        }
        name.push(letter.to_ascii_uppercase());
    }
    name
}

fn with_scope<T>(read: impl FnOnce(&Scope) -> Option<T>) -> Option<T> {
    let found = SCOPE.try_with(|scope| scope.as_ref().and_then(read));
    found.ok().flatten()
}

/// Makes `future`, which is to be spawned, work for the current call.
pub fn carry<F: Future>(future: F) -> Scoped<F> {
    SCOPE.scope(with_scope(|scope| Some(scope.clone())), future)
}

/// Notes the first existing space that the current call uses.
pub fn note_space(name: &str) {
    with_scope(|scope| {
        scope.call.space.get_or_init(|| name.to_owned());
        Some(())
    });
}

/// `name` runs only if the current call is observed.
pub fn note_caller(name: impl FnOnce() -> String) {
    with_scope(|scope| {
        scope.call.caller.get_or_init(name);
        Some(())
    });
}

pub fn note_statement(shape: &Arc<str>) {
    with_scope(|scope| scope.call.statement.set(Arc::clone(shape)).ok());
}

pub fn note_failure(code: &'static str) {
    with_scope(|scope| scope.call.failure.lock().replace(code));
}

/// Whether the current call has a trace.
pub(crate) fn is_sampled() -> bool {
    with_scope(|scope| scope.parent).is_some()
}

/// Counts a request to another node. Returns its `traceparent` header if the current call is sampled.
pub fn note_peer_call() -> Option<String> {
    with_scope(|scope| {
        scope.call.peer_calls.add(1);
        scope.parent.map(|parent| parent.to_string())
    })
}

/// A part of a call that gets its own span.
#[derive(Clone, Copy)]
pub enum Step {
    Read(PartitionId),
    /// The leader's wait for a majority to confirm it, before a linearizable read.
    ReadBarrier,
    Write(PartitionId),
    /// A write with local durability.
    LocalWrite(PartitionId),
    Forward(NodeId),
    /// This node's part in one attempt of a spread.
    Spread {
        attempt: u32,
    },
    #[cfg(feature = "otlp")]
    Embed {
        texts: usize,
    },
}

/// Ends its step when it is dropped.
pub struct StepGuard(Option<Box<dyn Span>>);

/// Begins a step of the current call.
#[must_use]
pub fn step(step: Step) -> StepGuard {
    StepGuard(with_scope(|Scope { call, parent }| {
        let mut kind = Kind::Internal;
        let (name, attribute) = match step {
            Step::Read(partition) => {
                call.local_reads.add(1);
                ("read", Some(("engram.partition", partition.0)))
            }
            Step::ReadBarrier => ("read barrier", None),
            Step::Write(partition) => {
                call.local_writes.add(1);
                ("write", Some(("engram.partition", partition.0)))
            }
            Step::LocalWrite(partition) => {
                call.local_writes.add(1);
                ("local write", Some(("engram.partition", partition.0)))
            }
            Step::Forward(node) => {
                kind = Kind::Client;
                ("forward", Some(("engram.peer", node.0)))
            }
            Step::Spread { attempt } => ("spread", Some(("engram.attempt", u64::from(attempt)))),
            #[cfg(feature = "otlp")]
            Step::Embed { texts } => {
                call.embedded_texts.add(texts);
                ("embed", Some(("engram.texts", texts as u64)))
            }
        };
        let tracer = call.telemetry.0.tracer.as_ref()?;
        let mut span = tracer.start(name, kind, Some((*parent)?))?;
        if let Some((key, value)) = attribute {
            span.set_number(key, value);
        }
        Some(span)
    }))
}

impl StepGuard {
    /// Makes the steps and peer calls of `future` children of this step.
    pub fn scope<F: Future>(&self, future: F) -> Scoped<F> {
        let scope = with_scope(|scope| {
            Some(Scope {
                call: Arc::clone(&scope.call),
                parent: self.0.as_ref().map(|span| span.as_parent()),
            })
        });
        SCOPE.scope(scope, future)
    }

    pub fn fail(&mut self, status: Code) {
        if let Some(span) = &mut self.0 {
            span.fail(&status_name(status));
        }
    }
}
