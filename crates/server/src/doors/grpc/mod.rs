//! The gRPC door: the services of `engram.v1` as they are mounted on the client port.

pub(crate) mod guard;
mod pipeline;
mod services;

use engram_cluster::routing::MESSAGE_BYTES_MAX;
use engram_proto::v1::cluster_server::ClusterServer;
use engram_proto::v1::consolidation_server::ConsolidationServer;
use engram_proto::v1::edits_server::EditsServer;
use engram_proto::v1::history_server::HistoryServer;
use engram_proto::v1::lookup_server::LookupServer;
use engram_proto::v1::memories_server::MemoriesServer;
use engram_proto::v1::spaces_server::SpacesServer;
use engram_proto::v1::splits_server::SplitsServer;
use engram_proto::v1::sync_server::SyncServer;
use engram_proto::v1::tenancy_server::TenancyServer;
use engram_proto::v1::text_server::TextServer;
use tonic::service::Routes;

use crate::api::Services;

/// Adds what clients call.
#[must_use]
pub fn client_services(routes: Routes, services: &Services) -> Routes {
    let memories = MemoriesServer::new(services.clone())
        .max_decoding_message_size(MESSAGE_BYTES_MAX)
        .max_encoding_message_size(MESSAGE_BYTES_MAX);
    let lookup = LookupServer::new(services.clone()).max_encoding_message_size(MESSAGE_BYTES_MAX);
    let edits = EditsServer::new(services.clone());
    let cluster = ClusterServer::new(services.clone()).max_encoding_message_size(MESSAGE_BYTES_MAX);
    let text = TextServer::new(services.clone())
        .max_decoding_message_size(MESSAGE_BYTES_MAX)
        .max_encoding_message_size(MESSAGE_BYTES_MAX);
    let history = HistoryServer::new(services.clone()).max_encoding_message_size(MESSAGE_BYTES_MAX);
    let sync = SyncServer::new(services.clone())
        .max_decoding_message_size(MESSAGE_BYTES_MAX)
        .max_encoding_message_size(MESSAGE_BYTES_MAX);
    let consolidation = ConsolidationServer::new(services.clone())
        .max_decoding_message_size(MESSAGE_BYTES_MAX)
        .max_encoding_message_size(MESSAGE_BYTES_MAX);
    routes
        .add_service(memories)
        .add_service(lookup)
        .add_service(edits)
        .add_service(text)
        .add_service(history)
        .add_service(sync)
        .add_service(consolidation)
        .add_service(SpacesServer::new(services.clone()))
        .add_service(SplitsServer::new(services.clone()))
        .add_service(TenancyServer::new(services.clone()))
        .add_service(cluster)
}
