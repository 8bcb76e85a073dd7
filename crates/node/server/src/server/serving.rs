//! What the node's two gRPC ports and its Bolt port offer.

use std::sync::Arc;

use engram_client::Direct;
use engram_cluster::bootstrap::service::BootstrapService;
use engram_cluster::control::service::ControlService;
use engram_cluster::liveness::Heartbeats;
use engram_cluster::seams::Listener;
use engram_cluster::telemetry::Observed;
use engram_cluster::transport::CallService;
use engram_cluster::transport::connections::{Gate, Port};
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;
use tonic::service::Routes;

use super::assembly::{Core, Parts};
use super::grpc::{self, Stops};
use super::ports::BoltPort;
use super::reflection;
use super::watchers::{self, NodeHealth};
use crate::doors::bolt::BoltDoor;
use crate::doors::direct::DirectDoor;
use crate::doors::grpc::client_services;
use crate::services::{Services, peer_services};

impl Parts {
    pub(super) fn gate(&self, listener: Box<dyn Listener>, port: Port) -> Gate {
        Gate::new(&self.seams, listener, port, self.config.connections)
    }

    pub(super) fn serve_peers(
        &self,
        listener: Box<dyn Listener>,
        core: &Core,
        beats: &Heartbeats,
        services: &Arc<Services>,
    ) -> (Stops, mpsc::Receiver<()>) {
        let raft = core.consensus.raft_service(Arc::new(beats.clone()));
        let routes = Routes::new(raft).add_service(ControlService::server(core.plane.clone()));
        let routes = routes.add_service(BootstrapService::of_member());
        let routes = peer_services(routes, services);
        let routes = Observed::new(routes.prepare(), services.base.telemetry());
        let stops = Stops::default();
        let cluster = self.member().cluster.0;
        let gate = self.gate(listener, Port::Peer);
        let calls = CallService::new(self.seams.clone(), services.call_handler());
        let routes = (routes, Some((calls, core.peers.clone())));
        let port = grpc::peer_port(&self.seams, gate, routes, cluster, &stops);
        let (running, done) = mpsc::channel(1);
        self.spawn_port("peer-port", port, running);
        (stops, done)
    }

    pub(super) fn serve_clients(
        &self,
        (listener, bolt): (Box<dyn Listener>, Option<BoltPort>),
        services: &Arc<Services>,
        health: &Arc<NodeHealth>,
        stops: &Stops,
        background: &CancellationToken,
    ) -> (Arc<dyn Direct>, mpsc::Receiver<()>) {
        let (reporter, health_service) = tonic_health::server::health_reporter();
        let report = watchers::report_health(
            self.seams.clone(),
            Arc::clone(health),
            reporter,
            background.clone(),
        );
        self.seams.spawn("health", report);
        let routes = client_services(reflection::routes().add_service(health_service), services);
        let routes = Observed::new(routes.prepare(), services.base.telemetry());
        let config = &self.config;
        let gate = self.gate(listener, Port::Client);
        let seams = &self.seams;
        let (running, done) = mpsc::channel(1);
        let direct = DirectDoor::new(services, config, stops.serving.clone(), running.downgrade());
        let port = grpc::client_port(seams, gate, routes, services, config, stops);
        if let Some(bolt) = bolt {
            let mut limits = config.connections;
            limits.idle_timeout = bolt.config.idle_timeout;
            let gate = Gate::new(seams, bolt.listener, Port::Bolt, limits);
            let door = BoltDoor::new(services, bolt.config, config.limits.request_timeout);
            let served = door.serve(gate, stops.serving.clone());
            self.spawn_port("bolt-port", served, running.clone());
            services.query.advertise_bolt(bolt.address);
        }
        self.spawn_port("client-port", port, running);
        (Arc::new(direct), done)
    }

    /// Drops `running` when the port has stopped.
    fn spawn_port(
        &self,
        name: &'static str,
        port: impl Future<Output = ()> + Send + 'static,
        running: mpsc::Sender<()>,
    ) {
        self.seams.spawn(name, async move {
            port.await;
            drop(running);
        });
    }
}
