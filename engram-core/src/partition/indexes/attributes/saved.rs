//! The attribute index in a checkpoint: its chunks as they are, so that opening reads none of them.

use std::io;
use std::sync::Arc;

use super::Attributes;
use super::column::Column;
use super::hashes::Hashes;
use super::properties::{Budget, Path, Properties};
use super::rows::RowSet;
use super::sorted::Sorted;
use super::table::Table;
use crate::checkpoint::{Reader, Writer, ensure};

/// Change it with the layout, since builds between two releases share a version.
const LAYOUT: [u8; 4] = *b"ATR3";

impl Attributes {
    pub fn save(&self, writer: &mut Writer<'_>) -> io::Result<()> {
        writer.value(&LAYOUT);
        self.table.save(writer)?;
        self.by_vector.save(writer)?;
        // New memories change only the last chunks of the two above.
        writer.separate()?;
        writer.block(&self.live.0)?;
        self.free.save(writer)?;
        self.by_hash.save(writer, &self.table)?;
        self.confidences.save(writer)?;
        self.expiries.save(writer)?;
        self.labels.save(writer)?;
        self.scopes.save(writer)?;
        self.properties.save(writer)?;
        writer.value(&self.bytes);
        Ok(())
    }

    pub fn load(reader: &mut Reader<'_>) -> io::Result<Self> {
        ensure(
            reader.value::<[u8; 4]>()? == LAYOUT,
            "the attribute index has another layout",
        )?;
        let table = Table::load(reader)?;
        Ok(Self {
            by_vector: Sorted::load(reader)?,
            live: Arc::new(RowSet(reader.items()?.to_vec())),
            free: Sorted::load(reader)?,
            by_hash: Hashes::load(reader, &table)?,
            table,
            confidences: Sorted::load(reader)?,
            expiries: Sorted::load(reader)?,
            labels: Sorted::load(reader)?,
            scopes: Sorted::load(reader)?,
            properties: Properties::load(reader)?,
            bytes: reader.value()?,
            schema_cache: Default::default(),
        })
    }

    /// Roughly the memory of what is not in a checkpoint.
    pub fn resident_bytes(&self) -> usize {
        let paths = self.properties.paths.values();
        let columns = paths.flat_map(|path| [&path.values, &path.members]);
        columns.map(Column::resident_bytes).sum::<usize>()
            + self.table.resident_bytes()
            + self.by_vector.resident_bytes()
            + self.by_hash.resident_bytes()
            + self.confidences.resident_bytes()
            + self.expiries.resident_bytes()
            + self.labels.resident_bytes()
            + self.scopes.resident_bytes()
    }
}

impl Properties {
    fn save(&self, writer: &mut Writer<'_>) -> io::Result<()> {
        writer.value(&self.paths.len());
        for (name, path) in &self.paths {
            writer.value(&(&**name, path.is_nested));
            path.values.save(writer)?;
            path.members.save(writer)?;
        }
        self.unindexed.save(writer)?;
        writer.value(&self.bytes);
        Ok(())
    }

    fn load(reader: &mut Reader<'_>) -> io::Result<Self> {
        let count: usize = reader.value()?;
        let paths = (0..count).map(|_| {
            let (name, is_nested): (String, bool) = reader.value()?;
            let path = Path {
                values: Column::load(reader)?,
                members: Column::load(reader)?,
                is_nested,
            };
            Ok((Arc::from(name), Arc::new(path)))
        });
        let paths = paths.collect::<io::Result<_>>()?;
        let (unindexed, bytes) = (Sorted::load(reader)?, reader.value()?);
        Ok(Self {
            paths,
            unindexed,
            bytes,
            saved_bytes: bytes,
            budget: Budget::default(),
        })
    }
}

impl Column {
    fn save(&self, writer: &mut Writer<'_>) -> io::Result<()> {
        self.numbers.save(writer)?;
        self.texts.save(writer)?;
        self.booleans.save(writer)?;
        self.nulls.save(writer)?;
        self.others.save(writer)
    }

    fn load(reader: &mut Reader<'_>) -> io::Result<Self> {
        Ok(Self {
            numbers: Sorted::load(reader)?,
            texts: Sorted::load(reader)?,
            booleans: Sorted::load(reader)?,
            nulls: Sorted::load(reader)?,
            others: Sorted::load(reader)?,
        })
    }

    fn resident_bytes(&self) -> usize {
        self.numbers.resident_bytes()
            + self.texts.resident_bytes()
            + self.booleans.resident_bytes()
            + self.nulls.resident_bytes()
            + self.others.resident_bytes()
    }
}

#[cfg(test)]
mod tests {
    use super::super::column::Edit;
    use super::super::properties::ANY_KEY;
    use super::*;
    use crate::checkpoint::{Garbage, Health, MemoryFiles, Target};
    use crate::value::ValueRef;

    #[test]
    fn saved_values_leave_the_budget_to_new_ones() {
        let memory = [("done", ValueRef::Boolean(true))];
        let is_indexed = |properties: &mut Properties, row| {
            properties.budget.bytes = 1;
            properties.edit(Edit::Insert, memory.into_iter(), row);
            !properties.unindexed.contains(ANY_KEY, row)
        };
        let mut properties = Properties::default();
        assert_eq!(
            [0, 1].map(|row| is_indexed(&mut properties, row)),
            [true, false]
        );
        let (files, health) = (MemoryFiles::default(), Health::default());
        let mut writer = Writer::new(Target::new(&files, &health, &[]));
        properties.save(&mut writer).unwrap();
        let mut saved =
            Properties::load(&mut writer.finish(Garbage::None).unwrap().reader()).unwrap();
        assert_eq!([2, 3].map(|row| is_indexed(&mut saved, row)), [true, false]);
    }
}
