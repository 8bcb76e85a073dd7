//! Tells a client that speaks in clear to a TLS port what it has to do. A TLS alert would mean nothing to it.

use std::io;

use bytes::Bytes;
use engram_cluster::seams::Stream;
use engram_proto::errors;
use engram_proto::v1::ErrorDetail;
use engram_proto::v1::error_detail::Outcome;
use prost::Message as _;
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tonic::{Code, Status};

/// The first byte of a TLS connection.
const HANDSHAKE_RECORD: u8 = 0x16;
const HTTP2_PREFACE: &[u8] = b"PRI ";
/// What is read of a refused HTTP/1 request. Closing with unread bytes resets the connection and loses the answer.
const DISCARDED_BYTES_MAX: u64 = 1 << 20;
const CALLS_MAX: u32 = 64;
const HEADER_BYTES_MAX: u32 = 16 << 10;
const HTTP1_BODY: &str = r#"{"error":{"code":"TLS_NOT_CONFIGURED","message":"the node requires TLS","outcome":"not_applied","retryable":false,"hint":"use https://, and trust the ca.crt of the cluster"}}"#;

/// Returns a connection that begins with a TLS handshake, and answers any other.
pub(super) async fn refuse(stream: Box<dyn Stream>) -> io::Result<Box<dyn Stream>> {
    // Reads that are larger than the buffer bypass it.
    let mut stream = BufReader::with_capacity(HTTP2_PREFACE.len(), stream);
    let first = stream.fill_buf().await?;
    if first.first().is_none_or(|byte| *byte == HANDSHAKE_RECORD) {
        return Ok(Box::new(stream));
    }
    // Bolt has no way to say it before the client has sent its password.
    if engram_bolt::handshake::MAGIC.starts_with(first) {
        let why = "a Bolt client does not use TLS; give it a bolt+s:// or neo4j+s:// URL";
        return Err(io::Error::new(io::ErrorKind::InvalidData, why));
    }
    // A client that hangs up has been told all that it can be told.
    if HTTP2_PREFACE.starts_with(first) {
        drop(refuse_grpc(Box::new(stream)).await);
    } else {
        drop(refuse_http(Box::new(stream)).await);
    }
    Err(io::Error::new(
        io::ErrorKind::InvalidData,
        "the client does not use TLS",
    ))
}

async fn refuse_grpc(stream: Box<dyn Stream>) -> Result<(), h2::Error> {
    let mut server = h2::server::Builder::new();
    server
        .max_concurrent_streams(CALLS_MAX)
        .max_header_list_size(HEADER_BYTES_MAX);
    let mut connection = server.handshake::<_, Bytes>(stream).await?;
    while let Some(call) = connection.accept().await {
        let (_, mut respond) = call?;
        respond.send_response(tls_required().into_http::<()>(), true)?;
    }
    Ok(())
}

fn tls_required() -> Status {
    let message = "the node requires TLS, and the client has no CA certificate";
    let (grpc, code) = (Code::InvalidArgument, "TLS_NOT_CONFIGURED");
    let detail = ErrorDetail {
        code: code.to_owned(),
        outcome: Outcome::NotApplied.into(),
        hint: "--ca FILE (in Python, ca=FILE), with the ca.crt of the cluster".to_owned(),
        ..ErrorDetail::default()
    };
    let details = errors::rpc_status(grpc, message, &detail.encode_to_vec());
    Status::with_details(grpc, message, details.into())
}

async fn refuse_http(mut stream: Box<dyn Stream>) -> io::Result<()> {
    let length = HTTP1_BODY.len();
    let response = format!(
        "HTTP/1.1 400 Bad Request\r\ncontent-type: application/json\r\ncontent-length: {length}\r\n\
         connection: close\r\n\r\n{HTTP1_BODY}"
    );
    stream.write_all(response.as_bytes()).await?;
    stream.shutdown().await?;
    let mut rest = stream.take(DISCARDED_BYTES_MAX);
    tokio::io::copy(&mut rest, &mut tokio::io::sink())
        .await
        .map(drop)
}
