//! What ties a cursor to one history: the last change before its position.
//!
//! What must hold: the anchor of a position never changes, except that a trim takes its `check`. After a
//! split, the latest anchor among the children is that of the parent.

use super::past::decode;
use super::timeline::parse_log;
use crate::history::{Anchor, Anchored, Position};
use crate::keys;
use crate::partition::Partition;
use crate::partition::records::history::LogRecord;
use crate::storage::{Family, Order, StorageError};
use crate::types::{ClientId, MemoryHash, Sequence};

fn check_of(sequence: Sequence, writer: ClientId) -> u16 {
    let hash = MemoryHash::of_bytes(&[&sequence.0.to_be_bytes()[..], &writer.0[..]].concat());
    u16::from_be_bytes([hash.0[0], hash.0[1]]).max(1)
}

impl Partition {
    /// # Errors
    /// When storage cannot be read.
    pub fn anchor(&self, position: Position) -> Result<Anchored, StorageError> {
        let (timeline, reached) = (self.view().timeline(), position.reached());
        let settings = &timeline.settings;
        if reached > timeline.sequence {
            return Ok(Anchored::NotReached);
        }
        if !settings.is_on || position.sequence < settings.floor {
            return Ok(Anchored::NotKept);
        }
        // A trim dates the floor with the last change that it deletes.
        let (mut sequence, mut anchor) = (settings.floor, Anchor::default());
        anchor.millis = settings.floor_millis.unwrap_or(0);
        if reached > settings.floor {
            let [start, end] =
                [settings.floor, reached].map(|it| keys::history::log(self.id, it.next(), 0));
            let mut records =
                (timeline.reader).scan(Family::Edges, &start, &end, Order::Descending);
            if let Some((key, value)) = records.next().transpose()? {
                let record: LogRecord = decode(&value)?;
                sequence = parse_log(&key)?.0;
                let millis = timeline.date_of_load(sequence)?.unwrap_or(record.millis);
                anchor.millis = settings.floor_millis.map_or(0, |it| it.max(millis));
                anchor.check = check_of(sequence, record.writer);
            }
        }
        Ok(Anchored::Found(sequence, anchor))
    }
}
