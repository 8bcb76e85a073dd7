//! What the node needs of a tracing library.
#![cfg_attr(
    not(feature = "otlp"),
    allow(dead_code, reason = "this build has no tracer")
)]

use super::trace_parent::TraceParent;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    Server,
    Client,
    Internal,
}

pub trait Tracer: Send + Sync {
    /// `None` if the span is not sampled.
    fn start(&self, name: &str, kind: Kind, parent: Option<TraceParent>) -> Option<Box<dyn Span>>;
    /// Blocks briefly to send what is queued.
    fn stop(&self);
}

/// A sampled span. It ends when it is dropped.
pub trait Span: Send + Sync {
    fn as_parent(&self) -> TraceParent;
    fn set_text(&mut self, key: &'static str, value: &str);
    fn set_number(&mut self, key: &'static str, value: u64);
    /// Takes a code, since an error's message may quote the request.
    fn fail(&mut self, code: &str);
}
