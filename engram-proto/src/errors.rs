//! The details of a failed call.
//!
//! gRPC clients expect a `google.rpc.Status` in the `grpc-status-details-bin` trailer. Within a node, and in
//! `CallFailure.details` on a pipeline, it is a bare [`ErrorDetail`]. No bytes are valid as both: field 1 is an
//! integer in one and a string in the other.

use std::time::Duration;

use prost::Message as _;

use crate::v1::ErrorDetail;

/// The type of an [`ErrorDetail`] among the details of a `google.rpc.Status`.
pub(crate) const DETAIL_TYPE_URL: &str = "type.googleapis.com/engram.v1.ErrorDetail";

/// The [`ErrorDetail::code`] that ends a pipeline whose connection is being closed. Every call that the node
/// started has been answered before it.
pub const CONNECTION_CLOSING: &str = "CONNECTION_CLOSING";

/// Encodes a `google.rpc.Status` that holds `detail`, an encoded [`ErrorDetail`].
#[must_use]
pub fn rpc_status(code: tonic::Code, message: &str, detail: &[u8]) -> Vec<u8> {
    let status = tonic_types::Status {
        code: code.into(),
        message: message.to_owned(),
        details: vec![prost_types::Any {
            type_url: DETAIL_TYPE_URL.to_owned(),
            value: detail.to_vec(),
        }],
    };
    status.encode_to_vec()
}

/// The [`ErrorDetail`] of a status, in either encoding. `None` if Engram's services did not make the status.
#[must_use]
pub fn detail(status: &tonic::Status) -> Option<ErrorDetail> {
    let detail = ErrorDetail::decode(status.details()).ok().or_else(|| {
        let details = tonic_types::Status::decode(status.details()).ok()?.details;
        let ours = details.iter().find(|any| any.type_url == DETAIL_TYPE_URL)?;
        ErrorDetail::decode(ours.value.as_slice()).ok()
    });
    detail.filter(|detail| !detail.code.is_empty())
}

/// How long the node asks the caller to wait before it repeats the call; zero if it names no time.
#[must_use]
pub fn retry_after(status: &tonic::Status) -> Duration {
    Duration::from_millis(detail(status).map_or(0, |it| it.retry_after_millis))
}
