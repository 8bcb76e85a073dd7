//! The ports of real processes as stock gRPC clients see them: errors, idle connections, large replies,
//! timeouts, health and reflection.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use engram_api::tokens::{self, Role};
use engram_client::{Client, Outcome, types as v1};
use engram_cluster::config::StartArgs;
use engram_cluster::os;
use engram_cluster::seams::Seams;
use engram_cluster::seams::descriptors::Budget;
use engram_core::storage::RocksOptions;
use engram_demo::harness::processes::{Addresses, Fate, LocalCluster};
use engram_demo::harness::wait::until;
use futures::{StreamExt as _, stream};
use prost::Message as _;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::transport::{Channel, Endpoint};
use tonic::{Code, Request, Status};
use tonic_health::pb::health_client::HealthClient;
use tonic_health::pb::{HealthCheckRequest, health_check_response::ServingStatus};
use tonic_reflection::pb::v1 as reflection;
use v1::memories_client::MemoriesClient;

const ENGRAM: &str = env!("CARGO_BIN_EXE_engram");
const LIMIT: Duration = Duration::from_secs(60);
const SPACE: &str = "test";
/// The HTTP/2 preface and an empty SETTINGS frame.
const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0";

struct Nodes {
    cluster: LocalCluster,
    seams: Seams,
    _directory: tempfile::TempDir,
}

impl Nodes {
    async fn start(nodes: usize, options: &[&str]) -> Self {
        Self::start_with(Path::new(ENGRAM), nodes, options).await
    }

    async fn start_with(binary: &Path, nodes: usize, options: &[&str]) -> Self {
        let directory = tempfile::tempdir().expect("a temporary directory");
        let seams = os::seams(RocksOptions::default());
        let clock = seams.clock.clone();
        let cluster = LocalCluster::new(binary, directory.path(), nodes, Fate::Bound, clock);
        let mut cluster = cluster.with_options(options);
        cluster.start().await.expect("the nodes start");
        Self {
            cluster,
            seams,
            _directory: directory,
        }
    }

    fn at(&self, index: usize) -> &Addresses {
        self.cluster.addresses(index).expect("it has started")
    }

    fn client(&self) -> Client {
        let client = self.cluster.client().expect("a client");
        client.with_deadline(LIMIT)
    }

    /// A client that reports its first failed attempt.
    fn client_without_retries(&self) -> Client {
        let builder = Client::builder()
            .endpoint(&self.at(0).client)
            .routing(false);
        let builder = builder.retry_budget(0).deadline(LIMIT);
        builder.attempt_timeout(LIMIT).build().expect("a client")
    }

    /// A connection like a stock client's: with a user agent of its own, and a limit of 4 MiB on replies.
    fn stock(&self, index: usize) -> Channel {
        let endpoint = self.endpoint(index).user_agent("grpc-go/1.70.0");
        endpoint.expect("a user agent").connect_lazy()
    }

    fn endpoint(&self, index: usize) -> Endpoint {
        Endpoint::from_shared(format!("http://{}", self.at(index).client)).expect("an address")
    }

    async fn wait<T>(&self, what: &str, look: impl AsyncFnMut() -> Option<T>) -> T {
        let found = until(&*self.seams.clock, LIMIT, what, look).await;
        found.unwrap_or_else(|late| panic!("{late}"))
    }

    /// Creates the space with one partition, and returns the position of the node that has it.
    async fn create_space(&self) -> usize {
        let client = self.client();
        self.wait("the space had no primary", async || {
            client.create_space(new_space()).await.ok()?;
            let partitions = client.partitions(Some(SPACE)).await.ok()?;
            self.cluster.index_of(partitions.first()?.primary)
        })
        .await
    }

    /// The sum of the first node's series of that name which have all of these labels.
    async fn metric(&self, name: &str, labels: &[&str]) -> usize {
        let request = b"GET /metrics HTTP/1.1\r\nhost: engram\r\nconnection: close\r\n\r\n";
        let page = self
            .read_to_end(open(&self.at(0).http, request).await)
            .await;
        let page = String::from_utf8(page).expect("text");
        let name = format!("{name}{{");
        let series = page.lines().filter(|line| {
            line.starts_with(&name) && labels.iter().all(|label| line.contains(label))
        });
        let values = series.filter_map(|line| line.rsplit(' ').next()?.parse::<usize>().ok());
        values.sum()
    }

    async fn closed(&self, port: &str, reason: &str) -> usize {
        let (port, reason) = (format!("port=\"{port}\""), format!("reason=\"{reason}\""));
        self.metric("engram_connections_closed_total", &[&port, &reason])
            .await
    }

    /// Everything that the node sends until it closes the connection.
    async fn read_to_end(&self, mut stream: TcpStream) -> Vec<u8> {
        let mut bytes = Vec::new();
        let ended = self.seams.timeout(LIMIT, stream.read_to_end(&mut bytes));
        // A reset also ends it.
        drop(ended.await.expect("the node closes the connection"));
        bytes
    }
}

async fn open(address: &str, greeting: &[u8]) -> TcpStream {
    let mut stream = TcpStream::connect(address).await.expect("it listens");
    stream.write_all(greeting).await.expect("sent");
    stream
}

fn new_space() -> v1::CreateSpaceRequest {
    v1::CreateSpaceRequest {
        name: SPACE.into(),
        dimension: 2,
        partitions: 1,
        replicas: 1,
        if_not_exists: true,
        ..Default::default()
    }
}

fn memory(id: impl Into<String>, content_bytes: usize) -> v1::Memory {
    v1::Memory {
        id: id.into(),
        content: "x".repeat(content_bytes),
        embedding: vec![1.0, 0.5],
        ..Default::default()
    }
}

fn get(space: &str, ids: impl IntoIterator<Item = usize>) -> v1::GetRequest {
    v1::GetRequest {
        space: space.into(),
        ids: ids.into_iter().map(|id| id.to_string()).collect(),
        ..Default::default()
    }
}

/// Reads the details as Go and Python do: a `google.rpc.Status` that agrees with the call's own status.
fn standard_detail(status: &Status) -> v1::ErrorDetail {
    let rich = tonic_types::Status::decode(status.details());
    let rich = rich.unwrap_or_else(|_| panic!("no google.rpc.Status in {status:?}"));
    assert_eq!(rich.code, i32::from(status.code()), "{status:?}");
    assert_eq!(rich.message, status.message());
    let [detail] = rich.details.as_slice() else {
        panic!("not one detail: {rich:?}");
    };
    assert_eq!(detail.type_url, "type.googleapis.com/engram.v1.ErrorDetail");
    v1::ErrorDetail::decode(detail.value.as_slice()).expect("an ErrorDetail")
}

#[tokio::test]
async fn every_client_can_read_an_error() {
    let nodes = Nodes::start(1, &[]).await;
    let mut stock = MemoriesClient::new(nodes.stock(0));
    for name in ["absent".to_owned(), "é".repeat(50_000)] {
        let status = stock.get(get(&name, [1])).await.unwrap_err();
        assert_eq!(status.code(), Code::NotFound);
        assert_eq!(standard_detail(&status).code, "UNKNOWN_SPACE");
    }

    // This one fails after its headers, in the trailers.
    let batch = v1::ImportBatch {
        space: "absent".into(),
        ..Default::default()
    };
    let acks = stock.import(stream::iter([batch])).await.unwrap();
    let status = acks.into_inner().message().await.unwrap_err();
    assert_eq!(standard_detail(&status).code, "UNKNOWN_SPACE");

    // A client that is generated with tonic, and sends its default user agent.
    let mut generated = MemoriesClient::new(nodes.endpoint(0).connect_lazy());
    let status = generated.get(get("absent", [1])).await.unwrap_err();
    assert_eq!(standard_detail(&status).code, "UNKNOWN_SPACE");

    // One id goes over the pipeline, two are a call of their own.
    for ids in [0..1, 0..2] {
        let error = nodes
            .client()
            .space("absent")
            .get_with(get("", ids))
            .await
            .unwrap_err();
        assert_eq!(
            (&*error.code, error.outcome),
            ("UNKNOWN_SPACE", Outcome::NotApplied)
        );
    }
}

#[tokio::test]
async fn a_token_leaves_in_clear_only_when_that_is_allowed() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("tokens");
    std::fs::write(&file, tokens::line("root", Role::Admin, "secret")).unwrap();
    let nodes = Nodes::start(1, &["--insecure", "--token-file", file.to_str().unwrap()]).await;
    let status = MemoriesClient::new(nodes.stock(0))
        .get(get(SPACE, [1]))
        .await
        .unwrap_err();
    assert_eq!(status.code(), Code::Unauthenticated);
    assert_eq!(standard_detail(&status).code, "TOKEN_REQUIRED");

    let list = |endpoint: &str, options: &[&str]| {
        let mut command = Command::new(ENGRAM);
        command
            .args(["space", "list", "--endpoint", endpoint])
            .args(options);
        command.env("ENGRAM_TOKEN", "secret").output().unwrap()
    };
    let loopback = &nodes.at(0).client;
    assert!(list(loopback, &[]).status.success());
    // Not a loopback address, though it reaches this machine.
    let other = loopback.replace("127.0.0.1", "0.0.0.0");
    let refused = list(&other, &[]);
    let said = String::from_utf8_lossy(&refused.stderr);
    assert!(!refused.status.success());
    assert!(
        said.contains("--ca") && said.contains("--allow-plaintext-token"),
        "{said}"
    );
    assert!(list(&other, &["--allow-plaintext-token"]).status.success());
}

/// A program that runs `engram` under a hard limit of 1,024 open files and a lower soft limit.
fn limited_binary(directory: &Path) -> PathBuf {
    let path = directory.join("engram");
    let script = "#!/bin/sh\nulimit -n 1024 && ulimit -Sn 256 && exec \"$0.real\" \"$@\"\n";
    std::os::unix::fs::symlink(ENGRAM, path.with_extension("real")).expect("a link");
    // Written by a child: a file that another test's fork holds open for writing cannot be run.
    let write = r#"printf %s "$1" > "$0" && chmod +x "$0""#;
    let written = Command::new("sh")
        .args(["-c", write])
        .arg(&path)
        .arg(script)
        .status();
    assert!(written.expect("a shell").success());
    path
}

#[tokio::test]
async fn idle_connections_lock_out_neither_clients_nor_peers() {
    const IDLE: usize = 1_100;
    assert!(
        Budget::claim().limit >= 4_096,
        "this test needs a hard limit of 4,096 open files"
    );
    let directory = tempfile::tempdir().unwrap();
    // Nothing expires: room is made by eviction alone.
    let options = ["--handshake-timeout-millis", "600000"];
    let mut nodes = Nodes::start_with(&limited_binary(directory.path()), 1, &options).await;
    nodes.create_space().await;
    let early = nodes.client_without_retries().space(SPACE);
    early.remember(memory("before", 1)).await.unwrap();

    let at = nodes.at(0).clone();
    let flood = async |address: &str, greetings: Vec<&[u8]>| {
        let mut held = Vec::new();
        for greeting in greetings.iter().cycle().take(IDLE) {
            held.push(open(address, greeting).await);
        }
        held
    };
    let floods = async {
        tokio::join!(
            flood(&at.client, vec![&PREFACE[..0], &PREFACE[..5], PREFACE]),
            flood(&at.peer, vec![&PREFACE[..0], &PREFACE[..0], PREFACE]),
            flood(
                &at.http,
                ["", "", "", "", "GET /"].map(str::as_bytes).to_vec()
            ),
        )
    };
    let _held = nodes
        .seams
        .timeout(LIMIT, floods)
        .await
        .expect("the ports keep accepting");

    early.remember(memory("during", 1)).await.unwrap();
    let late = nodes.client_without_retries().space(SPACE);
    late.remember(memory("late", 1)).await.unwrap();
    // A join needs the peer port, and files on the node that is joined.
    nodes.cluster.add().await.expect("a node joins");

    assert!(nodes.closed("client", "evicted").await > IDLE / 2);
    assert_eq!(nodes.metric("engram_accept_errors_total", &[]).await, 0);
    assert!(nodes.metric("engram_connections", &[]).await <= 384);
    let max = nodes.metric("engram_connections_max", &[]).await;
    assert!(
        max > 256,
        "the soft limit was not raised: {max} connections"
    );
}

#[tokio::test]
async fn idle_connections_expire_and_open_streams_do_not() {
    let options = [
        "--handshake-timeout-millis",
        "1000",
        "--idle-timeout-millis",
        "300",
    ];
    let nodes = Nodes::start(1, &options).await;
    nodes.create_space().await;
    let (calls, outgoing) = mpsc::channel(1);
    let mut piped = MemoriesClient::new(nodes.stock(0));
    let answers = piped.pipeline(ReceiverStream::new(outgoing)).await.unwrap();
    let (batches, outgoing) = mpsc::channel(1);
    let mut importing = MemoriesClient::new(nodes.stock(0));
    let acks = importing
        .import(ReceiverStream::new(outgoing))
        .await
        .unwrap();
    let (client, mut stock) = (
        nodes.client_without_retries(),
        MemoriesClient::new(nodes.stock(0)),
    );
    client.status().await.unwrap();
    stock.get(get(SPACE, [1])).await.unwrap();

    let at = nodes.at(0);
    let greeted = open(&at.client, PREFACE).await;
    let mut idle = vec![open(&at.http, b"GET /livez HTTP/1.1\r\nhost: engram\r\n\r\n").await];
    for address in [&at.client, &at.peer, &at.http] {
        idle.push(open(address, b"").await);
        idle.push(open(address, &PREFACE[..2]).await);
    }
    for stream in idle {
        nodes.read_to_end(stream).await;
    }
    let go_away = b"\0\0\x08\x07\0\0\0\0\0";
    let said = nodes.read_to_end(greeted).await;
    assert!(said.windows(go_away.len()).any(|bytes| bytes == go_away));
    nodes
        .wait("more than the two streams stayed", async || {
            (nodes.metric("engram_connections", &["client"]).await == 2).then_some(())
        })
        .await;
    assert!(nodes.closed("client", "idle").await >= 2);
    assert_eq!(nodes.closed("peer", "handshake").await, 2);

    // Neither retries, so a closed connection must go unnoticed.
    client.space(SPACE).remember(memory("1", 1)).await.unwrap();
    assert_eq!(
        stock
            .get(get(SPACE, [1]))
            .await
            .unwrap()
            .into_inner()
            .memories
            .len(),
        1
    );

    let call = v1::Call {
        request: Some(v1::call::Request::Get(get(SPACE, [1]))),
        ..Default::default()
    };
    let frame = v1::Calls {
        calls: vec![call],
        ..Default::default()
    };
    calls.send(frame).await.unwrap();
    let answers = answers
        .into_inner()
        .message()
        .await
        .unwrap()
        .unwrap()
        .answers;
    assert!(matches!(
        answers[0].answer,
        Some(v1::call_answer::Answer::Got(_))
    ));
    let batch = v1::ImportBatch {
        space: SPACE.into(),
        memories: vec![memory("2", 1)],
        ..Default::default()
    };
    batches.send(batch).await.unwrap();
    assert_eq!(
        acks.into_inner().message().await.unwrap().unwrap().memories,
        1
    );
}

#[tokio::test]
async fn a_call_that_meets_a_closing_connection_is_known_not_to_be_applied() {
    let nodes = Nodes::start(1, &["--idle-timeout-millis", "1"]).await;
    nodes.create_space().await;
    let builder = Client::builder()
        .endpoint(&nodes.at(0).client)
        .routing(false);
    let builder = builder.pipelined(false).retry_budget(0).deadline(LIMIT);
    let space = builder.attempt_timeout(LIMIT).build().unwrap().space(SPACE);
    for id in 0..200_u64 {
        let written = space.remember(memory(id.to_string(), 1)).await;
        if let Err(error) = written {
            assert!(
                error.retryable && error.outcome == Outcome::NotApplied,
                "{error:?}"
            );
            let found = nodes.client().space(SPACE).get(&id.to_string()).await;
            assert_eq!(found.unwrap(), None);
        }
        nodes.seams.clock.sleep(Duration::from_millis(id % 4)).await;
    }
    assert!(nodes.closed("client", "idle").await > 0);
}

#[tokio::test]
async fn idle_pipelines_make_room_and_busy_connections_do_not() {
    let nodes = Nodes::start(1, &["--client-connections-max", "2"]).await;
    nodes.create_space().await;
    let clients: Vec<_> = (0..3).map(|_| nodes.client().space(SPACE)).collect();
    for (id, client) in clients.iter().cycle().take(6).enumerate() {
        client.remember(memory(id.to_string(), 1)).await.unwrap();
    }
    assert!(nodes.closed("client", "evicted").await > 0);

    let mut imports = Vec::new();
    for _ in 0..2 {
        let mut stock = MemoriesClient::new(nodes.stock(0));
        let (batches, outgoing) = mpsc::channel(1);
        let acks = stock.import(ReceiverStream::new(outgoing)).await.unwrap();
        imports.push((batches, acks));
    }
    assert!(nodes.client_without_retries().status().await.is_err());
    assert!(nodes.closed("client", "refused").await > 0);
    imports.pop();
    nodes.client().status().await.unwrap();
}

#[tokio::test]
async fn large_replies_arrive_or_are_refused_for_good() {
    const MEMORIES: usize = 24;
    let nodes = Nodes::start(2, &[]).await;
    let holder = nodes.create_space().await;
    let space = nodes.client().space(SPACE);
    for id in 0..MEMORIES {
        space
            .remember(memory(id.to_string(), 1_000_000))
            .await
            .unwrap();
    }
    let recall = |limit| v1::RecallRequest {
        space: SPACE.into(),
        query: Some(v1::recall_request::Query::Like("0".into())),
        limit,
        with_content: true,
        ..Default::default()
    };
    let spread = v1::SpreadRequest {
        space: SPACE.into(),
        seeds: (0..MEMORIES)
            .map(|id| v1::Seed {
                id: id.to_string(),
                activation: None,
            })
            .collect(),
        hops: 1,
        with_content: true,
        ..Default::default()
    };
    for node in [holder, 1 - holder] {
        let mut stock = MemoriesClient::new(nodes.stock(node)).max_decoding_message_size(16 << 20);
        let large = stock.get(get(SPACE, 0..5)).await.unwrap();
        assert!(large.metadata().contains_key("engram-hint"));
        assert_eq!(large.into_inner().memories.len(), 5);

        let events = stock.spread(spread.clone()).await.unwrap().into_inner();
        let mut failures = events.filter_map(|event| std::future::ready(event.err()));
        for status in [
            failures.next().await.expect("the spread fails"),
            stock.get(get(SPACE, 0..MEMORIES)).await.unwrap_err(),
            stock.get(get(SPACE, [0; MEMORIES])).await.unwrap_err(),
            stock.recall(recall(MEMORIES as u32)).await.unwrap_err(),
        ] {
            let detail = standard_detail(&status);
            assert_eq!(
                (status.code(), &*detail.code),
                (Code::InvalidArgument, "TOO_LARGE")
            );
            assert!(!detail.retryable && detail.hint.contains("fewer ids"));
        }
    }
}

#[tokio::test]
async fn streams_stay_within_what_stock_clients_accept() {
    let nodes = Nodes::start(1, &[]).await;
    nodes.create_space().await;
    let mut stock = MemoriesClient::new(nodes.stock(0));
    let id = |number: usize| format!("{number:0>512}");
    let edge = |number: usize, relation: String| v1::ImportEdge {
        from: id(number / 64),
        to: id(number % 64),
        relation,
        ..Default::default()
    };
    let batch = |memories, edges| v1::ImportBatch {
        space: SPACE.into(),
        memories,
        edges,
        ..Default::default()
    };
    let batches = [
        batch((0..64).map(|it| memory(id(it), 1)).collect(), Vec::new()),
        batch(
            Vec::new(),
            (0..4_096).map(|it| edge(it, "r".repeat(128))).collect(),
        ),
        // Every reason quotes its relation.
        batch(
            Vec::new(),
            (0..100).map(|it| edge(it, "r".repeat(50_000))).collect(),
        ),
    ];
    let acks = stock
        .import(stream::iter(batches))
        .await
        .unwrap()
        .into_inner();
    let rejected: Vec<_> = acks.map(|ack| ack.unwrap().rejected.len()).collect().await;
    assert_eq!(rejected, [0, 0, 100]);

    let request = v1::ExportRequest {
        space: SPACE.into(),
        edges: true,
        ..Default::default()
    };
    let batches = stock.export(request).await.unwrap().into_inner();
    let edges: Vec<_> = batches
        .map(|batch| batch.unwrap().edges.len())
        .collect()
        .await;
    assert_eq!(edges.iter().sum::<usize>(), 4_096);
}

#[tokio::test]
async fn backup_chunks_stay_within_what_stock_clients_accept() {
    let directory = tempfile::tempdir().unwrap();
    let free = || Some("127.0.0.1:0".to_owned());
    let args = StartArgs {
        data_dir: Some(directory.path().into()),
        listen: free(),
        peer_listen: free(),
        http_listen: free(),
        ..StartArgs::default()
    };
    let mut config = args.resolve().unwrap();
    // Only its size ends a chunk.
    config.backup_cuts.chunk_bytes_mean = 1 << 31;
    let starting = engram_server::server::start(config, os::seams(RocksOptions::default()));
    let server = Box::pin(starting).await.unwrap();
    let address = server.addresses().client.clone();
    let client = Client::builder()
        .endpoint(&address)
        .deadline(LIMIT)
        .build()
        .unwrap();
    client.create_space(new_space()).await.unwrap();
    let space = client.space(SPACE);
    for id in 0..10 {
        space
            .remember(memory(format!("{id}"), 1_000_000))
            .await
            .unwrap();
    }

    let request = v1::BackUpRequest {
        space: SPACE.into(),
        partition: client.partitions(Some(SPACE)).await.unwrap()[0].id,
        ..Default::default()
    };
    let channel = Endpoint::from_shared(format!("http://{address}"))
        .unwrap()
        .connect_lazy();
    let mut events = MemoriesClient::new(channel)
        .back_up(request)
        .await
        .unwrap()
        .into_inner();
    let mut memories = Vec::new();
    while let Some(event) = events.message().await.unwrap() {
        if let Some(v1::back_up_event::Event::Chunk(chunk)) = event.event {
            memories.push(chunk.memories);
        }
    }
    // The first page ends between the second chunk and the third.
    assert_eq!(memories, [4, 4, 2]);
    drop(events);
    Box::pin(server.stop()).await;
}

#[tokio::test]
async fn a_request_that_outlasts_the_nodes_timeout_is_told_its_outcome() {
    let mut nodes = Nodes::start(2, &["--request-timeout-millis", "1000"]).await;
    let holder = nodes.create_space().await;
    let mut stock = MemoriesClient::new(nodes.stock(1 - holder));
    let write = || {
        let mut request = Request::new(v1::RememberRequest {
            space: SPACE.into(),
            memory: Some(memory("1", 1)),
            ..Default::default()
        });
        request.set_timeout(2 * LIMIT);
        request
    };
    nodes
        .wait("nothing was written", async || {
            stock.remember(write()).await.ok()
        })
        .await;
    nodes.cluster.kill(holder).unwrap();
    let status = stock.remember(write()).await.unwrap_err();
    assert_ne!(status.code(), Code::Cancelled, "{status:?}");
    let detail = standard_detail(&status);
    // The first is the failure of the search for an expired memory, which comes before the write.
    let codes = ["PARTITION_UNAVAILABLE", "NO_PRIMARY", "OUTCOME_UNKNOWN"];
    assert!(codes.contains(&&*detail.code), "{detail:?}");
}

#[tokio::test]
async fn health_and_reflection_know_every_service() {
    use reflection::server_reflection_request::MessageRequest;
    use reflection::server_reflection_response::MessageResponse;
    let nodes = Nodes::start(1, &[]).await;
    let mut health = HealthClient::new(nodes.stock(0));
    for service in [
        "",
        "engram.v1.Memories",
        "engram.v1.Spaces",
        "engram.v1.Cluster",
    ] {
        nodes
            .wait(&format!("{service:?} was not serving"), async || {
                let service = service.to_owned();
                let answer = health.check(HealthCheckRequest { service }).await.ok()?;
                (answer.into_inner().status() == ServingStatus::Serving).then_some(())
            })
            .await;
    }
    let mut client =
        reflection::server_reflection_client::ServerReflectionClient::new(nodes.stock(0));
    let mut ask = async |question| {
        let request = reflection::ServerReflectionRequest {
            host: String::new(),
            message_request: Some(question),
        };
        let answers = client
            .server_reflection_info(stream::iter([request]))
            .await
            .unwrap();
        answers
            .into_inner()
            .message()
            .await
            .unwrap()
            .unwrap()
            .message_response
    };
    let listed = ask(MessageRequest::ListServices(String::new())).await;
    let Some(MessageResponse::ListServicesResponse(listed)) = listed else {
        panic!("{listed:?}");
    };
    assert!(
        listed
            .service
            .iter()
            .any(|it| it.name == "grpc.health.v1.Health")
    );
    for service in listed.service {
        let file = ask(MessageRequest::FileContainingSymbol(service.name)).await;
        assert!(matches!(
            file,
            Some(MessageResponse::FileDescriptorResponse(_))
        ));
    }
}
