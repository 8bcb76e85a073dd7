//! The processes under test, and what an operator does with them.
//!
//! Nodes occupy numbered slots: first those that found the cluster, then a spare for a node that joins.
//! All methods take `&self`, because clients and several nemeses run concurrently on one thread.

mod admin;
mod node;
mod security;

use std::os::unix::process::ExitStatusExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::rc::Rc;
use std::time::Duration;

use anyhow::{Context as _, Result, anyhow, ensure};
use engram_client::{Client, ClientBuilder};
use engram_cluster::seams::Seams;
use rustix::process::Signal;
use serde_json::json;

pub use self::node::Node;
use self::security::Security;
use crate::events::{Recorder, Settings};
use crate::links::Streams;
use crate::network::{Network, Port};
use crate::process;
use crate::shim::Shim;

pub const SPARE_SLOTS: usize = 1;
/// Longest wait for the cluster to do what it was asked.
const WAIT_LIMIT: Duration = Duration::from_secs(90);
const POLL: Duration = Duration::from_millis(150);
/// Deadline of a workload's operation, retries included.
const DEADLINE: Duration = Duration::from_secs(3);
/// After this time the routing client tries another node.
pub const ATTEMPT: Duration = Duration::from_secs(1);
/// Deadline of setup, administration and final reads.
const ADMIN_DEADLINE: Duration = Duration::from_secs(10);

/// What a cluster is made from.
pub struct Parts<'a> {
    pub settings: &'a Settings,
    pub binary: &'a Path,
    pub shim_library: Option<&'a Path>,
    pub scratch: &'a Path,
    pub output: &'a Path,
    pub network: Network,
}

pub struct Cluster {
    pub seams: Seams,
    pub recorder: Rc<Recorder>,
    pub settings: Settings,
    pub binary: PathBuf,
    pub scratch: PathBuf,
    pub network: Network,
    pub nodes: Vec<Node>,
    /// For each founding node, a client that talks only to it.
    pub pinned: Vec<Client>,
    /// A client that finds primaries and fails over, as an application's does.
    pub routing: Client,
    pub admin: Client,
    security: Option<Security>,
}

impl Cluster {
    /// A cluster whose nodes are not running yet.
    pub async fn new(parts: Parts<'_>, seams: &Seams, recorder: Rc<Recorder>) -> Result<Self> {
        let (settings, network) = (parts.settings, parts.network);
        let slots = settings.nodes + SPARE_SLOTS;
        let security = match settings.tls {
            true => Some(Security::create(parts.binary, parts.scratch, &network, slots).await?),
            false => None,
        };
        let mut nodes = Vec::new();
        for slot in 0..slots {
            let mut node = Node::new(slot, parts.scratch, parts.output);
            let shim = parts.shim_library.map(|it| Shim::new(it, &node.data));
            node.shim = shim.transpose()?;
            nodes.push(node);
        }
        let endpoints = (0..settings.nodes).map(|slot| network.address(slot, Port::Client));
        let builder = client_builder(security.as_ref());
        let pin = |endpoint| builder.clone().endpoint(endpoint).routing(false).build();
        let any = builder.clone().endpoints(endpoints.clone());
        Ok(Self {
            pinned: endpoints.map(pin).collect::<Result<_, _>>()?,
            routing: any.clone().attempt_timeout(ATTEMPT).build()?,
            admin: any.deadline(ADMIN_DEADLINE).build()?,
            seams: seams.clone(),
            recorder,
            settings: settings.clone(),
            binary: parts.binary.to_owned(),
            scratch: parts.scratch.to_owned(),
            network,
            nodes,
            security,
        })
    }

    /// For a client with settings of its own.
    pub fn client_builder(&self) -> ClientBuilder {
        client_builder(self.security.as_ref())
    }

    /// Starts the founding nodes.
    pub async fn found(&self) -> Result<()> {
        for slot in 0..self.settings.nodes {
            self.try_start(slot).await??;
        }
        if let Some(bug) = &self.settings.planted {
            ensure!(
                self.nodes[0].log().contains(&format!("planted bug: {bug}")),
                "the binary ignores --plant; use a development build"
            );
        }
        self.wait_healthy().await
    }

    pub fn spare(&self) -> usize {
        self.settings.nodes
    }

    /// The slots whose nodes belong to the cluster, running or not.
    pub fn members(&self) -> Vec<usize> {
        let slots = 0..self.nodes.len();
        slots
            .filter(|slot| self.nodes[*slot].id.get().is_some())
            .collect()
    }

    pub fn names(&self, slots: &[usize]) -> String {
        let names = slots.iter().map(|slot| self.nodes[*slot].name.as_str());
        names.collect::<Vec<_>>().join(" ")
    }

    /// Starts those of the nodes that are not running. One that exits instead counts as crashed.
    pub async fn start(&self, slots: &[usize]) -> Result<()> {
        let starts = slots.iter().map(|slot| self.try_start(*slot));
        for started in futures::future::join_all(starts).await {
            started?.inspect_err(|exit| self.note_crash(&exit.to_string()))?;
        }
        Ok(())
    }

    /// Starts a node, which joins the members if it is new. The inner error says that it exited.
    pub async fn try_start(&self, slot: usize) -> Result<Result<()>> {
        let node = &self.nodes[slot];
        if !node.is_spawned() {
            node.spawn(self.start_command(slot)?)?;
        }
        let what = format!("{} to start", node.name);
        self.wait_for(&what, async || {
            if let Some(status) = node.take_exit() {
                return Ok(Err(anyhow!(node.describe_exit(status))));
            }
            let id = node.ready_id().context("it does not serve")?;
            node.id.set(Some(id));
            Ok(Ok(()))
        })
        .await
    }

    fn start_command(&self, slot: usize) -> Result<Command> {
        let node = &self.nodes[slot];
        let mut command = process::command(&self.binary);
        command.arg("start").arg("--data-dir").arg(&node.data);
        self.network.attach(slot, &mut command)?;
        if node.id.get().is_none() {
            for member in self.members() {
                command.args(["--join", &self.network.address(member, Port::Peer)]);
            }
        }
        match (&self.security, &self.network) {
            (Some(security), _) => security.secure_node(slot, &mut command),
            (None, Network::Namespaces(_)) => _ = command.arg("--insecure"),
            (None, Network::Proxies(_)) => {}
        }
        if crate::resources::is_long(&self.settings) {
            command.args(["--store-memory-bytes", crate::resources::STORE_MEMORY_BYTES]);
            command.args([
                "--snapshot-every-entries",
                crate::resources::SNAPSHOT_EVERY_ENTRIES,
            ]);
        }
        let corrupt = crate::nemesis::CORRUPT.name;
        if self.settings.nemeses.iter().any(|name| name == corrupt) {
            command.args(["--verify-interval-seconds", "1"]);
        }
        if let Some(bug) = &self.settings.planted {
            command.env("ENGRAM_PLANTED_BUG", bug);
        }
        Ok(command)
    }

    /// Kills nodes at the same moment, and returns how many died of it.
    pub fn kill(&self, slots: &[usize]) -> Result<usize> {
        self.note_exits();
        for slot in slots {
            self.nodes[*slot].signal(Signal::KILL)?;
        }
        let exits = slots.iter().filter_map(|slot| self.nodes[*slot].kill());
        let killed = exits.filter(|status| status.signal() == Some(Signal::KILL.as_raw()));
        Ok(killed.count())
    }

    /// Stops a node with SIGTERM.
    pub async fn stop(&self, slot: usize) -> Result<()> {
        let node = &self.nodes[slot];
        node.signal(Signal::TERM)?;
        let exit = async || node.take_exit().context("it still runs");
        let what = format!("{} to stop", node.name);
        let status = self.wait_for(&what, exit).await?;
        if !status.success() {
            self.note_crash(&node.describe_exit(status));
        }
        Ok(())
    }

    /// Ends whatever a nemesis has left behind, and waits for the cluster to recover.
    pub async fn settle(&self) -> Result<()> {
        self.note_exits();
        self.network.heal(Streams::Resume).await?;
        for node in &self.nodes {
            node.signal(Signal::CONT)?;
            node.shim.as_ref().map_or(Ok(()), Shim::reset)?;
        }
        self.start(&self.members()).await?;
        self.wait_healthy().await
    }

    /// Records the nodes that have exited by themselves or logged a panic.
    pub fn note_crashes(&self) {
        self.note_exits();
        for node in &self.nodes {
            if let Some(line) = node.log().lines().find(|it| it.contains("panicked at")) {
                self.note_crash(&format!("{}: {line}", node.name));
            }
        }
    }

    fn note_exits(&self) {
        for node in &self.nodes {
            if let Some(status) = node.take_exit() {
                self.note_crash(&node.describe_exit(status));
            }
        }
    }

    fn note_crash(&self, description: &str) {
        self.recorder.note("crash", json!(description));
    }

    /// A client command of the binary under test, aimed at this cluster.
    pub fn command(&self) -> Command {
        let members = self.members().into_iter();
        let endpoints = members.map(|slot| self.network.address(slot, Port::Client));
        let mut command = process::command(&self.binary);
        command.env("ENGRAM_ENDPOINT", endpoints.collect::<Vec<_>>().join(","));
        if let Some(security) = &self.security {
            security.secure_command(&mut command);
        }
        command
    }

    /// Repeats an attempt until it succeeds. After [`WAIT_LIMIT`] its last error is returned.
    pub async fn wait_for<T>(
        &self,
        what: &str,
        mut attempt: impl AsyncFnMut() -> Result<T>,
    ) -> Result<T> {
        let end = self.recorder.elapsed() + WAIT_LIMIT;
        loop {
            match attempt().await {
                Err(_) if self.recorder.elapsed() < end => self.sleep(POLL).await,
                last => return last.with_context(|| format!("waited {WAIT_LIMIT:?} for {what}")),
            }
        }
    }

    pub async fn sleep(&self, duration: Duration) {
        self.seams.clock.sleep(duration).await;
    }
}

fn client_builder(security: Option<&Security>) -> ClientBuilder {
    let builder = Client::builder().deadline(DEADLINE);
    match security {
        Some(security) => security.secure_client(builder),
        None => builder,
    }
}
