//! The control plane as a machine of the control group: keeps the map in the metadata family and
//! publishes it.
//!
//! What must hold: the stored map and the applied position are written in one batch, so a command
//! is never applied twice; the published map never goes back. It is what the log has made, but for a
//! replica that begins anew ([`ControlMachine::begin_anew`]): until that has come as far again, the
//! map that was known is published, and stored beside the replica's own.

use std::io::{Read, Write};
use std::sync::Arc;

use bytes::Bytes;
use engram_core::planted;
use engram_core::storage::{Batch, Durability, Family, Storage};
use engram_core::types::Release;
use parking_lot::Mutex;
use tokio::sync::watch;

use super::map::ClusterMap;
use super::versions::Versions;
use super::{stored, wire};
use crate::consensus::{Machine, MachineError, SnapshotSource, snapshot_error};

/// Key of the cluster map in the metadata family.
pub(crate) const MAP_KEY: &[u8] = &[3];
/// Key of the map of a replica that began anew and is behind the published one.
pub(crate) const BEHIND_KEY: &[u8] = &[3, 1];
/// Largest map that a snapshot may carry, in bytes.
pub(crate) const MAP_BYTES_MAX: u64 = 256 << 20;

/// The state machine of [`engram_core::types::GroupId::CONTROL`].
pub struct ControlMachine {
    storage: Arc<dyn Storage>,
    /// The newest release whose maps this program reads.
    reads: Release,
    /// Held while it changes: one change at a time, storage before publication.
    state: Mutex<State>,
    published: watch::Sender<Arc<ClusterMap>>,
}

struct State {
    /// What the log has made of the map so far.
    maps: Versions,
    /// Commands that are stored behind the record of the published map.
    followed: usize,
}

impl ControlMachine {
    /// With the map that storage holds.
    ///
    /// # Errors
    /// When storage cannot be read, or the cluster is of a later release than this program.
    pub fn open(storage: Arc<dyn Storage>, reads: Release) -> Result<Arc<Self>, MachineError> {
        let stored = stored::read(&*storage)?;
        let (known, followed) = stored.unwrap_or_else(|| (ClusterMap::default().indexed(), 0));
        let known = Arc::new(known);
        let own = match storage.get(Family::Metadata, BEHIND_KEY)? {
            Some(bytes) => Arc::new(decode(&bytes)?.indexed()),
            None => Arc::clone(&known),
        };
        check_release(&known, reads)?;
        let maps = Versions::new(own);
        Ok(Arc::new(Self {
            state: Mutex::new(State { maps, followed }),
            published: watch::Sender::new(known),
            storage,
            reads,
        }))
    }

    /// The replica's log is gone: it is brought back from the first entry on, or by a snapshot. What
    /// is known of the cluster stays published, for no node may act on an older map than before. In one
    /// write with `batch`, synced.
    ///
    /// # Errors
    /// When storage cannot be written.
    pub fn begin_anew(&self, mut batch: Batch) -> Result<(), MachineError> {
        let mut state = self.state.lock();
        let none = ClusterMap::default();
        batch.put(Family::Metadata, BEHIND_KEY, none.encode());
        self.storage.write(batch, Durability::Sync)?;
        state.maps = Versions::new(Arc::new(none.indexed()));
        Ok(())
    }

    #[must_use]
    pub fn map(&self) -> Arc<ClusterMap> {
        self.published.borrow().clone()
    }

    #[must_use]
    pub fn watch(&self) -> watch::Receiver<Arc<ClusterMap>> {
        self.published.subscribe()
    }

    /// Stores the next map, which `entries` have made of the last one unless there are none. Returns whether it is to
    /// be published.
    fn store(
        &self,
        state: &mut State,
        (map, entries): (&ClusterMap, &[Bytes]),
        mut batch: Batch,
    ) -> Result<bool, MachineError> {
        check_release(map, self.reads)?;
        let (known, mut followed) = (self.map(), state.followed);
        let is_news = map.index >= known.index || planted!("map-goes-back");
        let continues = !entries.is_empty() && Arc::ptr_eq(&known, state.maps.newest());
        if continues && stored::may_follow(&known, followed + entries.len()) {
            stored::append(map, entries, &mut batch);
            followed += entries.len();
        } else if is_news {
            map.validate();
            stored::replace(map, std::mem::take(&mut followed), &mut batch);
            batch.delete(Family::Metadata, BEHIND_KEY);
        } else {
            map.validate();
            batch.put(Family::Metadata, BEHIND_KEY, map.encode());
        }
        self.storage.write(batch, Durability::Buffered)?;
        state.followed = followed;
        Ok(is_news)
    }

    fn publish(&self, state: &State, is_news: bool) {
        if is_news {
            self.published.send_replace(Arc::clone(state.maps.newest()));
        }
    }

    /// Applies the entries before the first one that is not understood; fails if that is the first.
    fn apply_all(
        &self,
        entries: &[Bytes],
        batch: impl FnOnce(usize) -> Batch,
    ) -> Result<Vec<Bytes>, MachineError> {
        let mut commands = Vec::new();
        for entry in entries {
            match wire::decode_command(entry) {
                Ok(command) => commands.push(command),
                Err(error) if commands.is_empty() => {
                    return Err(MachineError::NotUnderstood(error.to_string()));
                }
                Err(_) => break,
            }
        }
        let mut state = self.state.lock();
        let (map, replies) = state.maps.after(&commands);
        let count = commands.len();
        let is_news = self.store(&mut state, (&map, &entries[..count]), batch(count))?;
        state.maps.advance(map, commands);
        self.publish(&state, is_news);
        Ok(replies.iter().map(wire::encode_reply).collect())
    }
}

/// Who went back to a release that the cluster has left cannot follow it.
fn check_release(map: &ClusterMap, reads: Release) -> Result<(), MachineError> {
    if map.release <= reads {
        return Ok(());
    }
    let of = map.release;
    Err(MachineError::NotUnderstood(format!(
        "the cluster is at release {of}, and this program reads only up to release {reads}; start the node with {of} or later"
    )))
}

pub(super) fn decode(bytes: &[u8]) -> Result<ClusterMap, MachineError> {
    ClusterMap::decode(bytes).map_err(snapshot_error)
}

impl Machine for ControlMachine {
    fn bytes(&self) -> u64 {
        let map = Arc::clone(self.state.lock().maps.newest());
        map.encode().len() as u64
    }

    fn apply(&self, entry: &[u8], batch: Batch) -> Result<Bytes, MachineError> {
        let mut replies = self.apply_all(&[Bytes::copy_from_slice(entry)], |_| batch)?;
        Ok(replies.swap_remove(0))
    }

    fn apply_run(
        &self,
        entries: &[Bytes],
        position: &dyn Fn(usize) -> Batch,
    ) -> Result<Vec<Bytes>, MachineError> {
        match entries {
            [] => Ok(Vec::new()),
            entries => self.apply_all(entries, position),
        }
    }

    fn snapshot(&self) -> Result<Box<dyn SnapshotSource>, MachineError> {
        Ok(Box::new(MapCopy(Arc::clone(
            self.state.lock().maps.newest(),
        ))))
    }

    fn install(&self, source: &mut dyn Read, batch: Batch) -> Result<(), MachineError> {
        let mut bytes = Vec::new();
        let mut limited = source.take(MAP_BYTES_MAX);
        limited.read_to_end(&mut bytes).map_err(snapshot_error)?;
        let map = decode(&bytes)?.indexed();
        let mut state = self.state.lock();
        let is_news = self.store(&mut state, (&map, &[]), batch)?;
        state.maps = Versions::new(Arc::new(map));
        self.publish(&state, is_news);
        Ok(())
    }
}

/// The map as it was when the snapshot was taken.
struct MapCopy(Arc<ClusterMap>);

impl SnapshotSource for MapCopy {
    fn write_to(&mut self, sink: &mut dyn Write) -> Result<(), MachineError> {
        sink.write_all(&self.0.encode()).map_err(snapshot_error)
    }
}

#[cfg(test)]
mod tests {
    use engram_core::storage::{MemoryStorage, Reader as _};

    use super::*;
    use crate::control::samples;

    fn machine(storage: &Arc<MemoryStorage>) -> Arc<ControlMachine> {
        let storage = Arc::clone(storage) as Arc<dyn Storage>;
        ControlMachine::open(storage, Release::FIRST).expect("opens")
    }

    fn fill(machine: &ControlMachine) {
        for command in samples::commands() {
            let reply = machine
                .apply(&wire::encode_command(&command), Batch::new())
                .expect("applied");
            wire::decode_reply(&reply)
                .expect("a reply")
                .outcome
                .expect("accepted");
        }
    }

    #[test]
    fn the_map_comes_back_from_storage() {
        let storage = Arc::new(MemoryStorage::default());
        let first = machine(&storage);
        fill(&first);
        assert_eq!(machine(&storage).map(), first.map());
        assert_eq!(first.map().index, samples::commands().len() as u64);
    }

    /// From its first entry, and again after a restart in the middle.
    #[test]
    fn a_machine_that_begins_anew_shows_what_was_known_until_it_has_come_as_far() {
        let storage = Arc::new(MemoryStorage::default());
        let first = machine(&storage);
        fill(&first);
        let known = first.map();
        first.begin_anew(Batch::new()).expect("begun");
        let entries: Vec<_> = samples::commands()
            .iter()
            .map(wire::encode_command)
            .collect();
        let (before, last) = entries.split_at(entries.len() - 1);
        let (some, rest) = before.split_at(before.len() / 2);
        let apply_all = |machine: &ControlMachine, entries: &[Bytes]| {
            for entry in entries {
                machine.apply(entry, Batch::new()).expect("applied");
                assert_eq!(machine.map(), known);
            }
        };
        apply_all(&first, some);
        let second = machine(&storage);
        apply_all(&second, rest);
        assert_eq!(second.state.lock().maps.newest().index + 1, known.index);
        let mut watch = second.watch();
        apply_all(&second, last);
        assert!(
            watch.has_changed().expect("the machine lives"),
            "its own now"
        );
        assert_eq!(*watch.borrow_and_update(), known);
        let behind = storage.get(Family::Metadata, BEHIND_KEY);
        assert_eq!(behind.expect("readable"), None);
    }

    #[test]
    fn an_older_snapshot_is_installed_and_not_shown() {
        let source = machine(&Arc::new(MemoryStorage::default()));
        let mut older = Vec::new();
        let snapshot = source.snapshot();
        snapshot
            .and_then(|mut source| source.write_to(&mut older))
            .expect("written");
        let target = machine(&Arc::new(MemoryStorage::default()));
        fill(&target);
        let known = target.map();
        target.begin_anew(Batch::new()).expect("begun");
        let installed = target.install(&mut older.as_slice(), Batch::new());
        installed.expect("installed");
        assert_eq!(
            (target.map(), target.state.lock().maps.newest().index),
            (known, 0)
        );
    }

    #[test]
    fn a_large_map_is_seldom_written_whole_and_always_comes_back() {
        let storage = Arc::new(MemoryStorage::default());
        let open =
            || ControlMachine::open(Arc::clone(&storage) as _, Release::THIRD).expect("opens");
        let mut machine = open();
        fill(&machine);
        let mut upgraded = ClusterMap::clone(&machine.map());
        upgraded.release = Release::THIRD;
        (upgraded.nodes.values_mut()).for_each(|node| node.version = "0.3.0".into());
        (machine.install(&mut &upgraded.encode()[..], Batch::new())).expect("installed");
        let (record, mut rewrites) = (|| storage.get(Family::Metadata, MAP_KEY).expect("read"), 0);
        for number in 0..600 {
            let (before, space) = (record(), samples::space(&format!("s{number}"), &[&[1]]));
            let entry = wire::encode_command(&crate::control::ControlCommand::CreateSpace(space));
            machine.apply(&entry, Batch::new()).expect("applied");
            rewrites += usize::from(number >= 300 && record() != before);
            if number % 37 == 0 {
                let map = machine.map();
                machine = open();
                assert!(machine.map() == map && map.space(&format!("s{number}")).is_some());
            }
        }
        assert!((1..=15).contains(&rewrites), "{rewrites}");
    }

    #[test]
    fn a_snapshot_carries_the_map() {
        let source = machine(&Arc::new(MemoryStorage::default()));
        fill(&source);
        let mut bytes = Vec::new();
        source
            .snapshot()
            .expect("taken")
            .write_to(&mut bytes)
            .expect("written");

        let storage = Arc::new(MemoryStorage::default());
        let target = machine(&storage);
        let mut watch = target.watch();
        target
            .install(&mut bytes.as_slice(), Batch::new())
            .expect("installed");
        assert_eq!(target.map(), source.map());
        assert!(watch.has_changed().expect("the machine lives"));
        assert_eq!(*watch.borrow_and_update(), source.map());
        assert_eq!(machine(&storage).map(), source.map());

        let damaged = target.install(&mut &bytes[..9], Batch::new());
        assert!(matches!(damaged, Err(MachineError::Snapshot(_))));
        assert_eq!(target.map(), source.map());
    }

    #[test]
    fn what_is_not_understood_stops_the_replica() {
        let machine = machine(&Arc::new(MemoryStorage::default()));
        let outcome = machine.apply(b"\xff\xff", Batch::new());
        assert!(matches!(outcome, Err(MachineError::NotUnderstood(_))));
        assert_eq!(machine.map().index, 0);
    }
}
