//! What a copy keeps on disk so that it can resume: the ids of the source's nodes, and how far it has come among them.
//!
//! What must hold: a place is saved only after the space has acknowledged all records before it.

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::PathBuf;

use engram_platform::{directories, files};
use serde::{Deserialize, Serialize};

use crate::Error;

const NAME_DIGITS: usize = 32;
const IDS: &str = "ids.jsonl";
const PLACE: &str = "place.json";

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Stage {
    #[default]
    Nodes,
    Relationships,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Place {
    pub stage: Stage,
    /// Of the next id in their file.
    pub offset: u64,
    /// The records that were stored.
    pub nodes: u64,
    pub relationships: u64,
    pub rejected: u64,
    /// A node that was stored. A space that lacks it is not the one that the copy has begun to fill.
    pub witness: Option<String>,
}

pub struct Journal {
    directory: PathBuf,
    /// Locked while the copy runs.
    pub ids: File,
}

impl Journal {
    /// `identity` tells this copy from those of other sources and spaces.
    pub fn open(identity: &str) -> Result<Self, Error> {
        let root = directories::state().unwrap_or_else(std::env::temp_dir);
        let name = blake3::hash(identity.as_bytes()).to_hex();
        let directory = root.join("engram/copies").join(&name[..NAME_DIGITS]);
        let mut options = File::options();
        options.read(true).write(true).create(true).truncate(false);
        let ids =
            files::create_private(&directory).and_then(|()| options.open(directory.join(IDS)));
        let ids = ids.map_err(|error| {
            let message = format!("{}: {error}", directory.display());
            Error::usage(message, "set XDG_STATE_HOME to a writable directory")
        })?;
        if let Err(fs::TryLockError::WouldBlock) = ids.try_lock() {
            let message = "another import is copying this database into this space";
            return Err(Error::usage(message, "wait for it, or end it"));
        }
        Ok(Self { directory, ids })
    }

    /// `None` unless an earlier run has listed all ids.
    pub fn place(&self) -> Option<Place> {
        serde_json::from_slice(&fs::read(self.directory.join(PLACE)).ok()?).ok()
    }

    pub fn save(&self, place: &Place) -> io::Result<()> {
        let mut file = tempfile::NamedTempFile::new_in(&self.directory)?;
        file.write_all(&serde_json::to_vec(place)?)?;
        file.persist(self.directory.join(PLACE))?;
        Ok(())
    }

    pub(crate) fn forget_place(&self) -> io::Result<()> {
        match fs::remove_file(self.directory.join(PLACE)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            removed => removed,
        }
    }

    pub fn remove(self) -> io::Result<()> {
        self.forget_place()?;
        drop(self.ids);
        fs::remove_dir_all(self.directory)
    }
}
