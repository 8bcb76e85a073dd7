//! What a backup holds besides the states of its spaces: keys, quotas, schedules and devices.
//!
//! What must hold: only a refusal that repeating cannot overcome leaves something out, and the report
//! then says so. Any other failure ends the backup or the restore.

use std::collections::BTreeMap;

use engram_client::{Error, ErrorKind, types as v1};
use serde::{Deserialize, Serialize};

use super::{ChunkEntry, ChunkHash};

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SystemEntry {
    pub keys: Vec<KeyEntry>,
    /// By the name of a space, which need not be in the backup.
    pub quotas: BTreeMap<String, QuotaEntry>,
    /// By the name of a space or branch. Only those that have something to keep.
    pub lines: BTreeMap<String, LineEntry>,
    /// What the cluster may have had, and the backup lacks.
    pub left_out: Vec<Omission>,
}

/// A key with the hash of its secret. The fields are those of [`v1::ApiKey`].
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct KeyEntry {
    pub name: String,
    hash: ChunkHash,
    role: i32,
    pub spaces: Vec<String>,
    rate: u32,
    device_rate: u32,
    created_millis: u64,
    expires_millis: u64,
    pub revoked_millis: u64,
}

/// 0 is no limit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct QuotaEntry {
    pub memories: u64,
    pub bytes: u64,
}

/// What belongs to one space or branch alone.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct LineEntry {
    /// Of a branch, if it differs from that of the space.
    pub refractory_millis: Option<u64>,
    pub schedule: Option<ScheduleEntry>,
    pub devices: u64,
    /// The pages of a hub's devices and versions, in order.
    pub sync_records: Vec<ChunkEntry>,
    /// This and what follows is written only if it is set, so that older programs read the other backups.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub read_replicas: Option<u32>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub split_bytes: Option<u64>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_protected: bool,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_short_ids: bool,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub moved_ids: Vec<String>,
    /// In the base of a following backup, the first slot of each partition of a space.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub slot_starts: Vec<u32>,
}

/// The interval of a consolidation, and the fields of [`v1::ConsolidationRules`].
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ScheduleEntry {
    pub every_millis: u64,
    filter: String,
    within: String,
    similarity: Option<f64>,
    min_size: u32,
    forget_older_than_millis: Option<u64>,
    forget_weaker_than: Option<f64>,
}

/// Something that a backup or a restore left out.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Omission {
    /// The name of a kind of state.
    pub kind: String,
    pub reason: String,
}

impl SystemEntry {
    pub fn chunks(&self) -> impl Iterator<Item = &ChunkEntry> {
        self.lines.values().flat_map(|line| &line.sync_records)
    }
}

impl Omission {
    pub fn new(kind: &str, reason: impl Into<String>) -> Self {
        let (kind, reason) = (kind.to_owned(), reason.into());
        Self { kind, reason }
    }
}

impl KeyEntry {
    /// `None` if the message is incomplete.
    #[must_use]
    pub fn from_api(stored: v1::StoredKey) -> Option<Self> {
        let (hash, key) = (stored.hash.as_ref().try_into().ok()?, stored.key?);
        Some(Self {
            name: key.name,
            hash: ChunkHash(hash),
            role: key.role,
            spaces: key.spaces,
            rate: key.rate,
            device_rate: key.device_rate,
            created_millis: key.created_millis,
            expires_millis: key.expires_millis,
            revoked_millis: key.revoked_millis,
        })
    }

    #[must_use]
    pub fn to_api(&self) -> v1::StoredKey {
        let key = v1::ApiKey {
            name: self.name.clone(),
            role: self.role,
            spaces: self.spaces.clone(),
            rate: self.rate,
            device_rate: self.device_rate,
            created_millis: self.created_millis,
            expires_millis: self.expires_millis,
            revoked_millis: self.revoked_millis,
        };
        v1::StoredKey {
            key: Some(key),
            hash: self.hash.0.to_vec().into(),
        }
    }
}

impl QuotaEntry {
    /// `None` if it limits nothing.
    #[must_use]
    pub fn from_api(quota: Option<v1::Quota>) -> Option<Self> {
        let v1::Quota { memories, bytes } = quota?;
        Some(Self { memories, bytes }).filter(|it| *it != Self::default())
    }
}

impl ScheduleEntry {
    /// `None` if the space has no schedule.
    #[must_use]
    pub fn from_api(schedule: v1::ConsolidationSchedule) -> Option<Self> {
        let rules = schedule.rules.unwrap_or_default();
        (schedule.every_millis != 0).then_some(Self {
            every_millis: schedule.every_millis,
            filter: rules.filter,
            within: rules.within,
            similarity: rules.similarity,
            min_size: rules.min_size,
            forget_older_than_millis: rules.forget_older_than_millis,
            forget_weaker_than: rules.forget_weaker_than,
        })
    }

    /// Whether its runs forget episodes.
    #[must_use]
    pub fn forgets(&self) -> bool {
        self.forget_older_than_millis.is_some() || self.forget_weaker_than.is_some()
    }

    #[must_use]
    pub fn rules(&self) -> v1::ConsolidationRules {
        v1::ConsolidationRules {
            filter: self.filter.clone(),
            within: self.within.clone(),
            similarity: self.similarity,
            min_size: self.min_size,
            forget_older_than_millis: self.forget_older_than_millis,
            forget_weaker_than: self.forget_weaker_than,
        }
    }
}

/// The answer, or else why this caller cannot get it from this cluster.
pub(crate) fn unless_refused<T>(answer: Result<T, Error>) -> Result<Result<T, String>, Error> {
    let error = match answer {
        Ok(answer) => return Ok(Ok(answer)),
        Err(error) => error,
    };
    Ok(Err(match (error.kind, error.code.as_str()) {
        (ErrorKind::PermissionDenied, _) => {
            format!("an admin of all spaces is needed ({})", error.message)
        }
        (_, "TOKEN_FILE_REQUIRED") => {
            "the cluster has no token file; start it with --token-file, then repeat the restore with --only keys"
                .to_owned()
        }
        (_, "KEY_EXISTS") => error.message.clone(),
        _ => return Err(error),
    }))
}

/// Whether a key reaches no other spaces than these.
pub(crate) fn is_confined_to(key: &KeyEntry, spaces: &[&str]) -> bool {
    key.spaces.iter().all(|it| spaces.contains(&it.as_str()))
}
