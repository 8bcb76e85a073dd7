//! Bolt inside WebSocket messages, as Neo4j's driver sends it from a web page.
//!
//! Any page can make a browser connect to any address, so only the listed origins are served.

use std::io;

use bytes::Bytes;
use engram_cluster::transport::connections::Socket;
use futures::{SinkExt as _, TryStreamExt as _, future};
use http::StatusCode;
use http::header::ORIGIN;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite};
use tokio_tungstenite::tungstenite::handshake::server::{ErrorResponse, Request, Response};
use tokio_tungstenite::tungstenite::protocol::WebSocketConfig;
use tokio_tungstenite::tungstenite::{Error, Message};
use tokio_util::io::{CopyToBytes, SinkWriter, StreamReader};

/// What an HTTP request begins with.
pub const HTTP_GET: [u8; 4] = *b"GET ";
/// One WebSocket message from a client. A Bolt message may span any number of them.
const WEBSOCKET_MESSAGE_BYTES_MAX: usize = 1 << 20;

pub trait Duplex: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Duplex for T {}

/// The bytes of a connection, over TCP or WebSocket.
pub type Wire = Box<dyn Duplex>;

/// Completes the handshake of a client that has sent [`HTTP_GET`].
#[allow(
    clippy::result_large_err,
    reason = "the library fixes the type of the refusal"
)]
pub async fn accept(socket: Socket, origins: &[String]) -> io::Result<Wire> {
    let (reader, writer) = tokio::io::split(socket);
    let socket = tokio::io::join(io::Cursor::new(HTTP_GET).chain(reader), writer);
    let check = |request: &Request, response: Response| {
        let origin = request
            .headers()
            .get(ORIGIN)
            .and_then(|it| it.to_str().ok());
        if origin.is_some_and(|origin| origins.iter().any(|it| it.eq_ignore_ascii_case(origin))) {
            return Ok(response);
        }
        let mut refusal = ErrorResponse::new(Some(
            "this origin may not use Bolt; list it with --bolt-origins\n".into(),
        ));
        *refusal.status_mut() = StatusCode::FORBIDDEN;
        Err(refusal)
    };
    let config = WebSocketConfig::default()
        .read_buffer_size(16 << 10)
        .max_frame_size(Some(WEBSOCKET_MESSAGE_BYTES_MAX))
        .max_message_size(Some(WEBSOCKET_MESSAGE_BYTES_MAX));
    let accepted =
        tokio_tungstenite::accept_hdr_async_with_config(socket, check, Some(config)).await;
    let messages = (accepted.map_err(io::Error::other)?)
        .sink_map_err(io::Error::other::<Error>)
        .with(|bytes: Bytes| future::ready(io::Result::Ok(Message::Binary(bytes))))
        .map_err(io::Error::other)
        .try_filter_map(|it| future::ready(Ok(it.is_binary().then(|| it.into_data()))));
    Ok(Box::new(SinkWriter::new(StreamReader::new(
        CopyToBytes::new(messages),
    ))))
}
