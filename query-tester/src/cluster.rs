//! Four real nodes in this process. The last one is drained, so it gets no data.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use engram_client::{Client, Error, SpaceClient, types as v1};
use engram_cluster::config::StartArgs;
use engram_cluster::os;
use engram_core::storage::RocksOptions;
use engram_demo::harness::wait::until;
use engram_server::server::{self, Server};
use tokio::runtime::{Builder, Runtime};

const NODES: usize = 4;
const DEADLINE: Duration = Duration::from_secs(30);

pub struct Cluster {
    /// Each with a client that asks no other.
    nodes: Vec<(Server, Client)>,
    spaces: AtomicU64,
    runtime: Runtime,
    _directory: tempfile::TempDir,
}

/// A new space, which is dropped with this.
pub struct Space<'c> {
    cluster: &'c Cluster,
    name: String,
    /// Through the node of its first partition.
    pub inside: SpaceClient,
    /// Through the node that holds none of it.
    pub outside: SpaceClient,
}

impl Cluster {
    pub fn start() -> Self {
        // Only one call runs at a time, and a second thread would cost handovers.
        let runtime = Builder::new_multi_thread()
            .worker_threads(1)
            .enable_all()
            .build()
            .expect("a runtime");
        let directory = tempfile::tempdir().expect("a directory");
        let nodes = runtime.block_on(Box::pin(start_nodes(directory.path())));
        Self {
            nodes,
            spaces: AtomicU64::new(0),
            runtime,
            _directory: directory,
        }
    }

    pub fn wait<T>(&self, call: impl Future<Output = T>) -> T {
        self.runtime.block_on(Box::pin(call))
    }

    /// `scope` is empty, or a scope in its braces.
    pub fn create(&self, partitions: u32, replicas: u32, scope: &str) -> Result<Space<'_>, Error> {
        let name = format!("s{}", self.spaces.fetch_add(1, Ordering::Relaxed));
        let (admin, (empty, outside)) = (&self.nodes[0].1, &self.nodes[NODES - 1]);
        let request = v1::CreateSpaceRequest {
            name: name.clone(),
            dimension: 1,
            partitions,
            replicas,
            ..Default::default()
        };
        self.wait(admin.create_space(request))?;
        let placed = self.wait(admin.partitions(Some(&name)))?;
        let held = |node: &Server| {
            let replicas = placed.iter().flat_map(|it| &it.replicas);
            replicas.filter(|it| it.node == node.node().0).count()
        };
        let holder = self.nodes.iter().find(|it| held(&it.0) > 0);
        let (holder, inside) = holder.expect("a node holds a partition");
        assert_eq!(held(empty), 0, "the drained node holds data: {placed:?}");
        assert!(
            replicas > 1 || partitions == 1 || held(holder) < placed.len(),
            "one node holds all partitions: {placed:?}"
        );
        let [inside, outside] = [inside, outside].map(|it| it.space(format!("{name}{scope}")));
        Ok(Space {
            cluster: self,
            name,
            inside,
            outside,
        })
    }
}

impl Drop for Space<'_> {
    fn drop(&mut self) {
        let admin = &self.cluster.nodes[0].1;
        if let Err(error) = self.cluster.wait(admin.drop_space(&self.name)) {
            eprintln!("cannot drop {}: {error}", self.name);
        }
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        let stops = Vec::from_iter(self.nodes.drain(..).map(|(mut server, _)| {
            // No node stays that could take over.
            server.set_shutdown_grace(Duration::ZERO);
            Box::pin(server.stop())
        }));
        self.wait(futures::future::join_all(stops));
    }
}

async fn start_nodes(directory: &std::path::Path) -> Vec<(Server, Client)> {
    let (mut nodes, seams) = (Vec::<(Server, Client)>::new(), || {
        os::seams(RocksOptions::default())
    });
    for number in 0..NODES {
        let free = || Some("127.0.0.1:0".to_owned());
        let mut args = StartArgs {
            data_dir: Some(directory.join(number.to_string())),
            listen: free(),
            peer_listen: free(),
            http_listen: free(),
            join: nodes.first().map(|it| vec![it.0.addresses().peer.clone()]),
            ..StartArgs::default()
        };
        // The first node always sends fragments. The others soon copy the columns of a space.
        args.memory.copy_memory_bytes = (number == 0).then_some(0);
        let starting = Box::pin(server::start(
            args.resolve().expect("valid options"),
            seams(),
        ));
        let server = starting.await.expect("the node starts");
        let client = Client::builder().endpoint(&server.addresses().client);
        let client = client.routing(false).deadline(DEADLINE).build();
        nodes.push((server, client.expect("a client")));
    }
    let drain = v1::SetNodeStateRequest {
        node: nodes[NODES - 1].0.node().0,
        state: v1::NodeState::Draining.into(),
        ..Default::default()
    };
    let is_formed = async || {
        for (_, client) in &nodes {
            (client.status().await.ok()?.nodes_alive as usize == NODES).then_some(())?;
        }
        nodes[0]
            .1
            .set_node_state(drain)
            .await
            .ok()?
            .done
            .then_some(())
    };
    let clock = seams().clock;
    let formed = until(&*clock, DEADLINE, "the cluster did not form", is_formed).await;
    formed.expect("a cluster");
    nodes
}
