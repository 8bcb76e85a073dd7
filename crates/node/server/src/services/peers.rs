//! The services that other nodes call.

use std::sync::Arc;

use engram_api::admin::disk::NodeDiskService;
use engram_api::base::Base;
use engram_api::base::access::TellSteward;
use engram_api::base::peer_method::PeerService;
use engram_api::graph::spread::{SPREAD_MESSAGE_BYTES_MAX, SpreadService};
use engram_cluster::routing::{ForwardService, MESSAGE_BYTES_MAX};
use engram_cluster::staging::TablesService;
use engram_cluster::transport::CallHandler;
use engram_proto::peer::forward_server::{Forward as _, ForwardServer};
use engram_proto::peer::node_activity_server::NodeActivityServer;
use engram_proto::peer::node_disk_server::NodeDiskServer;
use engram_proto::peer::overlay_server::OverlayServer;
use engram_proto::peer::spread_server::SpreadServer;
use engram_proto::peer::volatile_server::VolatileServer;
use engram_proto::peer::{call, call_answer};
use engram_query::bolt_routes::GetBoltAddress;
use engram_query::{NodeActivityService, QueryRoom};
use tonic::service::Routes;
use tonic::{Request, Status};

use super::Services;
use super::tickets::RedeemTicket;

/// The methods that are also called over a stream.
struct Streamed {
    forward: ForwardService,
    spreads: SpreadService,
}

#[tonic::async_trait]
impl CallHandler for Streamed {
    async fn handle(&self, request: call::Request) -> Result<call_answer::Response, Status> {
        use call_answer::Response;
        Ok(match request {
            call::Request::Read(it) => {
                let response = self.forward.read(Request::new(*it)).await?;
                Response::Read(Box::new(response.into_inner()))
            }
            call::Request::Confirm(it) => {
                Response::Confirm(self.forward.confirm(Request::new(it)).await?.into_inner())
            }
            call::Request::Letter(it) => Response::Letter(self.spreads.take(it).await?),
        })
    }

    fn patience(&self, request: &call::Request) -> std::time::Duration {
        SpreadService::patience(request)
    }
}

fn forward_service(services: &Services) -> ForwardService {
    let here = services.base.router().here().clone();
    ForwardService::new(here, Arc::clone(&services.for_peers.clocks))
}

impl Services {
    /// Answers the short calls of other nodes.
    pub(crate) fn call_handler(&self) -> Arc<dyn CallHandler> {
        Arc::new(Streamed {
            forward: forward_service(self),
            spreads: SpreadService::new(self.for_peers.spreads.clone()),
        })
    }
}

/// Adds what other nodes call, besides Raft and the control plane.
#[must_use]
pub fn peer_services(routes: Routes, services: &Arc<Services>) -> Routes {
    let forward = ForwardServer::new(forward_service(services))
        .max_decoding_message_size(MESSAGE_BYTES_MAX)
        .max_encoding_message_size(MESSAGE_BYTES_MAX);
    let overlay = OverlayServer::new(services.for_peers.overlay.clone())
        .max_decoding_message_size(MESSAGE_BYTES_MAX)
        .max_encoding_message_size(MESSAGE_BYTES_MAX);
    let spread = SpreadServer::new(SpreadService::new(services.for_peers.spreads.clone()))
        .max_decoding_message_size(SPREAD_MESSAGE_BYTES_MAX)
        .max_encoding_message_size(SPREAD_MESSAGE_BYTES_MAX);
    let tables = TablesService::server(
        services.base.inner.staging.clone(),
        services.for_peers.pace.clone(),
    );
    let disk = NodeDiskServer::new(NodeDiskService(
        services.admin.reclaimer().clone(),
        services.base.inner.staging.clone(),
    ));
    let activity = NodeActivityServer::new(NodeActivityService(QueryRoom::clone(&services.query)))
        .max_encoding_message_size(MESSAGE_BYTES_MAX);
    let volatile = services.base.router().here().volatile();
    volatile.connect(Arc::clone(&services.base.inner.links));
    routes
        .add_service(VolatileServer::from_arc(Arc::clone(volatile)))
        .add_service(disk)
        .add_service(activity)
        .add_service(PeerService(GetBoltAddress(QueryRoom::clone(
            &services.query,
        ))))
        .add_service(PeerService(TellSteward(Base::clone(&services.base))))
        .add_service(PeerService(RedeemTicket(services.clone())))
        .add_service(forward)
        .add_service(tables)
        .add_service(overlay)
        .add_service(spread)
}
