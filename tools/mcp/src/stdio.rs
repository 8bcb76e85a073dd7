//! The stdio transport: one client, one message per line.

use rmcp::service::{QuitReason, ServerInitializeError};
use rmcp::transport::async_rw::AsyncRwTransport;
use rmcp::{RoleServer, ServiceExt as _};

use crate::error::Error;
use crate::handler::Handler;
use crate::limits::REQUEST_BYTES_MAX;

pub(crate) async fn serve(
    handler: Handler,
    shutdown: impl Future<Output = ()>,
) -> Result<(), Error> {
    let (input, output) = rmcp::transport::stdio();
    let transport = AsyncRwTransport::<RoleServer, _, _>::new(input, output)
        .with_max_line_length(REQUEST_BYTES_MAX);
    let mut shutdown = std::pin::pin!(shutdown);
    let started = tokio::select! {
        started = Box::pin(handler.serve(transport)) => started,
        () = &mut shutdown => return Ok(()),
    };
    let service = match started {
        Ok(service) => service,
        Err(ServerInitializeError::ConnectionClosed(_)) => return Ok(()),
        Err(error) => {
            let message = format!("the client on standard input did not start MCP: {error}");
            return Err(Error::Transport(message));
        }
    };
    let stop = service.cancellation_token();
    let mut waiting = Box::pin(service.waiting());
    let ended = tokio::select! {
        ended = &mut waiting => ended,
        () = shutdown => {
            // The service still answers the calls in flight, for a limited time.
            stop.cancel();
            waiting.await
        }
    };
    match ended {
        Err(error) | Ok(QuitReason::JoinError(error)) => Err(Error::Transport(error.to_string())),
        Ok(_) => Ok(()),
    }
}
