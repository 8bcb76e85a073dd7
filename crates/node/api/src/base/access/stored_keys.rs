//! Keys with their hashes, and quotas, for a backup and from one.

use engram_cluster::control::tenancy::{Key, TenancyChange};
use engram_cluster::routing::Deadline;
use engram_proto::v1;

use super::keys::{api_key, invalid, key_of};
use crate::base::Base;
use crate::base::failure::Failure;

fn restored(stored: v1::StoredKey) -> Result<Key, Failure> {
    let hash = stored.hash.as_ref().try_into();
    let hash = hash.map_err(|_| invalid("the hash of a key has 32 bytes"))?;
    let key = stored.key.unwrap_or_default();
    let terms = v1::CreateKeyRequest {
        name: key.name,
        role: key.role,
        spaces: key.spaces,
        rate: key.rate,
        device_rate: key.device_rate,
        ..v1::CreateKeyRequest::default()
    };
    let time = |millis: u64| (millis != 0).then_some(millis);
    Ok(Key {
        expires_millis: time(key.expires_millis),
        revoked_millis: time(key.revoked_millis),
        ..key_of(terms, hash, key.created_millis)?
    })
}

impl Base {
    pub(crate) async fn export_tenancy(
        &self,
        _request: v1::ExportTenancyRequest,
        _deadline: Deadline,
    ) -> Result<v1::ExportTenancyResponse, Failure> {
        // An old map could lack a revocation.
        self.confirm_keys().await?;
        let map = self.router().map();
        let keys = map.tenancy.keys.values().map(|key| v1::StoredKey {
            key: Some(api_key(key)),
            hash: key.hash.to_vec().into(),
        });
        let quotas = map
            .tenancy
            .quotas
            .iter()
            .map(|(space, quota)| v1::SpaceQuota {
                space: space.clone(),
                quota: Some(v1::Quota {
                    memories: quota.memories,
                    bytes: quota.bytes,
                }),
            });
        Ok(v1::ExportTenancyResponse {
            keys: keys.collect(),
            quotas: quotas.collect(),
        })
    }

    pub(crate) async fn restore_key(
        &self,
        request: v1::RestoreKeyRequest,
        deadline: Deadline,
    ) -> Result<v1::ApiKey, Failure> {
        let key = restored(request.key.unwrap_or_default())?;
        self.check_takes_keys()?;
        self.confirm_keys().await?;
        let (hash, map) = (key.hash, self.router().map());
        let Some(present) = map.tenancy.keys.get(&hash) else {
            self.store_key(key.clone(), deadline).await?;
            return Ok(api_key(&key));
        };
        let mut present = Key::clone(present);
        if let (None, Some(now_millis)) = (present.revoked_millis, key.revoked_millis) {
            self.change_tenancy(TenancyChange::RevokeKey { hash, now_millis }, deadline)
                .await?;
            present.revoked_millis = Some(now_millis);
        }
        Ok(api_key(&present))
    }
}
