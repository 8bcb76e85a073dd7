//! A second Engram that stands for Neo4j, and a proxy that interrupts its clients.

use std::io::{Read as _, Write as _};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::Arc;

use engram_bolt::packstream::encode;
use engram_client::Client;
use engram_cluster::os;
use engram_core::storage::RocksOptions;
use engram_cypher::{Map, Value};
use engram_demo::harness::wait::until;
use parking_lot::Mutex;

use crate::rig::LIMIT;

pub struct Source {
    process: Child,
    pub bolt: String,
    pub endpoint: String,
}

impl Source {
    /// Relative paths among the options are in `directory`.
    pub async fn start(directory: &Path, options: &[&str]) -> Self {
        let mut command = Command::new(env!("CARGO_BIN_EXE_engram"));
        command
            .env_clear()
            .current_dir(directory)
            .stderr(Stdio::null());
        command
            .args(["start", "--data-dir", "source"])
            .args(options);
        for port in [
            "--listen",
            "--peer-listen",
            "--http-listen",
            "--bolt-listen",
        ] {
            command.args([port, "127.0.0.1:0"]);
        }
        let mut source = Self {
            process: command.spawn().unwrap(),
            bolt: String::new(),
            endpoint: String::new(),
        };
        let read = async || {
            assert_eq!(source.process.try_wait().unwrap(), None);
            let text = std::fs::read(directory.join("source/addresses.json")).ok()?;
            serde_json::from_slice::<serde_json::Value>(&text).ok()
        };
        let clock = os::seams(RocksOptions::default()).clock;
        let addresses = until(&*clock, LIMIT, "the source does not start", read)
            .await
            .unwrap();
        [source.bolt, source.endpoint] =
            ["bolt", "client"].map(|it| addresses[it].as_str().unwrap().to_owned());
        source
    }

    /// Creates the default database.
    pub async fn with_database(&self, partitions: u32) -> Client {
        let builder = Client::builder().endpoints([self.endpoint.clone()]);
        let client = builder.deadline(LIMIT).build().unwrap();
        let request = engram_client::types::CreateSpaceRequest {
            name: "neo4j".into(),
            partitions,
            replicas: 1,
            ..Default::default()
        };
        client.create_space(request).await.unwrap();
        client
    }
}

impl Drop for Source {
    fn drop(&mut self) {
        drop(self.process.kill());
        drop(self.process.wait());
    }
}

#[derive(Clone, Copy)]
pub enum Interruption {
    /// Lets one request through, so that the next entry applies to a later one.
    None,
    Disconnect,
    Refuse,
}

#[derive(Default)]
pub struct Script {
    /// Each applies once, in this order, to a request that holds its text.
    pub interruptions: Vec<(&'static str, Interruption)>,
    /// What the clients have sent.
    pub sent: String,
}

/// Returns its address.
pub fn proxy(target: &str, script: &Arc<Mutex<Script>>) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let (address, target, script) = (
        listener.local_addr().unwrap(),
        target.to_owned(),
        Arc::clone(script),
    );
    std::thread::spawn(move || {
        for client in listener.incoming().flatten() {
            let (server, script) = (TcpStream::connect(&target).unwrap(), Arc::clone(&script));
            let [mut from, mut to] = [&server, &client].map(|it| it.try_clone().unwrap());
            std::thread::spawn(move || std::io::copy(&mut from, &mut to));
            std::thread::spawn(move || forward(client, server, &script));
        }
    });
    address.to_string()
}

fn forward(mut client: TcpStream, mut server: TcpStream, script: &Mutex<Script>) {
    let mut buffer = vec![0; 1 << 16];
    while let Ok(length @ 1..) = client.read(&mut buffer) {
        let (text, mut script) = (String::from_utf8_lossy(&buffer[..length]), script.lock());
        script.sent += &text;
        let interruption = match script.interruptions.first() {
            Some((pattern, _)) if text.contains(pattern) => script.interruptions.remove(0).1,
            _ => Interruption::None,
        };
        if let Interruption::None = interruption {
            drop(server.write_all(&buffer[..length]));
            continue;
        }
        if let Interruption::Refuse = interruption {
            let fields = [
                ("code", "Neo.ClientError.Security.Forbidden"),
                ("message", "not now"),
            ];
            let fields = Map::from_iter(fields.map(|(key, it)| (key, Value::from(it))));
            let failure = [vec![0xB1, 0x7F], encode(&fields.into())].concat();
            drop(client.write_all(&[vec![0, failure.len() as u8], failure, vec![0, 0]].concat()));
        }
        break;
    }
    for socket in [client, server] {
        drop(socket.shutdown(Shutdown::Both));
    }
}
