//! Groups whose logs may have lost an unknown number of entries in a repair: `DATA_DIR/log-fences`.
//!
//! A repair writes the file before the salvaged store takes its place. A fenced replica does not vote until it
//! knows how far its log may have reached ([`super::super::recovery`]). The format is that of `log-marks`, with
//! zero positions.

use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use engram_core::types::GroupId;
use parking_lot::Mutex;

use super::marks::{Mark, decode, encode};
use crate::seams::{Disk, Seams};

pub(super) const FILE: &str = "log-fences";
/// Time for the node to start the groups of the recovered cluster map.
const NEW_GROUPS_GRACE: Duration = Duration::from_secs(30);

/// The fences of a node. Clones share them.
#[derive(Clone)]
pub struct Fences {
    seams: Seams,
    path: PathBuf,
    state: Arc<Mutex<State>>,
}

struct State {
    groups: BTreeSet<GroupId>,
    /// Until this time a group without a log is fenced too: the repair may have lost every trace of it.
    covers_new_until: Duration,
}

impl Fences {
    /// Blocks while it reads the file.
    pub fn open(seams: &Seams, data_dir: &Path) -> io::Result<Self> {
        let path = data_dir.join(FILE);
        let groups = read(&*seams.disk, &path)?;
        let covers_new_until = match groups.contains(&GroupId::CONTROL) {
            true => Duration::MAX,
            false => Duration::ZERO,
        };
        Ok(Self {
            seams: seams.clone(),
            path,
            state: Arc::new(Mutex::new(State {
                groups,
                covers_new_until,
            })),
        })
    }

    /// Whether a group that is being opened is fenced. `may_be_lost` says that it has no log here, although
    /// this node is not founding it.
    pub fn covers(&self, group: GroupId, may_be_lost: bool) -> bool {
        let state = self.state.lock();
        state.groups.contains(&group)
            || (may_be_lost && self.seams.clock.monotonic() < state.covers_new_until)
    }

    /// The control group has recovered, so the map now names every group that was here.
    pub fn stop_covering_new_groups(&self) {
        let until = self.seams.clock.monotonic() + NEW_GROUPS_GRACE;
        let mut state = self.state.lock();
        state.covers_new_until = state.covers_new_until.min(until);
    }

    /// Blocks while it writes the file.
    pub fn lift(&self, group: GroupId) -> io::Result<()> {
        let mut state = self.state.lock();
        match state.groups.remove(&group) {
            true => write(&*self.seams.disk, &self.path, &state.groups),
            false => Ok(()),
        }
    }
}

pub(super) fn read(disk: &dyn Disk, path: &Path) -> io::Result<BTreeSet<GroupId>> {
    let bytes = match disk.read_file(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(BTreeSet::new()),
        bytes => bytes?,
    };
    let groups = decode(&bytes).ok_or_else(|| {
        let message = format!("{} is damaged; run engram repair", path.display());
        io::Error::new(io::ErrorKind::InvalidData, message)
    })?;
    Ok(groups.into_keys().collect())
}

pub(super) fn write(disk: &dyn Disk, path: &Path, groups: &BTreeSet<GroupId>) -> io::Result<()> {
    if groups.is_empty() {
        return disk.remove_file(path);
    }
    let zero = Mark { term: 0, index: 0 };
    let entries = groups.iter().map(|group| (*group, zero)).collect();
    disk.write_file(path, &encode(&entries))
}
