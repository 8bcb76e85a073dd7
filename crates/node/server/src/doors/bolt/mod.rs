//! The door for Neo4j's drivers (ADR 0051). `engram-bolt` knows the protocol; here are its I/O and its calls.
//!
//! ```text
//! connection   reads requests, steps the session, writes answers
//! client       each call of the session, authenticated, authorized and admitted like one over gRPC
//! errors       Engram's error codes as those of Neo4j
//! websocket    the same bytes inside WebSocket messages, for web pages
//! ```
//!
//! What must hold: an unknown outcome never gets a code on which drivers retry; a transaction ends with its connection.

mod client;
mod connection;
mod errors;
mod websocket;

use std::sync::Arc;
use std::time::Duration;

use engram_cluster::config::BoltConfig;
use engram_cluster::seams::Seams;
use engram_cluster::transport::connections::{ACCEPT_PAUSE, Gate};
use tokio::sync::{Semaphore, mpsc};
use tokio_util::sync::CancellationToken;

use crate::services::Services;

/// Large messages that are decoded at once. Each takes several times its size in memory.
const BOLT_DECODERS_MAX: usize = 4;

pub(crate) struct BoltDoor {
    services: Arc<Services>,
    config: BoltConfig,
    request_timeout: Duration,
    decoders: Semaphore,
}

impl BoltDoor {
    pub fn new(services: &Arc<Services>, config: BoltConfig, request_timeout: Duration) -> Self {
        Self {
            services: services.clone(),
            config,
            request_timeout,
            decoders: Semaphore::new(BOLT_DECODERS_MAX),
        }
    }

    fn seams(&self) -> &Seams {
        self.services.base.seams()
    }

    /// Serves until the node stops and its connections have ended. `serving` is cancelled when they are given up.
    pub async fn serve(self, mut gate: Gate, serving: CancellationToken) {
        let door = Arc::new(self);
        let (running, mut all_ended) = mpsc::channel::<()>(1);
        let (stops, mut number) = (door.services.base.stops(), 0);
        while let Some(admitted) = stops.run_until_cancelled(gate.admit()).await {
            let Ok((socket, remote)) = admitted else {
                door.seams().clock.sleep(ACCEPT_PAUSE).await;
                continue;
            };
            number += 1;
            let served = Box::pin(connection::serve(Arc::clone(&door), socket, remote, number));
            let (serving, running) = (serving.clone(), running.clone());
            door.seams().spawn("bolt-connection", async move {
                if let Some(Err(error)) = serving.run_until_cancelled(served).await {
                    tracing::debug!(%remote, %error, "a Bolt connection has ended");
                }
                drop(running);
            });
        }
        drop((gate, running));
        all_ended.recv().await;
    }
}
