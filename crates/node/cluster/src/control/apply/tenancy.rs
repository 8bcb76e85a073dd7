//! Applying changes of API keys and quotas.

use std::sync::Arc;

use super::Outcome;
use crate::control::tenancy::{Key, Quota, Tenancy, TenancyChange};
use crate::control::{ClusterMap, ControlOutcome, ControlRefusal};

/// Keys of one cluster, including the revoked ones that are still kept.
pub const KEYS_MAX: usize = 4_096;
/// How long a revoked or expired key is kept at least: longer than any repetition of its creation.
const ENDED_KEY_KEPT_MILLIS: u64 = 24 * 3_600 * 1_000;

pub(super) fn change(map: &mut ClusterMap, change: &TenancyChange) -> Outcome {
    let (quotas_max, _) = super::limits(map);
    let tenancy = Arc::make_mut(&mut map.tenancy);
    match change {
        TenancyChange::Scaling(change) => return super::scaling::change(map, change),
        TenancyChange::CreateKey(key) => create_key(tenancy, key)?,
        TenancyChange::RevokeKey { hash, now_millis } => {
            if let Some(key) = tenancy.keys.get_mut(hash) {
                Arc::make_mut(key).revoked_millis.get_or_insert(*now_millis);
            }
        }
        TenancyChange::SetQuota {
            space,
            memories,
            bytes,
        } => {
            let before = tenancy.quotas.get(space).copied();
            let quota = Quota {
                memories: memories.unwrap_or(before.unwrap_or_default().memories),
                bytes: bytes.unwrap_or(before.unwrap_or_default().bytes),
            };
            if quota == Quota::default() {
                tenancy.quotas.remove(space);
            } else if before.is_some() || tenancy.quotas.len() < quotas_max {
                tenancy.quotas.insert(space.clone(), quota);
            } else {
                let reason = format!("a cluster can have at most {quotas_max} quotas");
                return Err(ControlRefusal::Limit { reason });
            }
        }
    }
    Ok(ControlOutcome::Done)
}

fn create_key(tenancy: &mut Tenancy, key: &Key) -> Result<(), ControlRefusal> {
    let is_namesake = |other: &Key| other.name == key.name && other.revoked_millis.is_none();
    if let Some(earlier) = tenancy.keys.get(&key.hash) {
        // A repetition has other times, since the node that it reached chose them.
        let terms = |it: &Key| {
            (
                it.role,
                it.spaces.clone(),
                it.rate,
                it.device_rate,
                it.expires_millis.is_some(),
            )
        };
        if is_namesake(earlier) && terms(earlier) == terms(key) {
            return Ok(());
        }
        let reason = "this secret belongs to another key, or to a revoked one".into();
        return Err(ControlRefusal::Conflict { reason });
    }
    if tenancy.keys.values().any(|other| is_namesake(other)) {
        let reason = format!("a key named {:?} already exists", key.name);
        return Err(ControlRefusal::Conflict { reason });
    }
    if tenancy.keys.len() >= KEYS_MAX {
        let kept_since = key.created_millis.saturating_sub(ENDED_KEY_KEPT_MILLIS);
        let ended = |it: &Key| it.revoked_millis.or(it.expires_millis);
        (tenancy.keys).retain(|_, it| ended(it).is_none_or(|millis| millis >= kept_since));
    }
    if tenancy.keys.len() >= KEYS_MAX {
        let reason = format!(
            "a cluster can have at most {KEYS_MAX} keys, including those that ended in the last 24 hours"
        );
        return Err(ControlRefusal::Limit { reason });
    }
    tenancy.keys.insert(key.hash, Arc::new(key.clone()));
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::control::Role;

    fn key(number: usize, name: &str) -> Key {
        Key {
            hash: *blake3::hash(&number.to_le_bytes()).as_bytes(),
            name: name.into(),
            role: Role::Write,
            spaces: vec!["team-a/*".into(), "shared".into()],
            rate: 0,
            device_rate: 0,
            created_millis: 1,
            expires_millis: None,
            revoked_millis: None,
        }
    }

    #[test]
    fn a_repeated_creation_changes_nothing_and_revives_nothing() {
        let (mut map, first) = (ClusterMap::default(), key(1, "app"));
        let mut apply = |it: &TenancyChange| change(&mut map, it).is_ok();
        let (hash, now_millis) = (first.hash, 2);
        let (first, second) = (
            TenancyChange::CreateKey(first),
            TenancyChange::CreateKey(key(2, "app")),
        );
        assert!(apply(&first) && apply(&first) && !apply(&second));
        assert!(apply(&TenancyChange::RevokeKey { hash, now_millis }));
        assert!(!apply(&first) && apply(&second));
        assert_eq!(map.tenancy.keys[&hash].revoked_millis, Some(2));
        assert_eq!(ClusterMap::decode(&map.encode()), Ok(map));
    }

    #[test]
    fn only_keys_that_ended_long_ago_make_room() {
        let mut tenancy = Tenancy::default();
        for number in 0..KEYS_MAX {
            let mut key = key(number, &number.to_string());
            key.revoked_millis = (number == 0).then_some(5);
            tenancy.keys.insert(key.hash, Arc::new(key));
        }
        let mut new = key(KEYS_MAX, "new");
        assert!(create_key(&mut tenancy, &new).is_err());
        new.created_millis = ENDED_KEY_KEPT_MILLIS + 6;
        assert_eq!(create_key(&mut tenancy, &new), Ok(()));
        assert_eq!(tenancy.keys.len(), KEYS_MAX);
    }

    #[test]
    fn a_pattern_covers_its_spaces_with_their_branches_and_points() {
        let key = key(1, "app");
        for name in [
            "team-a/x",
            "team-a/x/y@b:tag",
            "shared",
            "shared@b",
            "shared:tag",
        ] {
            assert!(key.covers(name), "{name}");
        }
        for name in [
            "",
            "team-a",
            "team-ab/x",
            "shared2",
            "other@shared",
            "other:team-a/x",
        ] {
            assert!(!key.covers(name), "{name}");
        }
        assert!(!key.covers_all_spaces());
    }
}
