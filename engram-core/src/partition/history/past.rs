//! The records of a partition as they were after a command: the current ones, with later changes undone.

use std::ops::ControlFlow;
use std::sync::Arc;

use super::loaded::{BEFORE_LOAD, is_before_load};
use super::tables::{self, Layer, Named, Names};
use crate::edges::{EdgeRecord, EdgeState, StoredEdge};
use crate::keys::history::Table;
use crate::keys::{self, KeyRange};
use crate::partition::records::history::{EdgeUndo, MemoryUndo};
use crate::partition::records::{MemoryRecord, read};
use crate::storage::{Family, Order, Reader, Records, StorageError};
use crate::types::{PartitionId, Sequence};

pub const LATEST: Sequence = Sequence(u64::MAX);

pub struct Past {
    /// The current state.
    pub reader: Arc<dyn Reader>,
    pub partition: PartitionId,
    pub at: Sequence,
}

pub fn decode<T: serde::de::DeserializeOwned>(bytes: &[u8]) -> Result<T, StorageError> {
    keys::decode(bytes).map_err(|error| error.at("a record of history"))
}

pub fn parse_undo(key: &[u8]) -> Result<(Vec<u8>, Sequence), StorageError> {
    keys::history::parse_undo(key).ok_or_else(|| read::bad_key("an undo record"))
}

impl Past {
    /// The state from which changes are undone: the current one, or the empty one before a later load.
    fn starting_state(&self) -> Result<Sequence, StorageError> {
        Ok(
            match is_before_load(&*self.reader, self.partition, self.at)? {
                true => BEFORE_LOAD,
                false => LATEST,
            },
        )
    }

    /// The value that a current record had, if no undo record says otherwise. Edges are reduced to
    /// their sums, which folding does not change.
    fn unchanged(&self, table: Table, value: Vec<u8>) -> Result<Option<Vec<u8>>, StorageError> {
        Ok(match table {
            Table::Memories => {
                (MemoryRecord::decode(&value)?.memory.version <= self.at).then_some(value)
            }
            Table::Edges => {
                let StoredEdge {
                    record, properties, ..
                } = read::decode_stored_edge(Some(&value))?;
                let record = record.and_then(|EdgeRecord { to, state }| {
                    let state = EdgeState::inherited(&state.value().sums()?);
                    Some(EdgeRecord { to, state })
                });
                StoredEdge::past(record, properties).encode()
            }
            Table::ReverseEdges => Some(value),
        })
    }

    /// The value that the first undo record after `at` stands for.
    fn undone(&self, table: Table, undo: &[u8]) -> Result<Option<Vec<u8>>, StorageError> {
        Ok(match table {
            Table::Memories => match decode::<MemoryUndo>(undo)?.before {
                Some(before) => self.unchanged(table, before)?,
                None => None,
            },
            Table::Edges => (decode::<EdgeUndo>(undo)?.before)
                .and_then(|it| StoredEdge::of_sums(it.to, &it.evidence, it.properties).encode()),
            // Readers look at the edge itself, so a reverse key too many does no harm.
            Table::ReverseEdges => Some(keys::encode(&())),
        })
    }

    pub fn named(&self, table: Table, name: &[u8]) -> Result<Option<Vec<u8>>, StorageError> {
        let key = table.key(self.partition, name);
        let mut value = [self.reader.get(table.family(), &key)?];
        self.rewind(&[(table, name)], &mut value)?;
        Ok(value[0].take())
    }

    /// As [`Self::named`], for ascending names in one family.
    pub(crate) fn all_named(
        &self,
        family: Family,
        names: &[(Table, &[u8])],
    ) -> Result<Vec<Option<Vec<u8>>>, StorageError> {
        let keys = Vec::from_iter(names.iter().map(|it| it.0.key(self.partition, it.1)));
        let mut values = self.reader.get_sorted(family, &keys)?;
        self.rewind(names, &mut values)?;
        Ok(values)
    }

    /// Turns the current values of these names into their past ones.
    fn rewind(
        &self,
        names: &[(Table, &[u8])],
        values: &mut [Option<Vec<u8>>],
    ) -> Result<(), StorageError> {
        let mut open = Vec::new();
        for (&(table, name), value) in names.iter().zip(values) {
            *value = value
                .take()
                .map_or(Ok(None), |it| self.unchanged(table, it))?;
            // Most memories are unchanged, which their version shows without a search.
            if table != Table::Memories || value.is_none() {
                open.push((table, name, value));
            }
        }
        if open.is_empty() {
            return Ok(());
        }
        let until = self.starting_state()?;
        let ranges = Vec::from_iter(
            open.iter()
                .map(|it| it.0.undos(self.partition, it.1, self.at, until)),
        );
        for ((table, _, value), undo) in open.into_iter().zip(self.first_undos(&ranges)?) {
            match undo {
                Some(undo) => *value = self.undone(table, &undo)?,
                None if until == BEFORE_LOAD => *value = None,
                None => {}
            }
        }
        Ok(())
    }

    /// The first record of each range. Ascending ranges share a cursor.
    fn first_undos(&self, ranges: &[KeyRange]) -> Result<Vec<Option<Vec<u8>>>, StorageError> {
        let ranges = Vec::from_iter(ranges.iter().map(|it| &*it.start..&*it.end));
        let mut firsts: Vec<Option<Vec<u8>>> = vec![None; ranges.len()];
        let mut done = 0;
        for mut rest in ranges.chunk_by(|a, b| a.end <= b.start) {
            while !rest.is_empty() {
                let mut count = rest.len();
                self.reader
                    .visit(Family::Edges, rest, &mut |number, _, undo| {
                        if firsts[done + number].is_none() {
                            firsts[done + number] = Some(undo.to_vec());
                            return ControlFlow::Continue(());
                        }
                        // A record may have changed any number of times.
                        count = number + 1;
                        ControlFlow::Break(())
                    })?;
                (done, rest) = (done + count, &rest[count..]);
            }
        }
        Ok(firsts)
    }

    pub fn layer(&self, table: Table, names: Names<'_>) -> Layer<'_> {
        let until = match self.starting_state() {
            Ok(until) => until,
            Err(error) => return Box::new(std::iter::once(Err(error))),
        };
        let current: Layer<'_> = match until == LATEST {
            true => tables::stored(&*self.reader, self.partition, table, names),
            false => Box::new(std::iter::empty()),
        };
        let current = current.map(move |named| {
            let (name, value) = named?;
            Ok((
                name,
                value.map_or(Ok(None), |value| self.unchanged(table, value))?,
            ))
        });
        let range = table.undo_range(self.partition, names);
        let undos = read::range(&*self.reader, Family::Edges, &range).map(|record| {
            let (key, undo) = record?;
            Ok::<_, StorageError>((parse_undo(&key)?, undo))
        });
        let (mut undos, mut current) = (undos.peekable(), current.peekable());
        let mut last_undone = None;
        // Both advance together, so that a short scan does not read all later undo records.
        Box::new(std::iter::from_fn(move || {
            loop {
                let is_next = match (undos.peek(), current.peek()) {
                    (None, _) | (_, Some(Err(_))) => false,
                    (Some(Ok(((undone, _), _))), Some(Ok((stored, _)))) => undone <= stored,
                    _ => true,
                };
                if !is_next {
                    return current.next();
                }
                let ((name, sequence), undo) = match undos.next()? {
                    Ok(undo) => undo,
                    Err(error) => return Some(Err(error)),
                };
                if sequence > self.at && sequence <= until && last_undone.as_ref() != Some(&name) {
                    last_undone = Some(name.clone());
                    current.next_if(
                        |stored: &Named| matches!(stored, Ok((stored, _)) if *stored == name),
                    );
                    return Some(self.undone(table, &undo).map(|value| (name, value)));
                }
            }
        }))
    }

    pub fn vector(&self, vector: u64) -> Result<Option<Vec<u8>>, StorageError> {
        match self
            .reader
            .get(Family::Vectors, &keys::vector(self.partition, vector))?
        {
            Some(value) => Ok(Some(value)),
            None => (self.reader).get(
                Family::Edges,
                &keys::history::vector(self.partition, vector),
            ),
        }
    }
}

impl Reader for Past {
    fn get(&self, family: Family, key: &[u8]) -> Result<Option<Vec<u8>>, StorageError> {
        if let Some((table, name)) = Table::of(self.partition, family, key) {
            return self.named(table, name);
        }
        match keys::history::parse_vector(self.partition, family, key) {
            Some(vector) => self.vector(vector),
            None => self.reader.get(family, key),
        }
    }

    fn scan<'a>(&'a self, family: Family, start: &[u8], end: &[u8], order: Order) -> Records<'a> {
        let Some((table, start)) = Table::of(self.partition, family, start) else {
            return self.reader.scan(family, start, end, order);
        };
        let layer = self.layer(table, tables::names(self.partition, table, start, end));
        tables::records(layer, self.partition, table, order)
    }
}
