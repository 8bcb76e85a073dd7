//! The columns in a checkpoint: the base as it is, and the keys that have changed since it was built.

use std::io;
use std::sync::Arc;

use super::ColumnIndex;
use super::base::{Base, StoredBase};
use crate::checkpoint::{Reader, Writer};
use crate::history::Subject;
use crate::keys;
use crate::types::Sequence;

/// A base, and the same in a new checkpoint.
pub enum MovedBase {
    Open(Arc<Base>, Arc<Base>),
    Stored(Arc<StoredBase>, Arc<StoredBase>),
}

impl ColumnIndex {
    /// A base from before the last purge is left out.
    pub fn save(&self, writer: &mut Writer<'_>, last_purge: Sequence) -> io::Result<()> {
        let state = self.shared.state.lock().clone();
        let base = state.latest.as_ref().map(|it| &it.base);
        let built_at = base
            .map(|it| it.built_at)
            .or(state.stored.as_ref().map(|it| it.built_at));
        let kept = built_at
            .filter(|at| *at >= last_purge)
            .zip(self.log.as_ref());
        writer.value(&kept.map(|it| it.0));
        let Some((_, log)) = kept else { return Ok(()) };
        let mut changed = Vec::from_iter(log.since(base.map_or(0, |it| it.position)));
        changed.sort_unstable();
        changed.dedup();
        writer.block(&keys::encode(&changed))?;
        writer.separate()?;
        match base {
            Some(base) => base.save(writer),
            None => state.stored.iter().try_for_each(|it| it.save(writer)),
        }
    }

    /// The base stays unread.
    pub fn load(reader: &mut Reader<'_>) -> io::Result<Self> {
        let mut index = Self::default();
        if let Some(built_at) = reader.value()? {
            let changed: Vec<Subject> = keys::decode(reader.items()?).map_err(io::Error::other)?;
            index.shared.state.lock().stored = Some(Arc::new(StoredBase::load(reader, built_at)?));
            index.switch_on();
            index.note(changed);
        }
        Ok(index)
    }

    /// Blocks. `loaded` was read from what this index has saved.
    pub fn moved_to(&self, loaded: &Self) -> Option<MovedBase> {
        let stored = loaded.shared.state.lock().stored.clone()?;
        let state = self.shared.state.lock().clone();
        let Some(version) = state.latest else {
            return Some(MovedBase::Stored(state.stored?, stored));
        };
        let base = Base {
            position: version.base.position,
            names: Arc::clone(&version.base.names),
            ..stored.reopen(&version.base)?
        };
        Some(MovedBase::Open(Arc::clone(&version.base), Arc::new(base)))
    }

    /// Goes on with the base in the checkpoint, unless another was built meanwhile.
    pub fn adopt(&self, moved: &MovedBase) {
        let state = &mut *self.shared.state.lock();
        match (moved, &mut state.latest, &mut state.stored) {
            (MovedBase::Open(old, new), Some(latest), _) if Arc::ptr_eq(&latest.base, old) => {
                Arc::make_mut(latest).base = Arc::clone(new);
            }
            (MovedBase::Stored(old, new), _, Some(stored)) if Arc::ptr_eq(stored, old) => {
                *stored = Arc::clone(new)
            }
            _ => {}
        }
    }
}
