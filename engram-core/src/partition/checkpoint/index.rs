//! What a checkpoint, a branch and a past state need of each index that is derived from the records.

use std::io;
use std::sync::Arc;

use crate::checkpoint::{Garbage, Writer};
use crate::history::Subject;
use crate::partition::indexes::attributes::{Attributes, Indexed, MemoryChange};
use crate::partition::indexes::columns::ColumnIndex;
use crate::partition::indexes::declared::DeclaredIndexes;
use crate::partition::indexes::text_index::{TextChange, TextIndex};
use crate::partition::records::MemoryRecord;
use crate::types::{MemoryHash, Sequence};

/// A memory's record before and after a change.
type Records<'a> = [Option<&'a MemoryRecord>; 2];

/// The checkpoint that is being written.
pub struct Saving<'a> {
    pub garbage: Garbage,
    pub last_purge: Sequence,
    pub attributes: &'a Attributes,
}

pub trait RecordIndex {
    fn replace_memory(&mut self, hash: MemoryHash, records: Records<'_>);

    /// Writes nothing that the last purge has removed.
    fn write(&self, writer: &mut Writer<'_>, saving: &Saving<'_>) -> io::Result<()>;
}

impl RecordIndex for TextIndex {
    fn replace_memory(&mut self, hash: MemoryHash, [before, after]: Records<'_>) {
        TextChange::between(hash, before, after).inspect(|change| self.apply(change));
    }

    fn write(&self, writer: &mut Writer<'_>, saving: &Saving<'_>) -> io::Result<()> {
        self.save(writer, saving.garbage)?;
        writer.separate()
    }
}

impl RecordIndex for Arc<Attributes> {
    fn replace_memory(&mut self, hash: MemoryHash, records: Records<'_>) {
        let [before, after] = records.map(|it| it.map(Indexed::of));
        Arc::make_mut(self).apply(&MemoryChange {
            hash,
            before,
            after,
        });
    }

    fn write(&self, writer: &mut Writer<'_>, _: &Saving<'_>) -> io::Result<()> {
        self.save(writer)
    }
}

impl RecordIndex for ColumnIndex {
    fn replace_memory(&mut self, hash: MemoryHash, _: Records<'_>) {
        self.note([Subject::Memory(hash)]);
    }

    fn write(&self, writer: &mut Writer<'_>, saving: &Saving<'_>) -> io::Result<()> {
        self.save(writer, saving.last_purge)
    }
}

impl RecordIndex for DeclaredIndexes {
    fn replace_memory(&mut self, hash: MemoryHash, _: Records<'_>) {
        self.note([Subject::Memory(hash)], None);
    }

    fn write(&self, writer: &mut Writer<'_>, saving: &Saving<'_>) -> io::Result<()> {
        self.save(writer, saving.attributes, saving.last_purge)
    }
}
