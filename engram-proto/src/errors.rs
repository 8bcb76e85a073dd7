//! The details of a failed call, in the two encodings that are in use.
//!
//! gRPC clients expect a `google.rpc.Status` in the `grpc-status-details-bin` trailer. Release 0.1 put a bare
//! [`ErrorDetail`] there, and `CallFailure.details` on a pipeline still holds one. No bytes are valid as both:
//! field 1 is an integer in one and a string in the other.

use std::time::Duration;

use prost::Message as _;

use crate::v1::{ErrorDetail, RetryDetail};

/// The type of an [`ErrorDetail`] among the details of a `google.rpc.Status`.
pub const DETAIL_TYPE_URL: &str = "type.googleapis.com/engram.v1.ErrorDetail";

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
    decode::<ErrorDetail>(status).filter(|detail| !detail.code.is_empty())
}

/// How long the node asks the caller to wait before it repeats the call; zero if it names no time.
#[must_use]
pub fn retry_after(status: &tonic::Status) -> Duration {
    Duration::from_millis(decode::<RetryDetail>(status).map_or(0, |it| it.retry_after_millis))
}

/// The details of a status. The time is in a message of its own, because programs write an
/// [`ErrorDetail`] in full.
#[must_use]
pub fn encode(detail: &ErrorDetail, retry_after: Duration) -> Vec<u8> {
    let millis = retry_after.as_nanos().div_ceil(1_000_000);
    let retry = RetryDetail {
        retry_after_millis: u64::try_from(millis).unwrap_or(u64::MAX),
    };
    [detail.encode_to_vec(), retry.encode_to_vec()].concat()
}

fn decode<T: prost::Message + Default>(status: &tonic::Status) -> Option<T> {
    if ErrorDetail::decode(status.details()).is_ok() {
        return T::decode(status.details()).ok();
    }
    let details = tonic_types::Status::decode(status.details()).ok()?.details;
    let ours = details.iter().find(|any| any.type_url == DETAIL_TYPE_URL)?;
    T::decode(ours.value.as_slice()).ok()
}
