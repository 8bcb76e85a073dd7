//! Creating, listing and revoking API keys.

use std::fmt::Write as _;

use engram_cluster::control::tenancy::{Key, KeyHash, TenancyChange, WILDCARD};
use engram_cluster::control::{ControlCommand, ControlRefusal};
use engram_cluster::routing::Deadline;
use engram_core::limits::SPACE_NAME_BYTES_MAX;
use engram_core::scope::{Scope, split_space};
use engram_proto::v1;

use super::{AccessFailure, quoted};
use crate::base::failure::Failure;
use crate::base::input::in_range;
use crate::base::{Base, input};
use crate::tokens::{self, Role};

/// Tells a key from a token of the token file, and lets scanners find a leaked one.
pub(super) const SECRET_PREFIX: &str = "engram_key_";
const SECRET_BYTES: usize = 32;
/// Patterns of spaces in one key.
pub(super) const KEY_PATTERNS_MAX: usize = 32;
/// Calls per second that a rate limit may allow.
const KEY_RATE_MAX: u32 = 1_000_000;
/// A hundred years.
const KEY_LIFETIME_MILLIS_MAX: u64 = 36_500 * 86_400_000;

pub(super) fn invalid(reason: impl Into<String>) -> Failure {
    AccessFailure::Invalid(reason.into()).into()
}

/// Whether `text` can be the name of a space, or the beginning of one.
pub(super) fn can_begin_space_name(text: &str) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"_-./".contains(&byte);
    text.len() <= SPACE_NAME_BYTES_MAX && text.bytes().all(is_allowed)
}

fn check_patterns(patterns: &[String]) -> Result<(), Failure> {
    input::at_most("the key", "patterns", patterns.len(), KEY_PATTERNS_MAX)?;
    if patterns.is_empty() {
        return Err(invalid(
            "a key needs at least one space; '*' stands for all",
        ));
    }
    let is_valid = |pattern: &str| {
        let (it, scopes) = split_space(pattern);
        !it.is_empty()
            && can_begin_space_name(it.strip_suffix(WILDCARD).unwrap_or(it))
            && scopes.is_none_or(|it| Scope::new(it).is_ok())
    };
    match patterns.iter().find(|it| !is_valid(it)) {
        None => Ok(()),
        Some(pattern) => Err(invalid(format!(
            "{:?} is neither the name of a space nor a prefix that ends in '*', such as 'team-a/*'; scopes follow in braces, as in 'notes{{u1}}'",
            quoted(pattern)
        ))),
    }
}

/// Only a long random secret is safe behind a fast hash.
fn check_secret(secret: &str) -> Result<(), Failure> {
    let digits = secret.strip_prefix(SECRET_PREFIX).unwrap_or_default();
    let is_digit = |byte: u8| matches!(byte, b'0'..=b'9' | b'a'..=b'f');
    match digits.len() == 2 * SECRET_BYTES && digits.bytes().all(is_digit) {
        true => Ok(()),
        false => Err(invalid(format!(
            "a secret is {SECRET_PREFIX:?} and {SECRET_BYTES} random bytes in lower-case hexadecimal; leave it out to have one generated"
        ))),
    }
}

pub(super) fn key_of(
    request: v1::CreateKeyRequest,
    hash: KeyHash,
    now_millis: u64,
) -> Result<Key, Failure> {
    tokens::check_name(&request.name)
        .map_err(|reason| invalid(format!("invalid key name: {reason}")))?;
    let role = match request.role() {
        v1::KeyRole::Read => Role::Read,
        v1::KeyRole::Write => Role::Write,
        v1::KeyRole::Admin => Role::Admin,
        v1::KeyRole::Unspecified => {
            return Err(invalid("a key needs a role: read, write or admin"));
        }
    };
    check_patterns(&request.spaces)?;
    in_range("the rate", request.rate, 0, KEY_RATE_MAX)?;
    in_range("the device rate", request.device_rate, 0, KEY_RATE_MAX)?;
    let lifetime = request.lifetime_millis;
    if lifetime > KEY_LIFETIME_MILLIS_MAX {
        return Err(invalid("the lifetime of a key is at most 36500 days"));
    }
    Ok(Key {
        hash,
        name: request.name,
        role,
        spaces: request.spaces,
        rate: request.rate,
        device_rate: request.device_rate,
        created_millis: now_millis,
        expires_millis: (lifetime > 0).then_some(now_millis + lifetime),
        revoked_millis: None,
    })
}

pub(super) fn api_key(key: &Key) -> v1::ApiKey {
    let role = match key.role {
        Role::Read => v1::KeyRole::Read,
        Role::Write => v1::KeyRole::Write,
        Role::Admin => v1::KeyRole::Admin,
    };
    v1::ApiKey {
        name: key.name.clone(),
        role: role.into(),
        spaces: key.spaces.clone(),
        rate: key.rate,
        device_rate: key.device_rate,
        created_millis: key.created_millis,
        expires_millis: key.expires_millis.unwrap_or(0),
        revoked_millis: key.revoked_millis.unwrap_or(0),
    }
}

impl Base {
    pub(crate) async fn create_key(
        &self,
        mut request: v1::CreateKeyRequest,
        deadline: Deadline,
    ) -> Result<v1::CreateKeyResponse, Failure> {
        self.check_takes_keys()?;
        let seams = self.router().seams();
        let mut secret = std::mem::take(&mut request.secret);
        if secret.is_empty() {
            let mut random = [0; SECRET_BYTES];
            seams.entropy.fill(&mut random);
            secret.push_str(SECRET_PREFIX);
            for byte in random {
                let _ = write!(secret, "{byte:02x}");
            }
        }
        check_secret(&secret)?;
        let hash = *blake3::hash(secret.as_bytes()).as_bytes();
        let key = key_of(request, hash, seams.clock.wall_millis())?;
        self.store_key(key.clone(), deadline).await?;
        // After a repetition, the map has the times of the first attempt.
        let stored = self.router().map().tenancy.keys.get(&key.hash).cloned();
        let key = Some(api_key(stored.as_deref().unwrap_or(&key)));
        Ok(v1::CreateKeyResponse { key, secret })
    }

    pub(super) fn check_takes_keys(&self) -> Result<(), Failure> {
        match self.is_open() {
            true => Err(AccessFailure::NoTokenFile.into()),
            false => Ok(()),
        }
    }

    pub(super) async fn store_key(&self, key: Key, deadline: Deadline) -> Result<(), Failure> {
        let created = self.change_tenancy(TenancyChange::CreateKey(key), deadline);
        created.await.map_err(|failure| match failure {
            Failure::Refused(ControlRefusal::Conflict { reason }) => {
                Failure::from(AccessFailure::KeyExists(reason))
            }
            other => other,
        })
    }

    pub(crate) async fn list_keys(
        &self,
        _request: v1::ListKeysRequest,
        _deadline: Deadline,
    ) -> Result<v1::ListKeysResponse, Failure> {
        self.confirm_keys().await?;
        let map = self.router().map();
        let mut keys = Vec::from_iter(map.tenancy.keys.values().map(|key| api_key(key)));
        keys.sort_by(|a, b| (&a.name, a.created_millis).cmp(&(&b.name, b.created_millis)));
        Ok(v1::ListKeysResponse { keys })
    }

    pub(crate) async fn revoke_key(
        &self,
        request: v1::RevokeKeyRequest,
        deadline: Deadline,
    ) -> Result<v1::ApiKey, Failure> {
        // An old map could have an earlier key under the name.
        self.confirm_keys().await?;
        let map = self.router().map();
        let named = map
            .tenancy
            .keys
            .values()
            .filter(|it| it.name == request.name);
        let newest = named.max_by_key(|it| it.revoked_millis.unwrap_or(u64::MAX));
        let key = newest.ok_or_else(|| AccessFailure::NoSuchKey(quoted(&request.name)))?;
        let (hash, mut revoked) = (key.hash, api_key(key));
        if key.revoked_millis.is_none() {
            let now_millis = self.router().seams().clock.wall_millis();
            self.change_tenancy(TenancyChange::RevokeKey { hash, now_millis }, deadline)
                .await?;
            revoked.revoked_millis = now_millis;
        }
        Ok(revoked)
    }

    pub(super) async fn change_tenancy(
        &self,
        change: TenancyChange,
        deadline: Deadline,
    ) -> Result<(), Failure> {
        let command = ControlCommand::ChangeTenancy(change);
        self.control_reply(command, deadline).await?.outcome?;
        Ok(())
    }
}
