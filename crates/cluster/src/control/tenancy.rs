//! API keys and quotas in the cluster map (ADR 0032). Field and variant order is their format.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::directory::Directory;
use super::history::BRANCH_SEPARATOR;
use crate::control::Role;

/// BLAKE3 of a key's secret.
pub type KeyHash = [u8; blake3::OUT_LEN];

/// Ends a pattern that is a prefix.
pub const WILDCARD: char = '*';

/// The keys and the quotas of a cluster. The default is that of 0.1, and is not written.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Tenancy {
    /// Revoked keys stay, so that a late repetition of their creation cannot bring them back. Once there
    /// is a key, this is never empty again.
    #[serde(with = "by_hash")]
    pub keys: BTreeMap<KeyHash, Arc<Key>>,
    /// By the name of the space, so that dropping it and creating it again does not shed its quota.
    pub quotas: BTreeMap<String, Quota>,
    /// Here because the map, which was released with all its fields, has no other place for it.
    #[serde(skip)]
    pub(super) directory: Directory,
}

/// Times are in milliseconds since the Unix epoch.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(doc, non_exhaustive)]
pub struct Key {
    pub hash: KeyHash,
    pub name: String,
    pub role: Role,
    /// Names, or prefixes with a final [`WILDCARD`].
    pub spaces: Vec<String>,
    /// Calls per second on each node; 0 is no limit.
    pub rate: u32,
    /// The same for the sync calls of each device.
    pub device_rate: u32,
    pub created_millis: u64,
    pub expires_millis: Option<u64>,
    pub revoked_millis: Option<u64>,
}

/// Limits of a space together with its branches; 0 is no limit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Quota {
    pub memories: u64,
    pub bytes: u64,
}

/// A change of [`Tenancy`]. Applying one twice does no harm.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum TenancyChange {
    CreateKey(Key),
    RevokeKey {
        hash: KeyHash,
        now_millis: u64,
    },
    /// `None` leaves a limit as it is.
    SetQuota {
        space: String,
        memories: Option<u64>,
        bytes: Option<u64>,
    },
}

impl Key {
    /// Whether the key reaches this space, branch or revision.
    #[must_use]
    pub fn covers(&self, revision: &str) -> bool {
        let space = root_space(revision);
        self.spaces
            .iter()
            .any(|pattern| match pattern.strip_suffix(WILDCARD) {
                Some(prefix) => space.starts_with(prefix),
                None => space == pattern,
            })
    }

    #[must_use]
    pub fn covers_all_spaces(&self) -> bool {
        (self.spaces.iter()).any(|pattern| pattern.strip_suffix(WILDCARD) == Some(""))
    }
}

/// The space of `space@branch:point`.
#[must_use]
pub fn root_space(revision: &str) -> &str {
    let root = revision.split([BRANCH_SEPARATOR, ':']).next();
    root.unwrap_or(revision)
}

/// Keys are stored as a list, since each holds its hash.
mod by_hash {
    use std::collections::BTreeMap;
    use std::sync::Arc;

    use serde::{Deserialize as _, Deserializer, Serializer};

    use super::{Key, KeyHash};

    type Keys = BTreeMap<KeyHash, Arc<Key>>;

    pub fn serialize<S: Serializer>(keys: &Keys, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(keys.values().map(|key| &**key))
    }

    pub fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Keys, D::Error> {
        let keys = Vec::<Key>::deserialize(deserializer)?.into_iter();
        Ok(keys.map(|key| (key.hash, Arc::new(key))).collect())
    }
}
