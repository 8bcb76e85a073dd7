//! API keys and quotas in the cluster map (ADR 0032). Field and variant order is their format.

use std::collections::BTreeMap;
use std::sync::Arc;

use engram_core::scope::split_space;
use serde::{Deserialize, Serialize};

use super::directory::Directory;
use super::history::BRANCH_SEPARATOR;
use super::scaling::{Scaling, ScalingChange};
use crate::control::Role;

/// BLAKE3 of a key's secret.
pub type KeyHash = [u8; blake3::OUT_LEN];

/// Ends a pattern that is a prefix.
pub const WILDCARD: char = '*';

/// The keys and the quotas of a cluster.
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
    pub(crate) scaling: Scaling,
}

/// Times are in milliseconds since the Unix epoch.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Key {
    pub hash: KeyHash,
    pub name: String,
    pub role: Role,
    /// Names, or prefixes with a final [`WILDCARD`]. Each may be followed by a pattern of scopes in braces.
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
    /// Releases before 0.3 do not read it.
    Scaling(ScalingChange),
}

impl Key {
    /// Whether the key reaches all of this space, branch or revision.
    #[must_use]
    pub fn covers(&self, revision: &str) -> bool {
        self.covers_scope(revision, None)
    }

    /// Whether it reaches this scope of it, or without one, all of it.
    #[must_use]
    pub fn covers_scope(&self, revision: &str, scope: Option<&str>) -> bool {
        self.scopes_in(revision)
            .any(|pattern| match (pattern, scope) {
                (None, _) => true,
                (Some(pattern), Some(scope)) => matches(pattern, scope),
                (Some(_), None) => false,
            })
    }

    /// Whether it reaches any scope of it.
    #[must_use]
    pub fn covers_part_of(&self, revision: &str) -> bool {
        self.scopes_in(revision).next().is_some()
    }

    /// What follows each of its patterns that match the space.
    fn scopes_in<'a>(&'a self, revision: &'a str) -> impl Iterator<Item = Option<&'a str>> {
        let patterns = self.spaces.iter().map(|pattern| split_space(pattern));
        patterns
            .filter_map(|(spaces, scopes)| matches(spaces, root_space(revision)).then_some(scopes))
    }

    #[must_use]
    pub fn covers_all_spaces(&self) -> bool {
        (self.spaces.iter()).any(|pattern| pattern.strip_suffix(WILDCARD) == Some(""))
    }
}

fn matches(pattern: &str, name: &str) -> bool {
    (pattern.strip_suffix(WILDCARD)).map_or(name == pattern, |prefix| name.starts_with(prefix))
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
