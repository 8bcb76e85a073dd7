//! The client's side of one connection in Bolt 5.0 to 5.4, or 6.0. After a [`Fault`] it is not used again.

use std::io;
use std::time::Duration;

use engram_bolt::Inbox;
use engram_bolt::handshake::MAGIC;
use engram_bolt::packstream::{Reader, encode};
use engram_cypher::{Map, Value};
use engram_seams::{Seams, Stream};
use rustls::pki_types::ServerName;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio_rustls::TlsConnector;

use super::address::Endpoint;
use crate::Error;

/// For connecting and logging on.
const SOURCE_GREETING_WAIT_MAX: Duration = Duration::from_secs(20);
/// How long the source may send nothing during a statement.
const SOURCE_SILENCE_MAX: Duration = Duration::from_secs(300);
const READ_BYTES: usize = 64 << 10;

/// Major and minor.
type Version = (u8, u8);
/// The best first. Only Bolt 6 carries the values of Neo4j's type `VECTOR`.
const VERSIONS: [Version; 6] = [(6, 0), (5, 4), (5, 3), (5, 2), (5, 1), (5, 0)];
/// Asks the server to list its versions.
const MANIFEST: [u8; 4] = [0, 0, 1, 0xFF];
/// Ranges of versions in such a list.
const MANIFEST_RANGES_MAX: u64 = 256;
const STRUCTURE: u8 = 0xB0;
const HELLO: u8 = 0x01;
const RUN: u8 = 0x10;
const PULL: u8 = 0x3F;
const ROUTE: u8 = 0x66;
const LOGON: u8 = 0x6A;
const SUCCESS: u8 = 0x70;
const RECORD: u8 = 0x71;
const FAILURE: u8 = 0x7F;

pub(super) enum Fault {
    /// Another connection may do better.
    Broken(String),
    /// The server's `FAILURE`.
    Refused {
        code: String,
        message: String,
    },
    Final(Error),
}

impl From<io::Error> for Fault {
    fn from(error: io::Error) -> Self {
        Self::Broken(error.to_string())
    }
}

/// A record that is too large, or has a value that Engram lacks.
pub(super) struct Unreadable {
    /// Its first value, if that is a string that can be read.
    pub first: String,
    pub reason: String,
}

pub(super) type Record = Result<Vec<Value>, Unreadable>;

enum Message {
    Record(Record),
    Success(Map),
}

pub(super) struct Connection {
    stream: Box<dyn Stream>,
    inbox: Inbox,
    seams: Seams,
    /// What the server calls itself.
    pub agent: String,
}

pub(super) fn map<const N: usize>(entries: [(&str, Value); N]) -> Map {
    entries.into_iter().collect()
}

fn unexpected() -> Fault {
    Fault::Broken("the server sent a message that Bolt does not allow there".to_owned())
}

impl Connection {
    /// `routing` is the context of `neo4j://`, and `auth` the token of `LOGON`.
    pub async fn open(
        seams: &Seams,
        (endpoint, tls): (&Endpoint, Option<&TlsConnector>),
        routing: Option<Map>,
        auth: Map,
    ) -> Result<Self, Fault> {
        let opening = async {
            let mut connection = Self {
                stream: dial(seams, endpoint, tls).await?,
                inbox: Inbox::default(),
                seams: seams.clone(),
                agent: String::new(),
            };
            let version = connection.negotiate(endpoint).await?;
            connection.log_on(version, routing, auth).await?;
            Ok(connection)
        };
        let opened = seams
            .timeout(SOURCE_GREETING_WAIT_MAX, Box::pin(opening))
            .await;
        opened.unwrap_or_else(|late| Err(Fault::Broken(late.to_string())))
    }

    async fn negotiate(&mut self, endpoint: &Endpoint) -> Result<Version, Fault> {
        let offers = [MAGIC, MANIFEST, [0, 0, 0, 6], [0, 4, 4, 5], [0; 4]];
        self.stream.write_all(offers.as_flattened()).await?;
        self.stream.flush().await?;
        let mut answer = [0; 4];
        if self.stream.read_exact(&mut answer).await.is_err() {
            return Err(Fault::Broken(
                "it closed the connection; it may require TLS, as with bolt+s://".to_owned(),
            ));
        }
        if answer == MANIFEST {
            answer = self.choose_from_manifest().await?;
        }
        let (problem, next) = match answer {
            [0, 0, minor, major] if VERSIONS.contains(&(major, minor)) => {
                return Ok((major, minor));
            }
            [0, 0, ..] => (
                "speaks neither Bolt 5 nor Bolt 6.0",
                "for Neo4j 4 and earlier, export files and import them",
            ),
            // An alert of TLS.
            [0x15, 3, ..] => ("requires TLS", "bolt+s://HOST or neo4j+s://HOST"),
            _ => (
                "does not speak Bolt",
                "the Bolt port of the server, which is usually 7687",
            ),
        };
        Err(Fault::Final(Error::usage(
            format!("{endpoint} {problem}"),
            next,
        )))
    }

    /// Tells the server the best version that it lists, and returns that; zeros if there is none.
    async fn choose_from_manifest(&mut self) -> Result<[u8; 4], Fault> {
        let count = self.varint().await?;
        if count > MANIFEST_RANGES_MAX {
            return Err(unexpected());
        }
        let mut ranges = vec![[0; 4]; count as usize];
        self.stream.read_exact(ranges.as_flattened_mut()).await?;
        let _capabilities = self.varint().await?;
        let is_listed = |&(major, minor): &Version| {
            let has = |&[_, older, newest, of]: &[u8; 4]| {
                of == major && (newest.saturating_sub(older)..=newest).contains(&minor)
            };
            ranges.iter().any(has)
        };
        let (major, minor) = VERSIONS.into_iter().find(is_listed).unwrap_or_default();
        // The last byte asks for no capability.
        self.stream.write_all(&[0, 0, minor, major, 0]).await?;
        Ok([0, 0, minor, major])
    }

    async fn varint(&mut self) -> Result<u64, Fault> {
        let mut value = 0;
        for shift in (0..u64::BITS).step_by(7) {
            let byte = self.stream.read_u8().await?;
            value |= u64::from(byte & 0x7F) << shift;
            if byte < 0x80 {
                return Ok(value);
            }
        }
        Err(unexpected())
    }

    async fn log_on(
        &mut self,
        version: Version,
        routing: Option<Map>,
        auth: Map,
    ) -> Result<(), Fault> {
        let agent = Value::from(format!("engram/{}", self.seams.version));
        let mut hello = Vec::from(map([("user_agent", agent.clone())]).entries());
        hello.extend(routing.map(|it| ("routing".into(), it.into())));
        if version >= (5, 3) {
            hello.push(("bolt_agent".into(), map([("product", agent)]).into()));
        }
        if version == (5, 0) {
            hello.extend_from_slice(auth.entries());
        }
        let answer = self.ask(HELLO, &[Map::from_iter(hello).into()]).await?;
        self.agent
            .extend(answer.get("server").and_then(Value::as_str));
        if version > (5, 0) {
            self.ask(LOGON, &[auth.into()]).await?;
        }
        Ok(())
    }

    /// The servers of a database: those for reading, and then the others.
    pub async fn route(&mut self, context: Map, extra: Map) -> Result<Vec<Endpoint>, Fault> {
        let bookmarks = Vec::<Value>::new().into();
        let answer = self
            .ask(ROUTE, &[context.into(), bookmarks, extra.into()])
            .await?;
        let servers = answer
            .get("rt")
            .and_then(|it| it.as_map()?.get("servers")?.as_list());
        let mut found = Vec::new();
        for role in ["READ", "WRITE"] {
            let entries = servers.into_iter().flatten().filter_map(Value::as_map);
            let entries = entries.filter(|it| it.get("role").and_then(Value::as_str) == Some(role));
            let addresses = entries
                .filter_map(|it| it.get("addresses")?.as_list())
                .flatten();
            for endpoint in addresses.filter_map(|it| Endpoint::parse(it.as_str()?)) {
                if !found.contains(&endpoint) {
                    found.push(endpoint);
                }
            }
        }
        Ok(found)
    }

    /// Starts a statement in a transaction of its own, and returns its columns.
    pub async fn run(
        &mut self,
        text: &str,
        parameters: Map,
        extra: Map,
    ) -> Result<Vec<String>, Fault> {
        let mut wire = framed(RUN, &[text.into(), parameters.into(), extra.into()]);
        wire.extend(framed(PULL, &[map([("n", Value::Int(-1))]).into()]));
        let answer = self.exchange(&wire).await?;
        let columns = answer
            .get("fields")
            .and_then(Value::as_list)
            .into_iter()
            .flatten();
        Ok(columns
            .filter_map(|it| it.as_str().map(str::to_owned))
            .collect())
    }

    /// `None` at the end of the statement.
    pub async fn next_record(&mut self) -> Result<Option<Record>, Fault> {
        Ok(match self.receive().await? {
            Message::Record(record) => Some(record),
            Message::Success(_) => None,
        })
    }

    async fn ask(&mut self, tag: u8, fields: &[Value]) -> Result<Map, Fault> {
        self.exchange(&framed(tag, fields)).await
    }

    async fn exchange(&mut self, wire: &[u8]) -> Result<Map, Fault> {
        self.stream.write_all(wire).await?;
        self.stream.flush().await?;
        match self.receive().await? {
            Message::Success(metadata) => Ok(metadata),
            Message::Record(_) => Err(unexpected()),
        }
    }

    async fn receive(&mut self) -> Result<Message, Fault> {
        loop {
            match self.inbox.next(true) {
                Some(Ok(bytes)) => return decoded(&bytes),
                Some(Err(_)) => {
                    let (first, reason) = (
                        String::new(),
                        "it is larger than a message of Bolt may be".to_owned(),
                    );
                    return Ok(Message::Record(Err(Unreadable { first, reason })));
                }
                None => {}
            }
            let buffer = self.inbox.buffer();
            buffer.reserve(READ_BYTES);
            let read = self
                .seams
                .timeout(SOURCE_SILENCE_MAX, self.stream.read_buf(buffer))
                .await;
            if read.map_err(|late| Fault::Broken(late.to_string()))?? == 0 {
                return Err(Fault::Broken("it closed the connection".to_owned()));
            }
        }
    }
}

async fn dial(
    seams: &Seams,
    endpoint: &Endpoint,
    tls: Option<&TlsConnector>,
) -> Result<Box<dyn Stream>, Fault> {
    let stream = seams.net.connect(&endpoint.to_string()).await?;
    let Some(tls) = tls else { return Ok(stream) };
    let name = ServerName::try_from(endpoint.host.clone());
    let name = name.map_err(|error| Fault::Broken(error.to_string()))?;
    match tls.connect(name, stream).await {
        Ok(stream) => Ok(Box::new(stream)),
        Err(error) => Err(
            match error
                .get_ref()
                .and_then(|it| it.downcast_ref::<rustls::Error>())
            {
                Some(rustls::Error::InvalidCertificate(_)) => Fault::Final(Error::usage(
                    format!("{endpoint} is not trusted: {error}"),
                    "--from-ca FILE with its CA, and the name in its certificate; bolt+ssc:// accepts any certificate",
                )),
                _ => Fault::Broken(format!(
                    "TLS failed: {error}; for a server without TLS, use bolt://"
                )),
            },
        ),
    }
}

fn framed(tag: u8, fields: &[Value]) -> Vec<u8> {
    let mut message = vec![STRUCTURE | fields.len() as u8, tag];
    message.extend(fields.iter().flat_map(encode));
    let mut wire = Vec::new();
    for chunk in message.chunks(u16::MAX.into()).chain([&[][..]]) {
        wire.extend((chunk.len() as u16).to_be_bytes());
        wire.extend_from_slice(chunk);
    }
    wire
}

fn decoded(bytes: &[u8]) -> Result<Message, Fault> {
    let (tag, mut fields) = match (Reader::new(bytes).message(), bytes) {
        (Ok(message), _) => message,
        // The values follow the marker of a short list.
        (Err(failure), [_, RECORD, _, values @ ..]) => {
            let first = Reader::new(values).value().unwrap_or_default();
            let first = first.as_str().unwrap_or_default().to_owned();
            let reason = failure.message;
            return Ok(Message::Record(Err(Unreadable { first, reason })));
        }
        (Err(failure), _) => return Err(Fault::Broken(failure.message)),
    };
    match (tag, fields.pop()) {
        (RECORD, Some(Value::List(values))) => Ok(Message::Record(Ok(values.into_vec()))),
        (SUCCESS, Some(Value::Map(metadata))) => Ok(Message::Success(metadata)),
        (FAILURE, Some(Value::Map(metadata))) => {
            let text = |key| {
                metadata
                    .get(key)
                    .and_then(Value::as_str)
                    .unwrap_or_default()
                    .to_owned()
            };
            // Bolt 5.7 has renamed it.
            let (code, message) = (text("code") + &text("neo4j_code"), text("message"));
            Err(Fault::Refused { code, message })
        }
        _ => Err(unexpected()),
    }
}
