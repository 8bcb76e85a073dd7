//! Keeps replies within what clients accept.
//!
//! gRPC clients accept messages of 4 MiB unless configured otherwise, and a node sends up to 16 MiB. Streams are
//! cut into messages below the first limit. A reply that is one message is sent if it is below the second, because
//! the node cannot know a client's setting, and is otherwise refused with an error that says what to change.

use engram_cluster::routing::{MESSAGE_BYTES_MAX, STREAMED_BYTES_MAX};
use engram_proto::v1;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use prost::Message;
use tonic::Response;
use tonic::metadata::MetadataValue;

use super::Base;
use super::failure::Failure;
use crate::Answers;

/// Replaces the reasons for which an acknowledgement has no room.
const REASON_OMITTED: &str = "(omitted)";

/// # Errors
/// When the reply to a read is too large to be sent.
pub fn bounded<T: Message>(reply: T) -> Result<T, Failure> {
    check(reply.encoded_len(), false).map(|()| reply)
}

/// # Errors
/// When a message of this size cannot be sent. `applied` says whether the call changed anything.
pub fn check(bytes: usize, applied: bool) -> Result<(), Failure> {
    match bytes > MESSAGE_BYTES_MAX {
        true => Err(Failure::ReplyTooLarge { applied }),
        false => Ok(()),
    }
}

/// Adds the next step to a reply that a client with default settings will reject. Headers reach it regardless.
pub fn with_size_hint<T: Message>(mut response: Response<T>) -> Response<T> {
    if response.get_ref().encoded_len() > STREAMED_BYTES_MAX {
        metrics::counter!("engram_large_replies_total").increment(1);
        let hint = "large reply: raise the client's maximum receive message size to 16 MiB, or ask for less";
        let hint = MetadataValue::from_static(hint);
        response.metadata_mut().insert("engram-hint", hint);
    }
    response
}

impl Base {
    /// Ends a spread whose result is too large with an error that says so.
    pub fn bounded_spread(&self, events: Answers<v1::SpreadEvent>) -> Answers<v1::SpreadEvent> {
        let services = self.clone();
        Box::pin(events.map(move |event| {
            let event = event?;
            let applied = matches!(
                &event.event,
                Some(v1::spread_event::Event::Result(result)) if result.reinforced > 0
            );
            check(event.encoded_len(), applied).map_err(|failure| services.status(&failure))?;
            Ok(event)
        }))
    }
}

/// Splits batches that are too large: a page of edges is bounded by count, and ids can be long.
pub fn bounded_export(batches: Answers<v1::ExportBatch>) -> Answers<v1::ExportBatch> {
    let parts = batches.map_ok(|batch| stream::iter(split(batch)).map(Ok));
    Box::pin(parts.try_flatten())
}

fn split(mut batch: v1::ExportBatch) -> Vec<v1::ExportBatch> {
    let (memories, items) = (
        batch.memories.len(),
        batch.memories.len() + batch.edges.len(),
    );
    if items < 2 || batch.encoded_len() <= STREAMED_BYTES_MAX {
        return vec![batch];
    }
    let half = items / 2;
    let second = v1::ExportBatch {
        memories: batch.memories.split_off(half.min(memories)),
        edges: batch.edges.split_off(half.saturating_sub(memories)),
    };
    split(batch).into_iter().chain(split(second)).collect()
}

/// Omits the last reasons of acknowledgements that are too large. Every rejected item keeps its position and code.
pub fn bounded_import(acks: Answers<v1::ImportAck>) -> Answers<v1::ImportAck> {
    Box::pin(acks.map_ok(|mut ack| {
        let mut bytes = ack.encoded_len();
        for reject in ack.rejected.iter_mut().rev() {
            if bytes <= STREAMED_BYTES_MAX {
                break;
            }
            if let Some(saved) = reject.reason.len().checked_sub(REASON_OMITTED.len()) {
                bytes -= saved;
                reject.reason = REASON_OMITTED.to_owned();
            }
        }
        ack
    }))
}
