//! Declared indexes in a checkpoint: their runs as they are, and the keys that have yet to be read.

use std::io;
use std::sync::{Arc, Weak};

use super::run::Layer;
use super::{ChangeLog, DeclaredIndexes, Index, Shape, Version};
use crate::checkpoint::{Reader, Writer};
use crate::history::Subject;
use crate::keys;
use crate::partition::indexes::attributes::Attributes;
use crate::scope::Scope;
use crate::types::Sequence;

impl Version {
    /// A purged value can only be in an entry that is dead or stale. After a purge, the runs that have one are rewritten.
    fn save(mut self, writer: &mut Writer<'_>, last_purge: Sequence) -> io::Result<()> {
        let stale = Vec::from_iter(self.stale.iter().flat_map(|it| it.iter().cloned()));
        let is_clean = self.clean_upto >= last_purge;
        if !is_clean {
            stale.iter().for_each(|it| self.remove(it));
        }
        writer.value(&(&*self.shape, self.bytes_max, self.layers.len()));
        writer.value(&(&self.totals, &self.cursor, self.clean_upto.max(last_purge)));
        writer.block(&keys::encode(&stale))?;
        for layer in &self.layers {
            match is_clean || !layer.holds_dead_values() {
                true => layer.save(writer)?,
                false => Layer::merged(&self.shape, std::slice::from_ref(layer)).save(writer)?,
            }
        }
        Ok(())
    }

    fn load(reader: &mut Reader<'_>) -> io::Result<Self> {
        let (shape, bytes_max, layers): (Shape, usize, usize) = reader.value()?;
        let mut version = Self::new(shape, bytes_max);
        (version.totals, version.cursor, version.clean_upto) = reader.value()?;
        let stale: Vec<Subject> = keys::decode(reader.items()?).map_err(io::Error::other)?;
        version.invalidate(&stale);
        for _ in 0..layers {
            version.layers.push(Layer::load(reader, &version.shape)?);
        }
        Ok(version)
    }
}

impl DeclaredIndexes {
    pub fn save(
        &self,
        writer: &mut Writer<'_>,
        attributes: &Attributes,
        last_purge: Sequence,
    ) -> io::Result<()> {
        // The name of a purged scope must not stay either.
        let exists =
            |name: &str| Scope::new(name).is_ok_and(|it| attributes.members(&it).next().is_some());
        for index in self.shared.all() {
            let version = index.latest().moved_to(&self.log, &self.shared);
            if let Some(version) = version.filter(|it| it.shape.scope.as_deref().is_none_or(exists))
            {
                writer.separate()?;
                writer.value(&true);
                version.save(writer, last_purge)?;
            }
        }
        writer.value(&false);
        Ok(())
    }

    /// Postings, vectors and links stay unread.
    pub fn load(reader: &mut Reader<'_>) -> io::Result<Self> {
        let mut indexes = Vec::new();
        while reader.value::<bool>()? {
            indexes.push(Index::new(Arc::new(Version::load(reader)?), None));
        }
        Ok(Self::of(ChangeLog::default(), indexes))
    }

    /// Blocks. `loaded` was read from what this fork has saved. The indexes from which it was forked go on with those runs.
    pub fn hand_back(&self, loaded: &Self) {
        for index in self.shared.all() {
            let saved = index.latest();
            let loaded = loaded
                .shared
                .indexes
                .lock()
                .get(&saved.shape)
                .map(|it| it.latest());
            let Some((origin, loaded)) = index.origin.as_ref().and_then(Weak::upgrade).zip(loaded)
            else {
                continue;
            };
            origin.update(|version| {
                if loaded.clean_upto != saved.clean_upto {
                    // The entries have other numbers now, so the changes since the fork are read again.
                    *version = Version {
                        log: self.log.clone(),
                        ..Version::clone(&loaded)
                    };
                    return;
                }
                for layer in &mut version.layers {
                    if let Some(place) = saved
                        .layers
                        .iter()
                        .position(|it| Arc::ptr_eq(&it.run, &layer.run))
                    {
                        layer.run = Arc::clone(&loaded.layers[place].run);
                    }
                }
            });
        }
    }
}
