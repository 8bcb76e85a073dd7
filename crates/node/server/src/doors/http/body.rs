//! Reads a request body within the limits.

use futures::StreamExt as _;
use http_body::Body as _;
use tonic::body::Body;

use super::errors::{HttpError, Refusal};
use super::limits::{HTTP_BODY_BYTES_MAX, JSON_DEPTH_MAX};

pub async fn read(body: Body) -> Result<Vec<u8>, HttpError> {
    let too_large = || {
        Refusal::TooLarge.because(format!(
            "the body exceeds the limit of {HTTP_BODY_BYTES_MAX} bytes"
        ))
    };
    if body.size_hint().lower() > HTTP_BODY_BYTES_MAX as u64 {
        return Err(too_large());
    }
    let mut chunks = axum::body::Body::new(body).into_data_stream();
    let mut bytes = Vec::new();
    while let Some(chunk) = chunks.next().await {
        let chunk = chunk.map_err(|_| Refusal::Request.because("the body is incomplete"))?;
        if bytes.len() + chunk.len() > HTTP_BODY_BYTES_MAX {
            return Err(too_large());
        }
        bytes.extend_from_slice(&chunk);
    }
    Ok(bytes)
}

/// Reads a body to its end without keeping it. The caller limits the time.
pub async fn discard(body: Body) {
    let mut chunks = axum::body::Body::new(body).into_data_stream();
    while let Some(Ok(_)) = chunks.next().await {}
}

/// Checks the depth and the number of values of `json`, without allocating. The parser checks the syntax.
pub fn check_shape(json: &[u8], values_max: usize) -> Result<(), HttpError> {
    let (mut depth, mut values, mut in_string) = (0_usize, 0_usize, false);
    let mut bytes = json.iter();
    while let Some(byte) = bytes.next() {
        match (in_string, byte) {
            (true, b'\\') => _ = bytes.next(),
            (_, b'"') => in_string = !in_string,
            (false, b'[' | b'{') => (depth, values) = (depth + 1, values + 1),
            (false, b']' | b'}') => depth = depth.saturating_sub(1),
            (false, b',') => values += 1,
            _ => {}
        }
        if depth > JSON_DEPTH_MAX {
            let message = format!("the body is nested deeper than {JSON_DEPTH_MAX} levels");
            return Err(Refusal::TooLarge.because(message));
        }
    }
    if values > values_max {
        let message = format!("{values} JSON values exceed the limit of {values_max}");
        return Err(Refusal::TooLarge.because(message));
    }
    Ok(())
}
