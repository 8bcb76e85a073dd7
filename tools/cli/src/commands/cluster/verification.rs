//! The events of background verification, as `status` and `health` show them.

use engram_client::types::{VerificationEvent, verification_event::Kind};
use serde_json::{Value, json};

use crate::terminal::output::json_with;
use crate::terminal::text::escape;

/// Whether the replica is still wrong.
pub fn is_open(event: &VerificationEvent) -> bool {
    event.kind() != Kind::Rebuilt
}

pub fn line(event: &VerificationEvent) -> String {
    let state = match event.kind() {
        Kind::Suspect => "is in the minority and will be rebuilt",
        Kind::Rebuilt => "was reset, to be rebuilt from the majority",
        Kind::Alarm | Kind::Unspecified => "has an ALARM and no healthy majority to rebuild from",
    };
    let (id, node) = (event.partition, event.node);
    let (space, reason) = (escape(&event.space), escape(&event.reason));
    format!("partition {id} of {space} on node {node} {state}: {reason}")
}

pub fn json(event: &VerificationEvent) -> Value {
    let kind = match event.kind() {
        Kind::Unspecified => "unknown",
        Kind::Suspect => "suspect",
        Kind::Alarm => "alarm",
        Kind::Rebuilt => "rebuilt",
    };
    json_with(event, json!({ "kind": kind }))
}
