//! What a partition tells a statement about one node, and a node that fills the directory (ADR 0066). Field and variant
//! order is the format of these types.
//!
//! What must hold: an answer comes from one state, and none is given while a lock may change it.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::cached::Cached;
use super::directory::{home_slot, listable_keys};
use super::id_properties::ID_PROPERTY;
use super::observe::{digest_of, memory_digest};
use super::{Claim, GraphNode, GraphView, SchemaAnswer};
use crate::partition::records::MemoryRecord;
use crate::partition::records::directory::{Directory, DirectoryEntry};
use crate::partition::{LoadState, Partition};
use crate::planted;
use crate::storage::StorageError;
use crate::transaction::{Lookup, Observation, Premises, UniqueKey, ValueTest, schema_hash};
use crate::types::{MemoryHash, MemoryId, Sequence};

/// The nodes in an excerpt. A sync or a restore can bring duplicates, and more of them are left to a full snapshot.
const EXCERPT_NODES_MAX: usize = 4;
/// A value that the attribute index has more often, under any label, is looked up on a thread that may block.
const CACHED_INDEX_ENTRIES_MAX: usize = 64;
/// The memories, and the bytes of their contents, that one page of the scan for a directory reads.
const SCANNED_MEMORIES_MAX: planted::Limit = planted::limit(8_192, 3);
const SCANNED_BYTES_MAX: usize = 32 << 20;
/// The unique constraints whose values a directory lists, since each write goes through them. A lookup under a further
/// one asks every partition.
const LISTED_CONSTRAINTS_MAX: usize = 128;

/// How a statement names its node.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Sought {
    Unique(Claim),
    Id(MemoryId),
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub enum Intent {
    Read,
    /// With the digest of the space's schema, if the writer has one.
    Write(Option<u128>),
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Excerpted {
    Found(Box<Excerpt>),
    /// The directory is not complete or in doubt, or properties named `_id` were announced.
    Unserved,
    /// The node is locked, has expired or has many duplicates.
    Unsettled,
}

/// The nodes of one partition that have a sought value or id.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Excerpt {
    /// In the order of their hashes.
    pub nodes: Vec<(MemoryHash, GraphNode)>,
    pub sequence: Sequence,
    /// Of the directory.
    pub epoch: u64,
    /// Only at the home of a value.
    pub entry: Option<DirectoryEntry>,
    /// Only for a statement that writes.
    pub schema: Option<SchemaAnswer>,
    /// They list all of the above, but only for a statement that writes.
    pub premises: Premises,
}

/// Whether a partition has memories with a property `_id`, which a lookup by id has to find too.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum StoredIds {
    /// It has none, and can get none without an announcement.
    Plain,
    /// It is empty, and a bulk load may bring some.
    Loadable,
    Announced,
    Unannounced,
}

/// What decides whether a space can have a directory.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct DirectoryStatus {
    pub directory: Directory,
    /// The constraints that a directory could list. A partition with a scope has none.
    pub constraints: Vec<UniqueKey>,
}

/// The digests of some values that a partition has under a constraint.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct ScannedValues {
    pub digests: Vec<u128>,
    /// Where to go on, if there may be more.
    pub last: Option<MemoryHash>,
    pub has_scoped_nodes: bool,
}

/// What a partition has of a unique value.
struct Listing {
    directory: Directory,
    entry: Option<DirectoryEntry>,
    holders: Vec<(MemoryHash, MemoryRecord)>,
}

impl Listing {
    fn digest(&self, claim: &Claim) -> u128 {
        let holders = Vec::from_iter(self.holders.iter().map(|it| it.0));
        let entry = (self.entry.as_ref()).filter(|_| !planted!("commit-ignores-directory"));
        let directory = (self.directory.epoch, self.directory.serves(claim));
        digest_of(&(directory, entry, holders))
    }
}

impl GraphView {
    fn listing(&self, claim: &Claim) -> Result<Listing, StorageError> {
        let (reader, partition, mut holders) =
            (&*self.view.reader, self.view.partition, Vec::new());
        for hash in claim.candidates(self)? {
            let record = self.view.record(hash)?;
            holders.extend(
                record
                    .filter(|it| claim.is_held_by(&it.memory))
                    .map(|it| (hash, it)),
            );
        }
        let digest = claim.digest();
        let is_home = self.view.state.slots.contains(home_slot(digest));
        let entry = is_home.then(|| DirectoryEntry::read(reader, partition, digest));
        Ok(Listing {
            directory: Directory::read(reader, partition)?,
            entry: entry.transpose()?.flatten(),
            holders,
        })
    }

    /// The digest of [`Observation::Unique`].
    pub(super) fn observe_unique(&self, claim: &Claim) -> Result<u128, StorageError> {
        Ok(self.listing(claim)?.digest(claim))
    }
}

impl Partition {
    /// May block.
    ///
    /// # Errors
    /// When storage or an index cannot be read.
    pub fn excerpt(&self, sought: &Sought, intent: Intent) -> Result<Excerpted, StorageError> {
        if self.refuses(sought) {
            return Ok(Excerpted::Unserved);
        }
        Self::excerpt_of(&self.record_view(), sought, intent)
    }

    /// The same, if it takes only a few small records that are in memory. It does not block.
    #[must_use]
    pub fn cached_excerpt(&self, sought: &Sought, intent: Intent) -> Option<Excerpted> {
        if self.refuses(sought) {
            return Some(Excerpted::Unserved);
        }
        let mut now = self.record_view();
        if matches!(sought, Sought::Unique(it) if it.index_entries(&now) > CACHED_INDEX_ENTRIES_MAX)
        {
            return None;
        }
        now.view.reader = Arc::new(Cached::new(Arc::clone(&now.view.reader)));
        Self::excerpt_of(&now, sought, intent).ok()
    }

    /// To be asked before the view is taken, which could otherwise be from before the directory was closed.
    fn refuses(&self, sought: &Sought) -> bool {
        matches!(sought, Sought::Unique(_)) && self.doubts_directory()
    }

    fn excerpt_of(
        now: &GraphView,
        sought: &Sought,
        intent: Intent,
    ) -> Result<Excerpted, StorageError> {
        let for_write = matches!(intent, Intent::Write(_));
        let (now_millis, locks) = (now.view.now_millis, now.locks());
        let is_locked = |hash: MemoryHash| locks.iter().any(|it| it.holds_memory(hash));
        let (mut observed, mut epoch, mut entry) = (Vec::new(), 0, None);
        let (records, mut is_settled) = match sought {
            Sought::Unique(claim) => {
                // It shows expired memories too, whose entries must stay.
                let listing = now.logged(0).listing(claim)?;
                if !listing.directory.serves(claim) {
                    return Ok(Excerpted::Unserved);
                }
                observed.extend(for_write.then(|| (claim.observation(), listing.digest(claim))));
                (epoch, entry) = (listing.directory.epoch, listing.entry);
                let is_free = claim.rivals(locks).is_empty() || planted!("excerpt-ignores-locks");
                (listing.holders, is_free)
            }
            Sought::Id(_) if now.has_id_properties => return Ok(Excerpted::Unserved),
            Sought::Id(id) => {
                let (hash, mut records) = (id.hash(), Vec::new());
                match now.exists(hash) {
                    true => records.extend(now.view.record(hash)?.map(|it| (hash, it))),
                    false if for_write => {
                        let absence = Observation::Exists(hash);
                        observed.push((absence.clone(), now.observe(&absence)?));
                    }
                    false => {}
                }
                observed.extend(for_write.then_some((Observation::IdProperties, 0)));
                (records, !is_locked(hash))
            }
        };
        is_settled &= records.len() <= EXCERPT_NODES_MAX
            && (records.iter()).all(|it| !is_locked(it.0) && !it.1.memory.is_expired(now_millis));
        if !is_settled {
            return Ok(Excerpted::Unsettled);
        }
        let version = |hash, version: Option<Sequence>| {
            let digest = memory_digest(version.map(|it| it.0), true);
            (Observation::Version(hash), digest)
        };
        let (mut nodes, mut schema) = (Vec::with_capacity(records.len()), None);
        for (hash, record) in records {
            observed.extend(for_write.then(|| version(hash, Some(record.memory.version))));
            nodes.push((hash, now.view.found(record, false)?.into()));
        }
        if let Intent::Write(known) = intent {
            let record = now.schema(schema_hash(None))?;
            observed.push(version(
                schema_hash(None),
                record.as_ref().map(|it| it.version),
            ));
            schema = record.map(|it| it.answer(known));
        }
        now.check()?;
        Ok(Excerpted::Found(Box::new(Excerpt {
            nodes,
            sequence: now.view.sequence(),
            epoch,
            entry,
            schema,
            premises: Premises {
                // The digests leave the directory out, so equal ones must not spare a commit its observations. These are
                // the digests of an empty partition, which has no schema and so no directory.
                state: [0; 2],
                now_millis,
                observed: for_write.then_some(observed),
            },
        })))
    }

    /// May block.
    ///
    /// # Errors
    /// When storage or an index cannot be read.
    pub fn directory_status(&self) -> Result<DirectoryStatus, StorageError> {
        let now = self.record_view();
        let schema = now.schema(schema_hash(None))?.filter(|_| !now.has_scopes());
        let keys = (schema.iter().filter_map(|it| it.definitions())).flat_map(listable_keys);
        let constraints = keys.take(LISTED_CONSTRAINTS_MAX).collect();
        now.check()?;
        Ok(DirectoryStatus {
            directory: Directory::clone(&self.directory()),
            constraints,
        })
    }

    /// May block. A page of the values under a constraint, with those of expired memories.
    ///
    /// # Errors
    /// When storage or an index cannot be read.
    pub fn scan_values(
        &self,
        constraint: &UniqueKey,
        after: Option<MemoryHash>,
    ) -> Result<ScannedValues, StorageError> {
        let (stored, limit) = (self.record_view().logged(0), SCANNED_MEMORIES_MAX.get());
        let lookup = Lookup {
            labels: vec![constraint.label.clone()],
            ..Lookup::default()
        };
        let hashes = stored.find_page(&lookup, after, limit)?;
        let (mut page, mut bytes) = (ScannedValues::default(), 0);
        page.last = hashes.last().copied().filter(|_| hashes.len() == limit);
        for hash in hashes {
            let Some(record) = stored.view.record(hash)? else {
                continue;
            };
            if let Some(claim) = Claim::of(&record.memory, constraint) {
                page.has_scoped_nodes |= claim.is_scoped();
                page.digests.push(claim.digest());
            }
            bytes += record.memory.content.len();
            if bytes >= SCANNED_BYTES_MAX {
                page.last = Some(hash);
                break;
            }
        }
        stored.check().map(|()| page)
    }

    /// May block.
    ///
    /// # Errors
    /// When storage or an index cannot be read.
    pub fn stored_ids(&self) -> Result<StoredIds, StorageError> {
        if matches!(self.load_state(), LoadState::Fresh) {
            return Ok(StoredIds::Loadable);
        }
        let stored = self.record_view().logged(0);
        if stored.has_id_properties {
            return Ok(StoredIds::Announced);
        }
        let lookup = Lookup {
            property: Some((ID_PROPERTY.to_owned(), ValueTest::Exists)),
            ..Lookup::default()
        };
        let ids = match stored.find_page(&lookup, None, 1)?.is_empty() {
            true => StoredIds::Plain,
            false => StoredIds::Unannounced,
        };
        stored.check().map(|()| ids)
    }
}
