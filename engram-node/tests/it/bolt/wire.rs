//! A node with a Bolt port, and a client that can send anything.

use std::io::{ErrorKind, Read as _, Write as _};
use std::net::TcpStream;
use std::path::Path;

use engram_bolt::handshake::MAGIC;
use engram_bolt::packstream::{Reader, encode};
use engram_cluster::os;
use engram_core::storage::RocksOptions;
use engram_cypher::Value;
use engram_demo::harness::processes::{Fate, LocalCluster};

use crate::rig::LIMIT;

pub const BEGIN: &[u8] = &[0xB1, 0x11, 0xA0];
pub const COMMIT: &[u8] = &[0xB0, 0x12];
pub const RESET: &[u8] = &[0xB0, 0x0F];
pub const HELLO: &[u8] = &[0xB1, 0x01, 0xA0];
pub const LOGON: &[u8] = &[0xB1, 0x6A, 0xA0];
pub const PULL_ALL: &[u8] = &[0xB1, 0x3F, 0xA1, 0x81, b'n', 0xFF];
pub const PULL_ONE: &[u8] = &[0xB1, 0x3F, 0xA1, 0x81, b'n', 0x01];
pub const CLOSED: &str = "CLOSED";
/// It would run until its deadline.
pub const ENDLESS: &str = "UNWIND range(1, 100000) AS a UNWIND range(1, 100000) AS b \
                           WITH a + b AS sum WHERE sum < 0 RETURN sum";

pub struct Node {
    pub cluster: LocalCluster,
    pub address: String,
    _directory: tempfile::TempDir,
}

impl Node {
    pub async fn start(options: &[&str]) -> Self {
        Self::first_of(1, options).await
    }

    pub async fn first_of(nodes: usize, options: &[&str]) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let binary = Path::new(env!("CARGO_BIN_EXE_engram"));
        let clock = os::seams(RocksOptions::default()).clock;
        let cluster = LocalCluster::new(binary, directory.path(), nodes, Fate::Bound, clock);
        let mut cluster = cluster.with_options(&[&["--bolt-listen=127.0.0.1:0"], options].concat());
        cluster.start().await.unwrap();
        Self {
            address: Self::bolt_address(&cluster, 0),
            cluster,
            _directory: directory,
        }
    }

    pub fn bolt_address(cluster: &LocalCluster, index: usize) -> String {
        let addresses = std::fs::read(cluster.data_dir(index).join("addresses.json")).unwrap();
        let addresses: serde_json::Value = serde_json::from_slice(&addresses).unwrap();
        addresses["bolt"].as_str().unwrap().to_owned()
    }

    pub fn socket(&self) -> Wire {
        let stream = TcpStream::connect(&self.address).unwrap();
        stream.set_read_timeout(Some(LIMIT)).unwrap();
        Wire(stream)
    }

    /// After the handshake.
    pub fn anonymous(&self) -> Wire {
        let mut wire = self.socket();
        assert_eq!(wire.offer([0, 0, 4, 5]), Some([0, 0, 4, 5]));
        wire
    }

    pub fn client(&self) -> Wire {
        let mut wire = self.anonymous();
        assert_eq!(wire.ask(&[HELLO, LOGON])[1], "SUCCESS {}");
        wire
    }
}

pub fn run(text: &str) -> Vec<u8> {
    [&[0xB3, 0x10], &*encode(&Value::from(text)), &[0xA0, 0xA0]].concat()
}

pub struct Wire(pub TcpStream);

impl Wire {
    /// `None` if the node closes the connection instead of answering.
    pub fn offer(&mut self, version: [u8; 4]) -> Option<[u8; 4]> {
        let offers = [MAGIC, version, [0; 4], [0; 4], [0; 4]];
        self.0.write_all(offers.as_flattened()).ok()?;
        self.read(4).map(|it| it.try_into().unwrap())
    }

    /// In one write.
    pub fn send(&mut self, messages: &[&[u8]]) {
        let mut wire = Vec::new();
        for message in messages {
            for chunk in message.chunks(u16::MAX.into()).chain([&[][..]]) {
                wire.extend((chunk.len() as u16).to_be_bytes());
                wire.extend_from_slice(chunk);
            }
        }
        self.0.write_all(&wire).unwrap();
    }

    /// For each message, its records and its summary as text.
    pub fn ask(&mut self, messages: &[&[u8]]) -> Vec<String> {
        self.send(messages);
        messages.iter().map(|_| self.answer()).collect()
    }

    /// The records of a statement that succeeds.
    pub fn query(&mut self, text: &str) -> String {
        let answers = self.ask(&[&run(text), PULL_ALL]);
        let records = answers[1].split_once("SUCCESS");
        (records.unwrap_or_else(|| panic!("{answers:?}")).0.trim()).to_owned()
    }

    pub fn answer(&mut self) -> String {
        let mut text = String::new();
        while let Some(message) = self.message() {
            match Reader::new(&message).message().unwrap() {
                (0x70, fields) => return format!("{text}SUCCESS {}", fields[0]),
                (0x7F, fields) => return format!("{text}FAILURE {}", fields[0]),
                (0x7E, _) => return "IGNORED".to_owned(),
                (_, fields) => text = format!("{text}{} ", fields[0]),
            }
        }
        CLOSED.to_owned()
    }

    pub fn message(&mut self) -> Option<Vec<u8>> {
        let mut message = Vec::new();
        loop {
            match u16::from_be_bytes(self.read(2)?.try_into().unwrap()) {
                // The node is alive, and still at work.
                0 if message.is_empty() => {}
                0 => return Some(message),
                size => message.extend(self.read(size.into())?),
            }
        }
    }

    pub fn read(&mut self, count: usize) -> Option<Vec<u8>> {
        let mut bytes = vec![0; count];
        match self.0.read_exact(&mut bytes).map_err(|it| it.kind()) {
            Ok(()) => Some(bytes),
            Err(ErrorKind::UnexpectedEof | ErrorKind::ConnectionReset) => None,
            Err(other) => panic!("the node neither answers nor closes: {other}"),
        }
    }
}
