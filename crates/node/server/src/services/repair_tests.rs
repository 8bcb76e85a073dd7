//! Repairs that are interrupted after their write, on a whole node in this process.

use std::path::PathBuf;
use std::time::Duration;

use engram_api::memories::MemoriesRoom;
use engram_cluster::config::StartArgs;
use engram_cluster::os;
use engram_core::storage::RocksOptions;
use engram_proto::v1;
use engram_proto::v1::cypher_client::CypherClient;
use engram_proto::v1::edits_client::EditsClient;
use engram_proto::v1::lookup_client::LookupClient;
use engram_proto::v1::memories_client::MemoriesClient;
use engram_proto::v1::spaces_client::SpacesClient;
use engram_proto::v1::text_client::TextClient;
use tempfile::TempDir;
use tonic::transport::{Channel, Endpoint};

use crate::embedding::Hashed;
use crate::server::{Server, start_with_embedders};

const SHORT: &str = "a letter by Byron";
const OLD_NAME: &str = "name:byron";
const NEW_NAME: &str = "name:hopper";

/// A text of three chunks.
fn long() -> String {
    let chunk = |word: &str| word.repeat(Hashed::TOKENS_MAX - 2) + "by Hopper\n\n";
    ["kettle ", "lantern ", "meadow "].map(chunk).concat()
}

/// A node whose space `s` has the document `d`.
struct Node {
    server: Box<Server>,
    channel: Channel,
    directory: TempDir,
}

impl Node {
    async fn start(directory: TempDir) -> Self {
        let free = || Some("127.0.0.1:0".to_owned());
        let args = StartArgs {
            data_dir: Some(directory.path().into()),
            listen: free(),
            peer_listen: free(),
            http_listen: free(),
            ..StartArgs::default()
        };
        let (config, seams) = (args.resolve().unwrap(), os::seams(RocksOptions::default()));
        let starting = start_with_embedders(config, seams, std::sync::Arc::new(Hashed));
        let server = Box::new(Box::pin(starting).await.unwrap());
        let endpoint = Endpoint::from_shared(format!("http://{}", server.addresses().client));
        let channel = endpoint.unwrap().connect().await.unwrap();
        Self {
            server,
            channel,
            directory,
        }
    }

    async fn with(text: &str, partitions: u32) -> Self {
        let node = Box::pin(Self::start(tempfile::tempdir().unwrap())).await;
        let request = v1::CreateSpaceRequest {
            name: "s".into(),
            embedder: "hashed-8".into(),
            partitions,
            replicas: 1,
            ..Default::default()
        };
        let mut client = SpacesClient::new(node.channel.clone());
        client.create_space(request).await.unwrap();
        node.add(text).await;
        node
    }

    async fn stop(self) -> TempDir {
        drop(self.channel);
        Box::pin(self.server.stop()).await;
        self.directory
    }

    async fn restart(self) -> Self {
        let directory = self.stop().await;
        Box::pin(Self::start(directory)).await
    }

    fn room(&self) -> &MemoriesRoom {
        &self.server.services.memories
    }

    fn allow_repairs(&self, count: i64) {
        self.room().allow_repairs(count);
    }

    fn intents(&self) -> Vec<PathBuf> {
        let files = std::fs::read_dir(self.directory.path().join("repairs"));
        Vec::from_iter(files.into_iter().flatten().map(|it| it.unwrap().path()))
    }

    /// Takes the only intent away, as if it were on a node that is down.
    fn take_intent(&self) -> Vec<u8> {
        let [path] = <[PathBuf; 1]>::try_from(self.intents()).unwrap();
        let bytes = std::fs::read(&path).unwrap();
        std::fs::remove_file(path).unwrap();
        self.allow_repairs(i64::MAX);
        bytes
    }

    async fn replay(&self, intent: &[u8]) {
        std::fs::write(self.directory.path().join("repairs/late"), intent).unwrap();
        self.room().finish_repairs().await;
        assert!(self.intents().is_empty());
    }

    async fn until_repaired(&self) {
        let clock = &self.server.services.base.seams().clock;
        let end = clock.monotonic() + Duration::from_secs(90);
        while !self.intents().is_empty() {
            assert!(clock.monotonic() < end, "a repair is still pending");
            clock.sleep(Duration::from_millis(50)).await;
        }
    }

    async fn add(&self, text: &str) {
        let document = v1::Document {
            id: "d".into(),
            text: text.into(),
            ..Default::default()
        };
        let request = v1::AddRequest {
            space: "s".into(),
            documents: vec![document],
            ..Default::default()
        };
        let mut client = TextClient::new(self.channel.clone());
        assert!(client.add(request).await.unwrap().into_inner().complete);
    }

    async fn update(&self, request: v1::UpdateRequest) -> bool {
        let mut client = EditsClient::new(self.channel.clone());
        client.update(request).await.is_ok()
    }

    async fn forget(&self, id: &str, purge: bool) -> bool {
        let request = v1::ForgetRequest {
            space: "s".into(),
            id: id.into(),
            purge,
            ..Default::default()
        };
        let mut client = MemoriesClient::new(self.channel.clone());
        client.forget(request).await.is_ok()
    }

    async fn list(&self, filter: &str) -> Vec<v1::Memory> {
        let request = v1::ListRequest {
            space: "s".into(),
            filter: filter.into(),
            ..Default::default()
        };
        let mut client = LookupClient::new(self.channel.clone());
        client.list(request).await.unwrap().into_inner().memories
    }

    async fn assert_has(&self, chunks: usize, names: &[&str]) {
        assert_eq!(self.list("").await.len(), chunks);
        let found = self.list("label = 'engram:name'").await;
        assert_eq!(Vec::from_iter(found.into_iter().map(|it| it.id)), names);
    }
}

fn growth() -> v1::UpdateRequest {
    v1::UpdateRequest {
        space: "s".into(),
        id: "d".into(),
        content: Some(long()),
        ..Default::default()
    }
}

async fn interrupted_growth() -> Node {
    let node = Node::with(SHORT, 4).await;
    node.allow_repairs(0);
    assert!(!node.update(growth()).await);
    node.assert_has(1, &[OLD_NAME]).await;
    node
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_update_gets_its_later_chunks_after_a_restart() {
    let node = interrupted_growth().await.restart().await;
    node.until_repaired().await;
    node.assert_has(3, &[NEW_NAME]).await;
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_failed_forget_is_finished_without_a_restart() {
    let node = Node::with(&long(), 4).await;
    node.allow_repairs(0);
    assert!(!node.forget("d", false).await);
    node.assert_has(2, &[NEW_NAME]).await;
    node.allow_repairs(i64::MAX);
    node.until_repaired().await;
    node.assert_has(0, &[]).await;
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cypher_edit_is_linked() {
    let node = Node::with(SHORT, 1).await;
    node.allow_repairs(0);
    let text = "MATCH (n {_id: 'd'}) SET n._content = 'a note by Hopper'".to_owned();
    let request = v1::QueryRequest {
        space: "s".into(),
        text,
        ..Default::default()
    };
    let answer = CypherClient::new(node.channel.clone()).query(request).await;
    assert!(answer.is_err());
    node.assert_has(1, &[OLD_NAME]).await;
    node.replay(&node.take_intent()).await;
    node.assert_has(1, &[NEW_NAME]).await;
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stop_between_links_and_names_leaks_no_name() {
    let node = Node::with(SHORT, 4).await;
    node.allow_repairs(1);
    assert!(!node.update(growth()).await);
    assert_eq!(node.list("label = 'engram:name'").await.len(), 2);
    node.allow_repairs(i64::MAX);
    node.room().finish_repairs().await;
    node.assert_has(3, &[NEW_NAME]).await;
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_late_update_leaves_a_newer_text_and_a_forgotten_document() {
    let node = interrupted_growth().await;
    let intent = node.take_intent();
    node.add(SHORT).await;
    node.replay(&intent).await;
    node.assert_has(1, &[OLD_NAME]).await;
    assert!(node.forget("d", false).await);
    node.replay(&intent).await;
    node.assert_has(0, &[]).await;
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_late_update_leaves_chunks_that_were_edited_forgotten_or_purged() {
    let node = interrupted_growth().await;
    let intent = node.take_intent();
    node.replay(&intent).await;
    let later = node.list("property.engram.chunk > 0").await;
    let edit = v1::UpdateRequest {
        id: later[0].id.clone(),
        content: None,
        add_labels: vec!["edited".into()],
        ..growth()
    };
    assert!(node.update(edit).await && node.forget(&later[1].id, false).await);
    node.replay(&intent).await;
    node.assert_has(2, &[NEW_NAME]).await;
    assert_eq!(node.list("label = 'edited'").await.len(), 1);
    for chunk in &later {
        assert!(node.forget(&chunk.id, true).await);
    }
    node.replay(&intent).await;
    node.assert_has(1, &[NEW_NAME]).await;
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_late_forget_leaves_a_document_that_was_added_again() {
    let node = Node::with(&long(), 4).await;
    node.allow_repairs(0);
    assert!(!node.forget("d", false).await);
    let intent = node.take_intent();
    node.add(&long()).await;
    node.replay(&intent).await;
    node.assert_has(3, &[NEW_NAME]).await;
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_damaged_intent_and_one_of_a_dropped_space_are_removed() {
    let node = interrupted_growth().await;
    let intent = node.take_intent();
    let mut damaged = intent.clone();
    damaged[intent.len() / 2] ^= 1;
    node.replay(&damaged).await;
    node.assert_has(1, &[OLD_NAME]).await;
    let request = v1::DropSpaceRequest { name: "s".into() };
    SpacesClient::new(node.channel.clone())
        .drop_space(request)
        .await
        .unwrap();
    node.replay(&intent).await;
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn neither_a_refused_nor_a_finished_write_leaves_an_intent() {
    let node = Node::with(SHORT, 1).await;
    let refused = v1::UpdateRequest {
        expected_version: Some(1 << 40),
        ..growth()
    };
    assert!(!node.update(refused).await && node.update(growth()).await);
    assert!(node.intents().is_empty());
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_forget_works_if_no_intent_can_be_stored() {
    let node = Node::with(&long(), 1).await;
    std::fs::write(node.directory.path().join("repairs"), "no directory").unwrap();
    assert!(node.forget("d", false).await);
    node.assert_has(0, &[]).await;
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_failed_purge_leaves_its_chunks_to_the_repetition() {
    let node = Node::with(&long(), 4).await;
    node.allow_repairs(0);
    assert!(!node.forget("d", true).await);
    assert!(node.intents().is_empty());
    node.allow_repairs(i64::MAX);
    assert!(node.forget("d", true).await);
    node.assert_has(0, &[]).await;
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_late_update_removes_its_chunks_from_a_forgotten_document() {
    let node = interrupted_growth().await;
    let intent = node.take_intent();
    node.replay(&intent).await;
    // This leaves what a forget leaves that has looked for the chunks just before they were written.
    node.allow_repairs(0);
    assert!(!node.forget("d", false).await);
    node.take_intent();
    node.replay(&intent).await;
    node.assert_has(0, &[]).await;
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_purge_ends_only_once_no_intent_has_the_text() {
    let node = interrupted_growth().await;
    node.allow_repairs(i64::MAX);
    assert!(node.forget("d", true).await);
    let mut client = SpacesClient::new(node.channel.clone());
    let clock = &node.server.services.base.seams().clock;
    loop {
        let request = v1::DescribeSpaceRequest { name: "s".into() };
        let space = client.describe_space(request).await.unwrap().into_inner();
        if space.purging.is_empty() {
            break;
        }
        clock.sleep(Duration::from_millis(100)).await;
    }
    assert!(node.intents().is_empty());
    node.assert_has(0, &[]).await;
    drop(client);
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_late_forget_removes_the_chunks_beside_a_plain_memory_with_their_id() {
    let node = Node::with(&long(), 4).await;
    node.allow_repairs(0);
    assert!(!node.forget("d", false).await);
    let intent = node.take_intent();
    let request = v1::RememberRequest {
        space: "s".into(),
        memory: Some(v1::Memory {
            id: "d".into(),
            content: "plain".into(),
            ..Default::default()
        }),
        ..Default::default()
    };
    let mut client = MemoriesClient::new(node.channel.clone());
    client.remember(request).await.unwrap();
    drop(client);
    node.replay(&intent).await;
    node.assert_has(1, &[]).await;
    assert_eq!(node.list("").await[0].content, "plain");
    node.stop().await;
}
