//! The result of a statement as Bolt's records.

use engram_bolt::{Cursor, Room, StatementKind};
use engram_cypher::{Outcome, Prepared};
use engram_proto::v1;

use crate::{Memory, Reply};

impl Room for Memory {
    fn cover(&self, bytes: usize) -> engram_cypher::Result<()> {
        self.check_reply(bytes)?;
        self.cover_all(bytes)
    }
}

impl Reply for Box<Cursor> {
    fn of(outcome: Outcome, statement: &Prepared, memory: Memory) -> engram_cypher::Result<Self> {
        Cursor::new(outcome, StatementKind::of(statement), memory).map(Box::new)
    }

    fn set_token(&mut self, token: v1::SessionToken) {
        self.bookmark = Some(bookmark(&token));
    }
}

/// The log positions. No node needs to be shown them, since every read is linearizable.
pub fn bookmark(token: &v1::SessionToken) -> String {
    let positions = token.positions.iter();
    positions.fold("engram".to_owned(), |text, it| {
        format!("{text}:{}-{}", it.partition, it.sequence)
    })
}
