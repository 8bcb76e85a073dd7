//! Bolt's messages: their chunks, their PackStream, and the requests in them.

use engram_bolt::packstream::{Reader, encode};
use engram_bolt::{Inbox, Request};
use engram_cypher::{MemoryStore, Options, Output, prepare};

/// The fields of a request of each kind, as Cypher.
const REQUESTS: [(u8, &str); 6] = [
    (
        0x01,
        "{user_agent: 'a/1', bolt_agent: {product: 'b/2'}, routing: null}",
    ),
    (
        0x6A,
        "{scheme: 'basic', principal: 'neo4j', credentials: 'größe'}",
    ),
    (
        0x11,
        "{db: 'notes', mode: 'r', tx_timeout: 70000, bookmarks: ['engram:1-2']}",
    ),
    (0x3F, "{n: 1000, qid: -1}"),
    (0x66, "{address: 'localhost:7687'}, [], {db: 'notes'}"),
    (
        0x10,
        "'RETURN $a', {a: [-17, 5000000000, 0.5, true, range(1, 20), date('2024-02-29'), time('12:00+01:00'), \
         localtime('12:00'), localdatetime('1969-12-31T23:59'), datetime('2024-10-27T02:30[Europe/Paris]'), \
         datetime('2024-01-01T00:00-08:00'), duration('P1M2DT3.5S'), point({x: 1, y: 2}), \
         point({longitude: 1, latitude: 2, height: 3})]}, {}",
    ),
];

pub fn seeds() -> Vec<Vec<u8>> {
    let message = |(tag, fields): (u8, &str)| {
        let statement = prepare(&format!("UNWIND [{fields}] AS it RETURN it"), &[]);
        let outcome = MemoryStore::new().run(&statement.expect("Cypher"), &Options::new(0, &|| 0));
        let rows = outcome.expect("values").rows;
        let mut message = vec![0xB0 | rows.len() as u8, tag];
        for field in rows.iter().flatten() {
            if let Output::Value(value) = field {
                message.extend(encode(value));
            }
        }
        message
    };
    REQUESTS.map(message).into()
}

/// The input is read as one message, and as the bytes of a connection.
pub fn check(input: &[u8]) -> bool {
    assert_eq!(messages(input, 1), messages(input, input.len().max(1)));
    if let Ok((_, fields)) = Reader::new(input).message() {
        for written in fields.iter().map(encode) {
            let again = Reader::new(&written).value().expect("what was written");
            assert_eq!(encode(&again), written);
        }
    }
    Request::decode(input).is_ok()
}

fn messages(wire: &[u8], piece: usize) -> Vec<Option<Vec<u8>>> {
    let (mut inbox, mut messages) = (Inbox::default(), Vec::new());
    for bytes in wire.chunks(piece) {
        inbox.buffer().extend_from_slice(bytes);
        messages.extend(std::iter::from_fn(|| inbox.next(true)).map(Result::ok));
    }
    messages
}
