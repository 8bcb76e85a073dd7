//! Three etcd processes on free loopback ports, and as much of etcd's gRPC API as a put and a watch take.

use std::net::TcpListener;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use anyhow::Context as _;
use engram_cluster::seams::Seams;
use engram_demo::harness::wait::until;
use futures::{StreamExt as _, stream};
use http::uri::PathAndQuery;
use tonic::client::Grpc;
use tonic::transport::{Channel, Endpoint};
use tonic::{Request, Streaming};
use tonic_prost::ProstCodec;

const LIMIT: Duration = Duration::from_secs(30);

#[derive(Clone, PartialEq, prost::Message)]
struct PutRequest {
    #[prost(bytes = "vec", tag = "1")]
    key: Vec<u8>,
    #[prost(bytes = "vec", tag = "2")]
    value: Vec<u8>,
}

/// A message without fields, or one whose fields are not looked at.
#[derive(Clone, PartialEq, prost::Message)]
struct Empty {}

#[derive(Clone, PartialEq, prost::Message)]
struct StatusResponse {
    #[prost(message, optional, tag = "1")]
    header: Option<Header>,
    #[prost(uint64, tag = "4")]
    leader: u64,
}

#[derive(Clone, PartialEq, prost::Message)]
struct Header {
    #[prost(uint64, tag = "2")]
    member_id: u64,
}

#[derive(Clone, PartialEq, prost::Message)]
struct WatchRequest {
    #[prost(message, optional, tag = "1")]
    create: Option<KeyRange>,
}

#[derive(Clone, PartialEq, prost::Message)]
struct KeyRange {
    #[prost(string, tag = "1")]
    start: String,
    #[prost(string, tag = "2")]
    end: String,
}

#[derive(Clone, PartialEq, prost::Message)]
pub struct WatchResponse {
    #[prost(bool, tag = "3")]
    created: bool,
    #[prost(message, repeated, tag = "11")]
    events: Vec<Event>,
}

#[derive(Clone, PartialEq, prost::Message)]
struct Event {
    #[prost(message, optional, tag = "2")]
    entry: Option<Entry>,
}

#[derive(Clone, PartialEq, prost::Message)]
struct Entry {
    #[prost(string, tag = "1")]
    key: String,
}

impl WatchResponse {
    /// The keys that were written.
    pub fn keys(&self) -> impl Iterator<Item = &str> {
        let entries = self.events.iter().flat_map(|event| &event.entry);
        entries.map(|entry| entry.key.as_str())
    }
}

/// The processes. Dropping it kills them.
pub struct Cluster {
    nodes: Vec<Child>,
    channels: Vec<Channel>,
}

impl Drop for Cluster {
    fn drop(&mut self) {
        for node in &mut self.nodes {
            drop(node.kill());
            drop(node.wait());
        }
    }
}

fn free_port() -> anyhow::Result<u16> {
    Ok(TcpListener::bind("127.0.0.1:0")?.local_addr()?.port())
}

impl Cluster {
    /// Default settings but for addresses and directories.
    pub async fn start(binary: &Path, directory: &Path, seams: &Seams) -> anyhow::Result<Self> {
        let mut ports = Vec::new();
        for _ in 0..3 {
            ports.push((free_port()?, free_port()?));
        }
        let url = |port: u16| format!("http://127.0.0.1:{port}");
        let members: Vec<String> = ports
            .iter()
            .enumerate()
            .map(|(number, (_, peer))| format!("n{number}={}", url(*peer)))
            .collect();
        let mut cluster = Self {
            nodes: Vec::new(),
            channels: Vec::new(),
        };
        for (number, (client, peer)) in ports.iter().enumerate() {
            let log = std::fs::File::create(directory.join(format!("etcd-{number}.log")))?;
            let child = Command::new(binary)
                .args(["--name", &format!("n{number}")])
                .arg("--data-dir")
                .arg(directory.join(format!("etcd-{number}")))
                .args(["--listen-client-urls", &url(*client)])
                .args(["--advertise-client-urls", &url(*client)])
                .args(["--listen-peer-urls", &url(*peer)])
                .args(["--initial-advertise-peer-urls", &url(*peer)])
                .args(["--initial-cluster", &members.join(",")])
                .stdin(Stdio::null())
                .stdout(log.try_clone()?)
                .stderr(log)
                .spawn();
            cluster.nodes.push(child.context("etcd (etcd-server)")?);
            cluster
                .channels
                .push(Endpoint::from_shared(url(*client))?.connect_lazy());
        }
        let probe = async || put(&cluster.channels[0], b"probe", b"1").await.ok();
        until(&*seams.clock, LIMIT, "etcd did not take a write", probe).await?;
        Ok(cluster)
    }

    /// One connection to each node.
    #[must_use]
    pub fn channels(&self) -> &[Channel] {
        &self.channels
    }

    /// The leader's index in [`Self::channels`].
    pub async fn leader(&self) -> anyhow::Result<usize> {
        for (index, channel) in self.channels.iter().enumerate() {
            let path = "/etcdserverpb.Maintenance/Status";
            let status: StatusResponse = call(channel, path, Empty {}).await?;
            if status.header.map(|header| header.member_id) == Some(status.leader) {
                return Ok(index);
            }
        }
        anyhow::bail!("etcd has no leader")
    }
}

async fn ready(channel: &Channel) -> anyhow::Result<Grpc<Channel>> {
    let mut client = Grpc::new(channel.clone());
    client.ready().await.context("etcd is not ready")?;
    Ok(client)
}

async fn call<Q, A>(channel: &Channel, path: &'static str, request: Q) -> anyhow::Result<A>
where
    Q: prost::Message + 'static,
    A: prost::Message + Default + 'static,
{
    let (mut client, codec) = (ready(channel).await?, ProstCodec::<Q, A>::default());
    let answer = client.unary(
        Request::new(request),
        PathAndQuery::from_static(path),
        codec,
    );
    Ok(answer.await.context(path)?.into_inner())
}

pub async fn put(channel: &Channel, key: &[u8], value: &[u8]) -> anyhow::Result<()> {
    let request = PutRequest {
        key: key.to_vec(),
        value: value.to_vec(),
    };
    let Empty {} = call(channel, "/etcdserverpb.KV/Put", request).await?;
    Ok(())
}

/// Watches the keys that begin with a digit, from now on.
pub async fn watch(channel: &Channel) -> anyhow::Result<Streaming<WatchResponse>> {
    let create = Some(KeyRange {
        start: "0".into(),
        end: ":".into(),
    });
    let requests = stream::iter([WatchRequest { create }]).chain(stream::pending());
    let path = PathAndQuery::from_static("/etcdserverpb.Watch/Watch");
    let codec = ProstCodec::<WatchRequest, WatchResponse>::default();
    let mut client = ready(channel).await?;
    let opened = client.streaming(Request::new(requests), path, codec).await;
    let mut responses = opened.context("a watch of etcd")?.into_inner();
    let first = responses.message().await?;
    anyhow::ensure!(first.is_some_and(|it| it.created), "etcd refused a watch");
    Ok(responses)
}
