use engram_core::storage::RocksOptions;
use metrics_exporter_prometheus::PrometheusBuilder;

use super::*;
use crate::control::{ClusterId, NodeRecord};
use crate::os;

const CLUSTER: ClusterId = ClusterId([5; 16]);

fn record(n: u64, address: SocketAddr) -> NodeRecord {
    NodeRecord {
        id: NodeId(n),
        identity: [n as u8; 16],
        client_address: String::new(),
        peer_address: address.to_string(),
        http_address: String::new(),
        zone: String::new(),
        version: String::new(),
        state: Default::default(),
    }
}

/// Nodes on loopback that share one map; those in `strangers` have another key.
async fn start(count: u64, strangers: &[u64], stop: &CancellationToken) -> Vec<Membership> {
    let seams = os::seams(RocksOptions::default());
    let mut sockets = Vec::new();
    let mut map = ClusterMap::default();
    for n in 1..=count {
        let socket = seams
            .net
            .datagrams("127.0.0.1:0")
            .await
            .expect("a free port");
        let address = socket.local_addr().expect("an address");
        map.nodes.insert(NodeId(n), record(n, address));
        sockets.push((n, address, socket));
    }
    let (_keep, map) = watch::channel(Arc::new(map));
    let of = |(n, address, socket): (u64, SocketAddr, Arc<dyn Datagrams>)| {
        let secret = strangers.contains(&n).then_some(&b"guessed"[..]);
        let options = MembershipOptions {
            local: NodeId(n),
            address,
            incarnation: 1,
            key: ClusterKey::derive(CLUSTER, secret),
            timing: SwimTiming::default(),
        };
        Membership::start(options, &seams, socket, map.clone(), stop.clone())
    };
    sockets.into_iter().map(of).collect()
}

async fn all_alive(member: &Membership, nodes: &[u64]) {
    let seen = |view: &Arc<LivenessView>| {
        nodes
            .iter()
            .all(|n| NodeId(*n) == member.local || view.get(&NodeId(*n)) == Some(&Liveness::Alive))
    };
    member
        .view
        .clone()
        .wait_for(seen)
        .await
        .expect("membership runs");
}

#[tokio::test]
async fn three_nodes_meet_over_udp() {
    let stop = CancellationToken::new();
    for member in &start(3, &[], &stop).await {
        all_alive(member, &[1, 2, 3]).await;
        assert_eq!(member.liveness(NodeId(9)), Liveness::Suspect);
    }
    stop.cancel();
}

/// No sleep ends.
struct StoppedClock;

#[async_trait::async_trait]
impl crate::seams::Clock for StoppedClock {
    fn wall_millis(&self) -> u64 {
        0
    }

    fn monotonic(&self) -> Duration {
        Duration::ZERO
    }

    async fn sleep(&self, _: Duration) {
        std::future::pending().await
    }
}

#[tokio::test]
async fn a_node_that_joins_is_found_alive_without_a_timer() {
    let system = os::seams(RocksOptions::default());
    let seams = Seams {
        clock: Arc::new(StoppedClock),
        ..system.clone()
    };
    let (publish, map) = watch::channel(Arc::new(ClusterMap::default()));
    let (stop, mut nodes) = (CancellationToken::new(), Vec::new());
    for n in 1..=3 {
        let socket = seams.net.datagrams("127.0.0.1:0").await.expect("a port");
        let address = socket.local_addr().expect("an address");
        let options = MembershipOptions {
            local: NodeId(n),
            address,
            incarnation: 1,
            key: ClusterKey::derive(CLUSTER, None),
            timing: SwimTiming::default(),
        };
        // A node starts to gossip before it has the map.
        let (own, empty) = watch::channel(Arc::new(ClusterMap::default()));
        let seen = if n == 1 { map.clone() } else { empty };
        nodes.push((
            Membership::start(options, &seams, socket, seen, stop.clone()),
            own,
        ));
        tokio::task::yield_now().await;
        publish.send_modify(|map| {
            Arc::make_mut(map)
                .nodes
                .insert(NodeId(n), record(n, address));
        });
    }
    let met = system.timeout(Duration::from_secs(60), all_alive(&nodes[0].0, &[2, 3]));
    met.await.expect("the first node finds the others");
    stop.cancel();
}

#[tokio::test]
async fn datagrams_of_another_key_are_dropped_and_counted() {
    let recorder = PrometheusBuilder::new().build_recorder();
    let handle = recorder.handle();
    // The test's runtime has one thread, so all its tasks count here.
    let _counting = metrics::set_default_local_recorder(&recorder);
    let stop = CancellationToken::new();
    let members = start(3, &[3], &stop).await;
    all_alive(&members[0], &[1, 2]).await;
    all_alive(&members[1], &[1, 2]).await;
    let clock = os::seams(RocksOptions::default()).clock;
    let forged = |text: String| {
        let line = text
            .lines()
            .find(|line| line.contains("why=\"forged\""))
            .map(str::to_owned);
        line.and_then(|line| line.rsplit(' ').next()?.parse::<u64>().ok())
            .unwrap_or(0)
    };
    // Node 3 greets both others, and both greet it.
    while forged(handle.render()) < 8 {
        clock.sleep(Duration::from_millis(10)).await;
    }
    for member in &members[..2] {
        assert_eq!(member.liveness(NodeId(3)), Liveness::Suspect);
        assert!(!member.view().contains_key(&NodeId(3)));
    }
    assert_eq!(members[2].liveness(NodeId(1)), Liveness::Suspect);
    stop.cancel();
}

/// A network in which `node-N` resolves to an IPv6 address and 10.0.0.N. Only the latter is reachable,
/// and leads to loopback.
struct Lan;

struct LanSocket(Arc<dyn Datagrams>);

#[async_trait::async_trait]
impl crate::seams::Net for Lan {
    async fn listen(&self, _: &str) -> std::io::Result<Box<dyn crate::seams::Listener>> {
        Err(std::io::ErrorKind::Unsupported.into())
    }

    async fn connect(&self, _: &str) -> std::io::Result<Box<dyn crate::seams::Stream>> {
        Err(std::io::ErrorKind::Unsupported.into())
    }

    async fn datagrams(&self, address: &str) -> std::io::Result<Arc<dyn Datagrams>> {
        let socket = os::seams(RocksOptions::default())
            .net
            .datagrams(address)
            .await?;
        Ok(Arc::new(LanSocket(socket)))
    }

    async fn resolve(&self, address: &str) -> std::io::Result<SocketAddr> {
        Ok(self.resolve_all(address).await?[0])
    }

    async fn resolve_all(&self, address: &str) -> std::io::Result<Vec<SocketAddr>> {
        let (n, port) = address["node-".len()..].split_once(':').expect("a port");
        let all = [format!("[fd00::{n}]:{port}"), format!("10.0.0.{n}:{port}")];
        Ok(all.map(|it| it.parse().expect("an address")).to_vec())
    }
}

#[async_trait::async_trait]
impl Datagrams for LanSocket {
    fn local_addr(&self) -> std::io::Result<SocketAddr> {
        self.0.local_addr()
    }

    async fn send_to(&self, bytes: &[u8], target: SocketAddr) -> std::io::Result<()> {
        if !target.to_string().starts_with("10.") {
            return Err(std::io::ErrorKind::HostUnreachable.into());
        }
        self.0
            .send_to(bytes, ([127, 0, 0, 1], target.port()).into())
            .await
    }

    async fn receive_from(&self, buffer: &mut [u8]) -> std::io::Result<(usize, SocketAddr)> {
        self.0.receive_from(buffer).await
    }
}

#[tokio::test]
async fn nodes_that_gossip_a_loopback_address_are_reached_by_name() {
    let seams = Seams {
        net: Arc::new(Lan),
        ..os::seams(RocksOptions::default())
    };
    let (mut map, mut sockets) = (ClusterMap::default(), Vec::new());
    for n in 1..=3 {
        let socket = seams.net.datagrams("127.0.0.1:0").await.expect("a port");
        let address = socket.local_addr().expect("an address");
        let mut node = record(n, address);
        node.peer_address = format!("node-{n}:{}", address.port());
        map.nodes.insert(NodeId(n), node);
        sockets.push((n, address.port(), socket));
    }
    let (_keep, full) = watch::channel(Arc::new(map));
    let stop = CancellationToken::new();
    let start = |(n, port, socket)| {
        let options = MembershipOptions {
            local: NodeId(n),
            address: ([127, 0, 1, 1], port).into(),
            incarnation: 1,
            key: ClusterKey::derive(CLUSTER, None),
            timing: SwimTiming::default(),
        };
        Membership::start(options, &seams, socket, full.clone(), stop.clone())
    };
    let members: Vec<_> = sockets.into_iter().map(start).collect();
    for member in &members {
        let met = seams.timeout(Duration::from_secs(60), all_alive(member, &[1, 2, 3]));
        met.await.expect("the nodes meet");
    }
    stop.cancel();
}
