//! All kept states and changes of one partition, read from one view of the store.

use std::sync::Arc;

use super::branch::Lineage;
use super::loaded::BEFORE_LOAD;
use super::past::{LATEST, Past, decode, parse_undo};
use crate::history::{EdgeImage, HistoryError, MemoryImage, Origin, Position, Subject};
use crate::keys;
use crate::keys::history::Table;
use crate::partition::reads::view::PartitionView;
use crate::partition::records::LOAD_SEQUENCE;
use crate::partition::records::history::{
    ENTRIES_PER_RECORD, EdgeUndo, Entry, LogRecord, Settings,
};
use crate::partition::records::{MemoryRecord, StateRecord, numbered, read};
use crate::storage::{Family, Reader, StorageError};
use crate::transaction::is_schema_copy;
use crate::types::{ClientId, EdgeKey, MemoryHash, PartitionId, Sequence, SlotRange};

#[derive(Clone)]
pub struct Timeline {
    pub partition: PartitionId,
    /// The current state.
    pub reader: Arc<dyn Reader>,
    pub sequence: Sequence,
    pub settings: Arc<Settings>,
    slots: SlotRange,
}

/// An entry of the change log.
pub struct Logged {
    pub sequence: Sequence,
    pub index: u32,
    pub millis: u64,
    pub writer: ClientId,
    pub origin: Origin,
    pub entry: Entry,
}

impl Logged {
    /// The position from which this entry is the next.
    pub fn position(&self) -> Position {
        Position {
            sequence: Sequence(self.sequence.0 - 1),
            skip: self.index,
        }
    }

    pub fn subject(&self) -> Option<&Subject> {
        match &self.entry {
            Entry::Changed(subject, _) => Some(subject),
            Entry::Conflict { .. } | Entry::Elsewhere | Entry::Numbered(_) => None,
        }
    }
}

impl PartitionView {
    pub(in crate::partition) fn timeline(&self) -> Timeline {
        Timeline {
            partition: self.partition,
            reader: Arc::clone(&self.reader),
            sequence: self.sequence(),
            settings: Arc::clone(&self.history),
            slots: self.state.slots,
        }
    }
}

impl Timeline {
    /// Any partition of the group.
    pub fn open(store: &Arc<dyn Reader>, partition: PartitionId) -> Result<Self, HistoryError> {
        let state = StateRecord::read(&**store, partition)?;
        let installing = store.get(Family::Metadata, &keys::installing(partition))?;
        let state = state.filter(|_| installing.is_none());
        let StateRecord {
            sequence, slots, ..
        } = state.ok_or(HistoryError::Behind)?;
        let settings = Settings::read(&**store, partition)?;
        Ok(Self {
            partition,
            reader: Lineage::read(&**store, partition, &settings)?.reader(store),
            sequence,
            settings: Arc::new(settings),
            slots,
        })
    }

    /// The subject of a change that merges and diffs take. A copy of the schema follows its original instead.
    pub(crate) fn own_subject<'a>(&self, logged: &'a Logged) -> Option<&'a Subject> {
        logged
            .subject()
            .filter(|it| !is_schema_copy(self.slots, it.home()))
    }

    /// Whether the state after a command, and all changes since, can be read.
    pub fn check(&self, at: Sequence) -> Result<(), HistoryError> {
        if at > self.sequence {
            Err(HistoryError::Behind)
        } else if !self.settings.is_on {
            Err(HistoryError::Off)
        } else if at < self.settings.floor {
            Err(HistoryError::Expired)
        } else {
            Ok(())
        }
    }

    pub fn past(&self, at: Sequence) -> Past {
        Past {
            reader: Arc::clone(&self.reader),
            partition: self.partition,
            at,
        }
    }

    pub fn record(
        &self,
        hash: MemoryHash,
        at: Sequence,
    ) -> Result<Option<MemoryRecord>, StorageError> {
        // The current record is the usual answer, and is then decoded only once.
        match read::memory(&*self.reader, self.partition, hash)? {
            Some(record) if record.memory.version <= at => Ok(Some(record)),
            _ => read::memory(&self.past(at), self.partition, hash),
        }
    }

    pub fn memory(
        &self,
        hash: MemoryHash,
        at: Sequence,
    ) -> Result<Option<MemoryImage>, StorageError> {
        read::image_of(&self.past(LATEST), self.partition, self.record(hash, at)?)
    }

    pub fn edge(&self, key: &EdgeKey, at: Sequence) -> Result<Option<EdgeImage>, StorageError> {
        match self.edge_undos(key, at, LATEST).next().transpose()? {
            Some((_, undo)) => Ok(undo.before),
            None => read::edge_image(&*self.reader, self.partition, key),
        }
    }

    /// In the order of the log.
    pub(crate) fn edge_undos(
        &self,
        key: &EdgeKey,
        after: Sequence,
        until: Sequence,
    ) -> impl Iterator<Item = Result<(Sequence, EdgeUndo), StorageError>> + use<'_> {
        let through_load = self.spans_load(after, until).then(|| {
            let earlier = (after < BEFORE_LOAD).then(|| self.stored_undos(key, after, BEFORE_LOAD));
            earlier
                .into_iter()
                .flatten()
                .chain(self.undo_of_load(key).transpose())
        });
        let rest = match through_load.is_some() {
            true => self.stored_undos(key, LOAD_SEQUENCE, until),
            false => self.stored_undos(key, after, until),
        };
        through_load.into_iter().flatten().chain(rest)
    }

    /// As [`Self::edge_undos`], without the record that is derived for a load.
    pub(super) fn stored_undos(
        &self,
        key: &EdgeKey,
        after: Sequence,
        until: Sequence,
    ) -> impl Iterator<Item = Result<(Sequence, EdgeUndo), StorageError>> + use<'_> {
        let name = keys::history::edge_name(key);
        let range = Table::Edges.undos(self.partition, &name, after, until);
        read::range(&*self.reader, Family::Edges, &range).map(|record| {
            let (key, value) = record?;
            Ok((parse_undo(&key)?.1, decode(&value)?))
        })
    }

    /// The last command after `after` and up to `until` that changed a subject.
    pub fn last_change(
        &self,
        subject: &Subject,
        after: Sequence,
        until: Sequence,
    ) -> Result<Option<Sequence>, StorageError> {
        if let Subject::Memory(hash) = subject
            && let Some(record) = self.record(*hash, until)?
        {
            return Ok(Some(record.memory.version).filter(|version| *version > after));
        }
        let (table, name) = keys::history::name_of(subject);
        let range = table.undos(self.partition, &name, after, until);
        let mut undos = read::reversed(&*self.reader, Family::Edges, &range);
        let last = undos.next().transpose()?;
        let last = last.map(|(key, _)| parse_undo(&key)).transpose()?;
        let last = last.map(|(_, sequence)| sequence);
        if let Subject::Edge(key) = subject
            && self.spans_load(last.unwrap_or(after), until)
            && self.undo_of_load(key)?.is_some()
        {
            return Ok(Some(LOAD_SEQUENCE));
        }
        Ok(last)
    }

    /// The first record of the change log that belongs to this command or a later one.
    pub fn log_record(
        &self,
        from: Sequence,
    ) -> Result<Option<(Sequence, LogRecord)>, StorageError> {
        let range = keys::history::log_from(self.partition, from, 0);
        let first = read::range(&*self.reader, Family::Edges, &range).next();
        let parse =
            |(key, value): crate::storage::Record| Ok((parse_log(&key)?.0, decode(&value)?));
        first.transpose()?.map(parse).transpose()
    }

    /// The entries after a position and up to a command, in order.
    pub fn log(
        &self,
        after: Position,
        until: Sequence,
    ) -> impl Iterator<Item = Result<Logged, StorageError>> + use<'_> {
        let first = (after.sequence.next(), after.skip);
        let record_start = after.skip - after.skip % ENTRIES_PER_RECORD.get() as u32;
        let range = keys::history::log_from(self.partition, first.0, record_start);
        let records = read::range(&*self.reader, Family::Edges, &range);
        let entries = records.flat_map(move |record| {
            match record.and_then(|(key, value)| entries(self, &key, &value)) {
                Ok(entries) => Vec::from_iter(entries.map(Ok)),
                Err(error) => vec![Err(error)],
            }
        });
        entries
            .filter(move |logged| {
                !logged
                    .as_ref()
                    .is_ok_and(|it| (it.sequence, it.index) < first)
            })
            .take_while(move |logged| !logged.as_ref().is_ok_and(|it| it.sequence > until))
    }

    /// The last command that was applied by this time.
    pub fn sequence_at(&self, millis: u64) -> Result<Sequence, HistoryError> {
        self.check(self.sequence)?;
        if self
            .settings
            .floor_millis
            .is_none_or(|floor| millis < floor)
        {
            return Err(HistoryError::Expired);
        }
        let (mut low, mut high) = (self.settings.floor.0, self.sequence.0);
        while low < high {
            let middle = low + (high - low).div_ceil(2);
            match self.log_record(Sequence(middle))? {
                Some((sequence, record)) if record.millis <= millis => low = sequence.0.min(high),
                _ => high = middle - 1,
            }
        }
        Ok(Sequence(low))
    }
}

pub fn parse_log(key: &[u8]) -> Result<(Sequence, u32), StorageError> {
    keys::history::parse_log(key).ok_or_else(|| read::bad_key("a record of the change log"))
}

fn entries(
    timeline: &Timeline,
    key: &[u8],
    value: &[u8],
) -> Result<impl Iterator<Item = Logged> + use<>, StorageError> {
    let (sequence, first) = parse_log(key)?;
    let LogRecord {
        millis,
        writer,
        origin,
        entries,
    } = decode(value)?;
    let millis = timeline.date_of_load(sequence)?.unwrap_or(millis);
    let entries = numbered::expand(entries, &*timeline.reader, timeline.partition)?;
    let own = (first..)
        .zip(entries)
        .filter(|(_, it)| *it != Entry::Elsewhere);
    Ok(own.map(move |(index, entry)| Logged {
        sequence,
        index,
        millis,
        writer: match &entry {
            Entry::Changed(_, Some(writer)) => *writer,
            _ => writer,
        },
        origin,
        entry,
    }))
}
