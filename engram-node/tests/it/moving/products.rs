//! `engram import --from bolt://`, with mocks of current Neo4j and of Memgraph that follow their documents.

use std::io::{self, Read as _, Write as _};
use std::net::{TcpListener, TcpStream};

use engram_bolt::packstream::{Reader, encode};
use engram_cypher::{Map, Value};
use serde_json::json;

use super::copies::IMPORT;
use super::rows;
use crate::shell::Shell;

/// The columns of a result, and its rows in PackStream. `None`: the statement fails.
type Answer = Option<(&'static [&'static str], Vec<Vec<u8>>)>;

#[derive(Clone, Copy)]
struct Mock {
    agent: &'static str,
    /// The answer to the client's offers, which may be a manifest.
    greeting: &'static [u8],
    answer: fn(&str) -> Answer,
}

impl Mock {
    /// Returns the command that copies from it into the space `s`.
    fn start(self) -> String {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        std::thread::spawn(move || {
            for client in listener.incoming().flatten() {
                drop(self.serve(client));
            }
        });
        format!("{IMPORT} s --create --partitions 2 --from bolt://{address}")
    }

    fn serve(self, mut client: TcpStream) -> io::Result<()> {
        client.read_exact(&mut [0; 20])?;
        client.write_all(self.greeting)?;
        if self.greeting.len() > 4 {
            let mut chosen = [0; 5];
            client.read_exact(&mut chosen)?;
            assert_eq!(chosen, [0, 0, 0, 6, 0]);
        }
        loop {
            let mut length = [0; 2];
            client.read_exact(&mut length)?;
            let mut message = vec![0; usize::from(u16::from_be_bytes(length)) + 2];
            client.read_exact(&mut message)?;
            let (tag, fields) = Reader::new(&message[..message.len() - 2])
                .message()
                .unwrap();
            let mut send = |tag: u8, field: &[u8]| {
                let length = u16::try_from(field.len() + 2).unwrap().to_be_bytes();
                client.write_all(&[&length, &[0xB1, tag], field, &[0, 0]].concat())
            };
            let statement = fields[0].as_str().filter(|_| tag == 0x10);
            match statement.map(self.answer) {
                None => send(0x70, &encode(&map([("server", self.agent.into())])))?,
                Some(None) => send(
                    0x7F,
                    &encode(&map([(
                        "neo4j_code",
                        "Neo.ClientError.Security.Forbidden".into(),
                    )])),
                )?,
                // The summary follows when `PULL` is read.
                Some(Some((columns, records))) => {
                    send(0x70, &encode(&map([("fields", list(columns))])))?;
                    records.iter().try_for_each(|it| send(0x71, it))?;
                }
            }
        }
    }
}

fn map<const N: usize>(entries: [(&str, Value); N]) -> Value {
    Map::from_iter(entries).into()
}

fn list(texts: &[&str]) -> Value {
    Vec::from_iter(texts.iter().copied().map(Value::from)).into()
}

fn row<const N: usize>(values: [Value; N]) -> Vec<u8> {
    encode(&Vec::from(values).into())
}

/// A database of nodes with one property `v` each, whose values are in PackStream.
fn with_values(statement: &str, values: &[&[u8]]) -> Answer {
    let ids = (0..values.len()).map(|it| Value::from(it.to_string()));
    let node = |(id, value): (Value, &&[u8])| {
        [&[0x93], &encode(&id)[..], b"\x90\xA1\x81v", value].concat()
    };
    let count = |count: usize| vec![row([Value::Int(count.try_into().unwrap())])];
    Some(match statement {
        _ if statement.contains("count(n)") => (&["count"], count(values.len())),
        _ if statement.contains("count(r)") => (&["count"], count(0)),
        _ if statement.contains("properties(n)") => (&[], ids.zip(values).map(node).collect()),
        _ if statement.starts_with("MATCH (n) RETURN") => (&[], ids.map(|it| row([it])).collect()),
        _ => (&[], Vec::new()),
    })
}

const VALUES: &str = "MATCH (n) RETURN n.v ORDER BY elementId(n)";
/// Lists the versions 5.0 to 5.8 and 6.0, and no capability.
const MANIFEST: &[u8] = &[0, 0, 1, 0xFF, 2, 0, 8, 8, 5, 0, 0, 0, 6, 0];

#[tokio::test(flavor = "multi_thread")]
async fn vectors_of_bolt_6_become_lists_and_unsupported_values_are_rejected() {
    let shell = Shell::new().await;
    let answer = |statement: &str| {
        let floats = b"\xB2V\xCC\x01\xC6\xCC\x08\x3F\x00\x00\x00\xC0\x00\x00\x00";
        let bytes = b"\xB2V\xCC\x01\xC8\xCC\x02\x01\xFF";
        with_values(statement, &[floats, bytes, b"\xB4?\x84UUID\x06\x01\xA0"])
    };
    let mut mock = Mock {
        agent: "Neo4j/2025.10.0",
        greeting: MANIFEST,
        answer,
    };
    shell.says(1, &mock.start(), "a value of type UUID needs Bolt 6.1");
    assert_eq!(
        rows(&shell, "s", VALUES).await,
        json!([[[0.5, -2.0]], [[1, -1]]])
    );
    mock.answer = |_| None;
    shell.says(4, &mock.start(), "a user who may read the whole database");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_placeholder_of_bolt_5_is_never_stored() {
    let shell = Shell::new().await;
    let answer = |statement: &str| {
        let placeholder = map([
            ("originalType", "VECTOR(3, FLOAT32)".into()),
            ("reason", "UNKNOWN_TYPE".into()),
        ]);
        with_values(statement, &[&[7], &encode(&placeholder)])
    };
    let mock = Mock {
        agent: "Neo4j/2025.10.0",
        greeting: &[0, 0, 4, 5],
        answer,
    };
    shell.says(1, &mock.start(), "of type VECTOR(3, FLOAT32)");
    assert_eq!(rows(&shell, "s", VALUES).await, json!([[7]]));
}

#[tokio::test(flavor = "multi_thread")]
async fn memgraph_is_read_with_its_own_statements() {
    let shell = Shell::new().await;
    let answer = |statement: &str| -> Answer {
        match statement {
            _ if ["elementId", "YIELD"]
                .iter()
                .any(|it| statement.contains(it)) =>
            {
                None
            }
            "SHOW CONSTRAINT INFO" => Some((
                &["constraint type", "label", "properties"],
                vec![row(["unique".into(), "L".into(), list(&["v"])])],
            )),
            "SHOW INDEX INFO" => Some((
                &["index type", "label", "property"],
                vec![
                    row(["label".into(), "L".into(), Value::Null]),
                    row(["label+property".into(), "L".into(), "w".into()]),
                ],
            )),
            _ => with_values(statement, &[&[7], &[8]]),
        }
    };
    let agent = "Neo4j/v5.11.0 compatible graph database server - Memgraph";
    let mock = Mock {
        agent,
        greeting: &[0, 0, 2, 5],
        answer,
    };
    shell.says(
        0,
        &mock.start(),
        "2 nodes, 0 relationships, 1 index and 1 constraint",
    );
    assert_eq!(rows(&shell, "s", VALUES).await, json!([[7], [8]]));
}
