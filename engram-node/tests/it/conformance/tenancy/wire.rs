//! Calls of any method by its path, over gRPC and HTTP, without the client's retries.

use bytes::{Buf as _, BufMut as _, Bytes};
use futures::{Stream, StreamExt as _, stream};
use serde_json::Value;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tonic::codec::{Codec, DecodeBuf, Decoder, EncodeBuf, Encoder};
use tonic::transport::Channel;
use tonic::{Status, Streaming};

/// Passes encoded messages through.
#[derive(Clone, Copy)]
struct Raw;

impl Codec for Raw {
    type Encode = Vec<u8>;
    type Decode = Bytes;
    type Encoder = Self;
    type Decoder = Self;

    fn encoder(&mut self) -> Self {
        Self
    }

    fn decoder(&mut self) -> Self {
        Self
    }
}

impl Encoder for Raw {
    type Item = Vec<u8>;
    type Error = Status;

    fn encode(&mut self, item: Vec<u8>, buffer: &mut EncodeBuf<'_>) -> Result<(), Status> {
        buffer.put_slice(&item);
        Ok(())
    }
}

impl Decoder for Raw {
    type Item = Bytes;
    type Error = Status;

    fn decode(&mut self, buffer: &mut DecodeBuf<'_>) -> Result<Option<Bytes>, Status> {
        Ok(Some(buffer.copy_to_bytes(buffer.remaining())))
    }
}

/// Sends `messages`, and then ends the request or leaves it open.
pub async fn grpc(
    target: (&str, &str),
    secret: Option<&str>,
    messages: Vec<Vec<u8>>,
    stays_open: bool,
) -> Result<Streaming<Bytes>, Status> {
    let rest = stream::pending().take(usize::from(stays_open));
    send(target, secret, stream::iter(messages).chain(rest)).await
}

pub async fn send(
    (address, path): (&str, &str),
    secret: Option<&str>,
    messages: impl Stream<Item = Vec<u8>> + Send + 'static,
) -> Result<Streaming<Bytes>, Status> {
    let endpoint = Channel::from_shared(format!("http://{address}")).expect("an address");
    let mut client = tonic::client::Grpc::new(endpoint.connect().await.expect("a connection"));
    client.ready().await.expect("ready");
    let mut request = tonic::Request::new(messages);
    if let Some(secret) = secret {
        let value = format!("Bearer {secret}").parse().expect("ASCII");
        request.metadata_mut().insert("authorization", value);
    }
    let response = client.streaming(request, path.parse().expect("a path"), Raw);
    Ok(response.await?.into_inner())
}

pub fn code(status: &Status) -> String {
    engram_proto::errors::detail(status).map_or_else(|| status.to_string(), |it| it.code)
}

/// The head and the first line of the body of a reply that ends by itself.
pub async fn http(
    (address, path): (&str, &str),
    secret: Option<&str>,
    body: &Value,
) -> (String, Value) {
    let authorization = secret.map(|it| format!("authorization: Bearer {it}\r\n"));
    let (authorization, body) = (authorization.unwrap_or_default(), body.to_string());
    let request = format!(
        "POST {path} HTTP/1.0\r\nhost: {address}\r\n{authorization}content-type: application/json\r\n\
         content-length: {}\r\n\r\n{body}",
        body.len()
    );
    let mut stream = TcpStream::connect(address).await.expect("a connection");
    stream.write_all(request.as_bytes()).await.expect("sent");
    let mut reply = String::new();
    stream.read_to_string(&mut reply).await.expect("a reply");
    let (head, body) = reply.split_once("\r\n\r\n").expect("a head and a body");
    let line = body.lines().next().unwrap_or_default();
    (head.to_owned(), serde_json::from_str(line).expect("JSON"))
}
