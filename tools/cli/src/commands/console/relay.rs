//! A loopback port for the console of a directory, whose node has no port.
//!
//! Every user of the machine and every web page can reach loopback. So a call is passed to the node only if it has
//! the secret of this run as its bearer token. The node's own checks of `Host` and `Origin` apply as well.

use std::io;
use std::net::Ipv4Addr;
use std::sync::Arc;

use axum::body::Body;
use axum::extract::{Request, State};
use axum::response::{IntoResponse as _, Response};
use axum::{Json, Router};
use engram_seams::Seams;
use http::header::{AUTHORIZATION, WWW_AUTHENTICATE};
use http::{HeaderValue, StatusCode};
use hyper_util::rt::TokioIo;
use serde_json::json;
use tokio::net::TcpListener;

use super::CONSOLE_PATH;
use crate::context::Database;
use crate::terminal::failure::Failure;
use crate::terminal::output::hex;

pub struct Relay {
    listener: TcpListener,
    url: String,
    upstream: Upstream,
}

struct Upstream {
    database: Arc<dyn Database>,
    /// Hash of the `Authorization` header that admits a call. Hashes are compared in constant time.
    expected: blake3::Hash,
    /// The user's own token, which the node gets in place of the secret.
    authorization: Option<HeaderValue>,
    seams: Seams,
}

impl Relay {
    pub async fn bind(
        port: u16,
        database: Arc<dyn Database>,
        token: Option<&str>,
        seams: &Seams,
    ) -> Result<Self, Failure> {
        let bound = TcpListener::bind((Ipv4Addr::LOCALHOST, port)).await;
        let listener = bound.map_err(|error| {
            let message = format!("cannot listen on 127.0.0.1:{port}: {error}");
            Failure::usage(message, "another --port, or none")
        })?;
        let header = |token: &str| HeaderValue::try_from(format!("Bearer {}", token.trim()));
        let authorization = token.map(header).transpose().map_err(io::Error::other)?;
        let secret = hex(&seams.random_id());
        // Browsers do not send the fragment.
        let address = listener.local_addr()?;
        let url = format!("http://{address}{CONSOLE_PATH}#secret={secret}");
        let upstream = Upstream {
            database,
            expected: blake3::hash(format!("Bearer {secret}").as_bytes()),
            authorization,
            seams: seams.clone(),
        };
        Ok(Self {
            listener,
            url,
            upstream,
        })
    }

    /// The console's address, with the secret.
    pub fn url(&self) -> &str {
        &self.url
    }

    pub async fn serve(self) -> io::Result<()> {
        let router: Router = Router::new()
            .fallback(answer)
            .with_state(Arc::new(self.upstream));
        axum::serve(self.listener, router).await
    }
}

async fn answer(State(upstream): State<Arc<Upstream>>, request: Request) -> Response {
    let console_file = upstream.database.console_files();
    if let Some(file) = console_file(request.method(), request.uri().path()) {
        return file.map(Body::new);
    }
    let given = request.headers().get(AUTHORIZATION);
    if given.map(|it| blake3::hash(it.as_bytes())) != Some(upstream.expected) {
        let error = json!({ "error": {
            "code": "UNAUTHENTICATED",
            "message": "this console needs the secret in the link that `engram console` printed",
            "hint": "open that link; each run has a new one",
            "outcome": "not_applied",
            "retryable": false,
        }});
        let challenge = [(WWW_AUTHENTICATE, "Bearer")];
        return (StatusCode::UNAUTHORIZED, challenge, Json(error)).into_response();
    }
    let forwarded = Box::pin(upstream.forward(request)).await;
    forwarded.unwrap_or_else(|cause| {
        let error = json!({ "error": {
            "code": "UNAVAILABLE",
            "message": format!("the directory's node did not answer: {cause}"),
            "outcome": "unknown",
            "retryable": true,
        }});
        (StatusCode::SERVICE_UNAVAILABLE, Json(error)).into_response()
    })
}

impl Upstream {
    /// Each call has its own connection, so an open page does not delay a holder that wants to exit.
    async fn forward(&self, mut request: Request) -> io::Result<Response> {
        request.headers_mut().remove(AUTHORIZATION);
        if let Some(authorization) = &self.authorization {
            request
                .headers_mut()
                .insert(AUTHORIZATION, authorization.clone());
        }
        let stream = self.database.connect().await?;
        let handshake = hyper::client::conn::http1::handshake::<_, Body>(TokioIo::new(stream));
        let (mut sender, connection) = handshake.await.map_err(io::Error::other)?;
        // A failed connection shows in the reply or in its body.
        self.seams.spawn("console-relay", async move {
            drop(connection.await);
        });
        let reply = sender.send_request(request).await;
        Ok(reply.map_err(io::Error::other)?.map(Body::new))
    }
}
