//! API keys, rate limits, quotas and the audit log, on real nodes.

mod activity;
mod embedders;
mod every_operation;
mod fairness;
mod imports;
mod limits;
mod mcp;
mod memory;
mod revocation;
mod rotation;
mod wire;

use std::path::Path;

use engram_api::tokens::{self, Role};
use engram_client::{Client, ClientBuilder, types as v1};
use engram_cluster::os;
use engram_cluster::seams::Seams;
use engram_core::storage::RocksOptions;
use engram_demo::harness::processes::{Fate, LocalCluster};
use engram_demo::harness::wait::until;

use crate::rig::LIMIT;

const ROOT_TOKEN: &str = "dummy-root-token";
const OWN: &str = "team-a/own";
const FOREIGN: &str = "team-b/notes";
/// The content of the memory `m` in [`FOREIGN`].
const HIDDEN: &str = "the launch is on tuesday";

/// A cluster with a token file, and a space of each of two tenants.
struct Tenants {
    cluster: LocalCluster,
    root: Client,
    seams: Seams,
    directory: tempfile::TempDir,
}

fn memory(id: &str, content: &str) -> v1::Memory {
    v1::Memory {
        id: id.into(),
        content: content.into(),
        ..Default::default()
    }
}

fn key(name: &str, role: v1::KeyRole, spaces: &[&str]) -> v1::CreateKeyRequest {
    v1::CreateKeyRequest {
        name: name.into(),
        role: role.into(),
        spaces: spaces.iter().map(|&it| it.to_owned()).collect(),
        ..Default::default()
    }
}

impl Tenants {
    async fn start(nodes: usize, options: &[&str]) -> Self {
        let directory = tempfile::tempdir().expect("a directory");
        let file = directory.path().join("tokens");
        std::fs::write(&file, tokens::line("root", Role::Admin, ROOT_TOKEN)).expect("written");
        let file = file.to_str().expect("UTF-8");
        let seams = os::seams(RocksOptions::default());
        let binary = Path::new(env!("CARGO_BIN_EXE_engram"));
        let mut cluster = LocalCluster::new(
            binary,
            directory.path(),
            nodes,
            Fate::Bound,
            seams.clock.clone(),
        )
        .with_options(&[&["--insecure", "--token-file", file][..], options].concat());
        cluster.start().await.expect("the nodes start");
        let root = Client::builder().endpoints(cluster.endpoints());
        let root = root
            .token(ROOT_TOKEN)
            .deadline(LIMIT)
            .build()
            .expect("a client");
        let this = Self {
            cluster,
            root,
            seams,
            directory,
        };
        let all_alive =
            async || (this.root.status().await.ok()?.nodes_alive == nodes as u32).then_some(());
        this.wait("all nodes are alive", all_alive).await;
        for (name, content) in [(OWN, "our own note"), (FOREIGN, HIDDEN)] {
            let request = v1::CreateSpaceRequest {
                name: name.into(),
                keywords: true,
                ..Default::default()
            };
            this.root.create_space(request).await.expect("created");
            this.root
                .space(name)
                .remember(memory("m", content))
                .await
                .expect("stored");
        }
        this
    }

    async fn wait<T>(&self, what: &str, look: impl AsyncFnMut() -> Option<T>) -> T {
        until(&*self.seams.clock, LIMIT, what, look)
            .await
            .expect("in time")
    }

    fn address(&self, node: usize) -> &str {
        &self.cluster.addresses(node).expect("it has started").client
    }

    async fn secret(&self, request: v1::CreateKeyRequest) -> String {
        self.root.create_key(request).await.expect("a key").secret
    }

    fn client(&self, node: usize, secret: &str) -> ClientBuilder {
        Client::builder()
            .endpoint(self.address(node))
            .token(secret)
            .deadline(LIMIT)
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_without_a_token_file_makes_no_key() {
    let directory = tempfile::tempdir().expect("a directory");
    let local = engram_node::open(directory.path()).await.expect("it opens");
    let client = local.with_deadline(LIMIT);
    let refused = client
        .create_key(key("app", v1::KeyRole::Read, &["*"]))
        .await;
    assert_eq!(refused.expect_err("refused").code, "TOKEN_FILE_REQUIRED");
    assert_eq!(client.list_keys().await, Ok(Vec::new()));
    local.close().await;
}
