//! The services that other nodes call.

use engram_cluster::routing::{ForwardService, MESSAGE_BYTES_MAX};
use engram_cluster::staging::TablesService;
use engram_proto::peer::forward_server::ForwardServer;
use engram_proto::peer::node_disk_server::NodeDiskServer;
use engram_proto::peer::overlay_server::OverlayServer;
use engram_proto::peer::spread_rounds_server::SpreadRoundsServer;
use engram_proto::peer::spread_server::SpreadServer;
use engram_proto::peer::volatile_server::VolatileServer;
use tonic::service::Routes;

use super::Services;
use super::disk::NodeDiskService;
use super::spread::{SPREAD_MESSAGE_BYTES_MAX, SpreadService};

/// Adds what other nodes call, besides Raft and the control plane.
#[must_use]
pub fn peer_services(routes: Routes, services: &Services) -> Routes {
    let here = services.router().here().clone();
    let clocks = std::sync::Arc::clone(&services.inner.clocks);
    let forward = ForwardServer::new(ForwardService::new(here, clocks))
        .max_decoding_message_size(MESSAGE_BYTES_MAX)
        .max_encoding_message_size(MESSAGE_BYTES_MAX);
    let overlay = OverlayServer::new(services.inner.overlay.clone())
        .max_decoding_message_size(MESSAGE_BYTES_MAX)
        .max_encoding_message_size(MESSAGE_BYTES_MAX);
    let spread = SpreadServer::new(SpreadService::new(services.inner.spreads.clone()))
        .max_decoding_message_size(SPREAD_MESSAGE_BYTES_MAX)
        .max_encoding_message_size(SPREAD_MESSAGE_BYTES_MAX);
    let rounds = SpreadRoundsServer::new(services.inner.spreads.rounds().clone())
        .max_decoding_message_size(SPREAD_MESSAGE_BYTES_MAX)
        .max_encoding_message_size(SPREAD_MESSAGE_BYTES_MAX);
    let tables = TablesService::server(services.inner.staging.clone(), services.inner.pace.clone());
    let disk = NodeDiskServer::new(NodeDiskService(services.reclaimer().clone()));
    let volatile = services.router().here().volatile();
    volatile.connect(std::sync::Arc::clone(&services.inner.links));
    routes
        .add_service(VolatileServer::from_arc(std::sync::Arc::clone(volatile)))
        .add_service(disk)
        .add_service(forward)
        .add_service(tables)
        .add_service(overlay)
        .add_service(spread)
        .add_service(rounds)
}
